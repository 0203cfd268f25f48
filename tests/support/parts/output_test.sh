#!/usr/bin/env bash
# Tests output.sh on the output of a real ctest and a real ninja.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
source "$root/tests/support/scripts/dev-tools.sh"
source "$root/tests/support/parts/output.sh"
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
add_test(says_no_more sh -c "echo '[1/2] like a build'; seq 9; exit 1")
add_test(is_repeated sh -c "echo a.cpp:1: Failure; echo 'Run 2 of at most 4, because'; echo a.cpp:2: Failure; exit 1")
set_tests_properties(skips PROPERTIES SKIP_RETURN_CODE 77)
set_tests_properties(hangs PROPERTIES TIMEOUT 1)
TESTS
ctest --output-on-failure --output-log log >output 2>&1 && die 'ctest has found no failure'

found=$(describe_failures log)
names=$(grep -oE '^[^ ]+' <<<"$found" | paste -sd ' ')
[ "$names" = 'On/Suite.checks/asio is_killed hangs is_missing says_no_more is_repeated' ] ||
    die "other tests are named: $found"
one_line=$(sed -E 's/^ +//; s/ [0-9.]+ sec$//' <<<"$found" | paste -sd '|')
for expected in 'Failed|a.cpp:7: Failure|11|12|13|14|15|is_killed' 'hangs ***Timeout' 'Failed|4|5|6|7|8|9' \
    'is_repeated ***Failed|a.cpp:2: Failure'; do
    [[ $one_line == *"$expected"* ]] || die "'$expected' is missing in: $one_line"
done

[ "$(skipped_tests log)" = skips ] || die "these count as skipped: $(skipped_tests log)"

shown=$(show_progress <output) || die 'no failure is shown'
one_line=$(sed -E 's/^[^#]*#[0-9]+: ([^ ]+) .*/\1/' <<<"$shown" | paste -sd '|')
for expected in 'asio|1|2|3|a.cpp:7: Failure||11|12|13|14|15|16|17|18|19|' 'is_killed|so far|' 'hangs|waiting|' \
    'no-such-program|is_missing' 'says_no_more|[1/2] like a build|1|2|3|4|5|6|7|8|9'; do
    [[ $one_line == *"$expected"* ]] || die "'$expected' is not shown in: $one_line"
done
if grep -E 'passes|skips|Start' <<<"$shown"; then die 'more than the failures is shown'; fi

cat >build.ninja <<'BUILD'
rule run
  command = $what
build first: run
  what = echo harmless
build second: run first
  what = seq 21 22; false
BUILD
shown=$(show_progress < <(ninja 2>&1)) || die 'the failure of a build is not shown'
[[ $shown == 'FAILED: '*second*$'\n21\n22\n'* && $shown != *harmless* ]] || die "of a build it shows: $shown"

ctest -R passes --verbose --output-log log >output
if show_progress <output; then die 'a test that passes is shown'; fi
[ -z "$(describe_failures log)" ] || die 'a test that passes is named'
