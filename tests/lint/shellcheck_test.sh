#!/usr/bin/env bash
# Usage: shellcheck_test.sh PROJECT. Looks at every shell script of the project.
set -euo pipefail
cd "$1"
found=$(find .ci cmake examples tests -type f \( -name '*.sh' -o -name '*.bash' -o -exec grep -qm 1 '^#!.*sh$' {} \; \) -print | sort)
mapfile -t scripts <<<"$found"
[ "${#scripts[@]}" -gt 10 ] || { echo "only ${#scripts[@]} scripts were found"; exit 1; }
shellcheck --external-sources --source-path=SCRIPTDIR "${scripts[@]}"
