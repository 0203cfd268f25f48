#!/usr/bin/env bash
# Usage: check-filter.sh PROGRAM FILTER. Fails if a pattern of the filter matches no test of that GoogleTest program.
# Otherwise a test that is renamed would drop out unnoticed.
set -euo pipefail
IFS=':-' read -ra patterns <<<"${2:?}"
for pattern in "${patterns[@]}"; do
    listed=$("$1" --gtest_list_tests --gtest_filter="$pattern")
    grep -q '^  ' <<<"$listed" || { echo "error: $1 has no test like '$pattern'" >&2; exit 1; }
done
