#!/usr/bin/env bash
# Runs the README's first command in a copy of the project in which nothing is built.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

copy_checkout
cp -R "$root/tests" kunci
cd kunci
unset "${!KUNCI_@}" CXXFLAGS LDFLAGS # a new user has set none of them
command=$(grep -m 1 '^examples/run' README.md) || fail 'the README does not give examples/run'
bash -c "$command" | tee "$work/output"
grep -q 'exactly one ran it' "$work/output" || fail 'examples/run has not said that one worker ran the job'
