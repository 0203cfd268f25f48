#!/usr/bin/env bash
# Tests `describe_failures` on the log of a real ctest.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
source "$root/cmake/dev-tools.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cat >CTestTestfile.cmake <<'TESTS'
add_test("Scenario: it passes" sh -c "echo a.cpp:1: Failure")
add_test(On/Suite.checks/asio sh -c "seq 3; echo a.cpp:7: Failure; echo; seq 11 19; exit 1")
add_test(skips sh -c "exit 77")
add_test(is_killed sh -c "echo so far; kill -KILL $$")
add_test(hangs sh -c "echo waiting; exec sleep 60")
add_test(is_missing ./no-such-program)
add_test(says_no_more sh -c "seq 9; exit 1")
set_tests_properties(skips PROPERTIES SKIP_RETURN_CODE 77)
set_tests_properties(hangs PROPERTIES TIMEOUT 1)
TESTS
ctest --output-on-failure --progress --output-log log >/dev/null 2>&1 && die 'ctest has found no failure'

found=$(describe_failures log)
names=$(grep -oE '^[^ ]+' <<<"$found" | paste -sd ' ')
[ "$names" = 'On/Suite.checks/asio is_killed hangs is_missing says_no_more' ] || die "other tests are named: $found"
one_line=$(sed -E 's/^ +//; s/ [0-9.]+ sec$//' <<<"$found" | paste -sd '|')
for expected in 'Failed|a.cpp:7: Failure|11|12|13|14|15|is_killed' 'hangs ***Timeout' 'Failed|4|5|6|7|8|9'; do
    [[ $one_line == *"$expected"* ]] || die "'$expected' is missing in: $one_line"
done

ctest -R passes --verbose --output-log log >/dev/null
[ -z "$(describe_failures log)" ] || die 'a test that passes is named'
