#!/usr/bin/env bash
# Usage: page_test.sh LIST. The tables of the two pages must have exactly the mutants of LIST and the patches.
set -euo pipefail
here=$(dirname "${BASH_SOURCE[0]}")
diff <({ cut -d '|' -f 1 "$1" && basename -s .patch "$here"/driver/*.patch; } | sort) \
    <(sed -nE 's/^\| ([a-z]+_[a-z_]+) .*/\1/p' "$here"/{,driver/}README.md | sort)
