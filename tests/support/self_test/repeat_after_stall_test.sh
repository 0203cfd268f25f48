#!/usr/bin/env bash
# Usage: repeat_after_stall_test.sh PROGRAM. Tests which failures of stalling_tests.cpp are followed by another run.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
source "$root/tests/support/scripts/dev-tools.sh"
program=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export KUNCI_TEST_REPEAT_LOG=repeats

expect() { # TEST OUTCOME RUNS LINES-IN-THE-LOG
    local outcome=passes runs lines
    mkdir "$work/$1" && cd "$work/$1" && touch repeats
    "$repeat_after_stall" "$program" --gtest_filter="Stalling.$1" >output 2>&1 || outcome=fails
    runs=$(grep -c '\[ RUN ' output)
    lines=$(wc -l <repeats)
    [ "$outcome $runs $lines" = "${*:2}" ] || die "$1: expected '${*:2}', found '$outcome $runs $lines': $(cat output)"
}

expect without_a_failure passes 1 0
expect once passes 2 1
grep -qxE 'Stalling\.once: .*stalling_tests\.cpp:[0-9]+ \[after a stall of [0-9]+ ms\]' repeats ||
    die "the log says: $(cat repeats)"
expect once_on_another_thread passes 2 1
expect once_beyond_a_bound passes 2 1
expect once_far_beyond_a_bound fails 1 0
expect always fails 4 4
expect too_briefly fails 1 0
expect with_an_unmarked_failure fails 1 0
expect with_an_exception fails 1 0
expect with_a_crash fails 1 0

seeds=$("$repeat_after_stall" sh -c 'printenv KUNCI_TEST_RANDOM_SEED; exit 75' | grep -xE '[0-9]+' | uniq -c) || true
[[ $seeds =~ ^\ *4\ [0-9]+$ ]] || die "the runs of one test have these seeds: $seeds"
