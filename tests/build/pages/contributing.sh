#!/usr/bin/env bash
# Follows the contributing page in a copy of the project: one unit test without tests/run, also under a sanitizer.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

copy_checkout
cp -R "$root/tests" kunci
cd kunci
unset "${!KUNCI_@}" CXXFLAGS LDFLAGS # a new contributor has set none of them
run_block .github/CONTRIBUTING.md 1
run_block .github/CONTRIBUTING.md 2
