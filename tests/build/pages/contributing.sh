#!/usr/bin/env bash
# Follows the contributing page in a copy of the project: one unit test without tests/run.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

copy_checkout
cp -R "$root/tests" kunci
cd kunci
unset "${!KUNCI_@}" CXXFLAGS LDFLAGS # a new contributor has set none of them
run_block .github/CONTRIBUTING.md | tee output
grep -qE 'PASSED +\] [1-9]' output || fail 'the filter matches no test'
