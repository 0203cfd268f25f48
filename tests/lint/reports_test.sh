#!/usr/bin/env bash
# reports_test.sh TESTS: the public reports listed in TESTS/integration/faults/reports.md are exactly those that the tests name.
# A test names its reports in a comment right above it: "// redis/redis-py#416, redis/hiredis#306".
set -euo pipefail
cd "$1"

report='[[:alnum:]_.-]+/[[:alnum:]_.-]+#[0-9]+'
listed=$(grep -oE "$report" integration/faults/reports.md | sort -u)
named=$(grep -rhE --include='*.cpp' --include='*.hpp' "^ *// $report(, $report)*\$" . | grep -oE "$report" | sort -u)

comm -23 <(echo "$listed") <(echo "$named") | sed 's/^/no test answers /'
comm -13 <(echo "$listed") <(echo "$named") | sed 's,^,integration/faults/reports.md does not list ,'
[ "$listed" = "$named" ]
