#!/usr/bin/env bash
# Tests the script `table` itself, with a stand-in for the simulation.
set -euo pipefail
table=$(dirname "${BASH_SOURCE[0]}")/table
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failures=0

# The name of the mutant says what the stand-in does.
cat >"$work/simulate" <<'PROGRAM'
#!/usr/bin/env bash
case "$KUNCI_MUTANT:$*" in
*--unknown*) exit 2 ;;
caught:*--event-loop*) echo 'seed 5: held: broken' && exit 1 ;;
survives_on_a_loop:*--event-loop*) exit 0 ;;
caught:* | survives_on_a_loop:* | *--broken*) echo 'seed 3: held: broken' && exit 1 ;;
crashes:*) exit 134 ;;
crashes_afterwards:*) echo 'seed 3: held: broken' && exit 134 ;;
esac
PROGRAM
chmod +x "$work/simulate"

expect() { # EXIT-CODE WORDS LIST [NAME...]
    local said status=0
    printf '%b' "$3" >"$work/list"
    said=$(bash "$table" "$work/simulate" "$work/list" "${@:4}" 2>&1 | tr -s ' ') || status=$?
    [[ $status -ne $1 || $said != *"$2"* ]] || return 0
    printf 'FAILED: exit code %s for: %s\n%s\n' "$status" "$*" "$said"
    failures=$((failures + 1))
}

caught='caught|rule|held|9|blocking event-loop|\n'
survives='survives|rule|held|9|blocking|'

expect 0 '| held | 3 | 5 |' "$caught"
expect 0 '| held | 3 | - |' 'caught|rule|order held|9|blocking|--servers 3\n'
expect 0 '| held | - | 5 |' 'caught|rule|held|9|event-loop|\n'
expect 0 '1 of 1 mutants' "$caught$survives\n" caught

expect 1 '1 of 2 mutants' "$caught$survives\n"
expect 1 '1 of 2 mutants' "$caught$survives" # the last line has no end
expect 1 'event-loop: SURVIVED' "${caught/caught/survives_on_a_loop}"
expect 1 'no oracle has spoken' "${caught/caught/crashes}"
expect 1 'exit code 134' "${caught/caught/crashes_afterwards}"
expect 1 "should break 'order'" "${caught/held/order}"
expect 1 'without the mutant, too' "$survives--broken\n"
expect 1 'exit code 2' 'caught|rule|held|9|blocking|--unknown\n'

for drivers in blockin '' 'blocking event-lop' nonblocking; do
    expect 2 'unknown driver' "caught|rule|held|9|$drivers|\n"
done
for schedules in 0 '' many; do expect 2 'number of schedules' "${caught/9/$schedules}"; done
expect 2 'lacks a name' "$caught\n"
expect 2 'two mutants' "$caught$caught"
expect 2 'has no mutant' ''
expect 2 'there is no mutant' "$caught" caught 'c.*'

[ "$failures" -eq 0 ] || exit 1
