#!/usr/bin/env bash
# hello.sh URL: follows the top of the README. Pastes the program, and runs the lines that build and start it.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

ln -s "$root" kunci
paste_hello "$1"
output=$(run_block README.md)
# Whether the two processes overlap depends on the machine, so "busy" is checked with a lock that stays.
[[ $output == *'got the lock'* ]] || fail "no process got the lock: $output"
# The page's `wait` drops the exit code of the first process.
[ "$(grep -cxE 'got the lock|busy' <<<"$output")" -eq 2 ] || fail "not both processes have answered: $output"
[ "$(redis-cli -u "$1" set lock:report another nx)" = OK ] || fail 'the lock was not released'
expect_output busy ./hello
