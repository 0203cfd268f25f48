#!/usr/bin/env bash
# run-usage.sh NAME PROGRAM [URL]: runs a usage program and compares what it prints with what it promises.
set -euo pipefail
name=$1 program=$2 url=${3:-}

expect() { # WHAT EXPECTED ACTUAL
    if [ "$2" != "$3" ]; then
        printf '%s prints\n%s\nbut should print\n%s\n' "$1" "$3" "$2"
        exit 1
    fi
}

prints() { # EXPECTED COMMAND...
    local output status=0
    output=$("${@:2}") || status=$?
    expect "$name" "$1" "$output"
    [ "$status" -eq 0 ] || { echo "$name ends with exit code $status"; exit 1; }
}

# One of two that fire at once runs the job for five seconds, which its TTL of two would not last; the other
# skips at once.
cron() {
    local second
    output=$(mktemp)
    trap 'rm -f "$output"' EXIT
    "$program" "$url" >"$output" &
    first=$!
    while [ "$(redis-cli -u "$url" exists lock:daily-notif)" != 1 ]; do
        kill -0 "$first" || { echo "the first ended without the lock"; exit 1; }
        sleep 0.01
    done
    second=$("$program" "$url")
    expect 'the second' skipped "$second"
    kill -0 "$first" 2>/dev/null || { echo 'the second did not skip at once'; exit 1; }
    wait "$first"
    expect 'the first' ran "$(cat "$output")"
}

# With two of five servers down it takes at most 1.5 s, its end included. A wait for them would make every run late.
# A busy machine makes only some runs late, so a late run asks repeat-after-stall.sh for another.
redlock() {
    local output status=0 failed_after_stall=75
    local -x KUNCI_RESTART_GRACE=off # its servers are new, and only the two that are down may cost time here
    output=$("$(dirname "$0")/../../../support/launchers/with_five_servers" --two-down timeout 1.5 "$program") || status=$?
    if [[ $status -eq 124 || ($status -eq 0 && $output == *'valid for 7'???' ms'*) ]]; then
        echo 'usage.redlock: it was late' | tee -a "${KUNCI_TEST_REPEAT_LOG:-/dev/null}"
        exit "$failed_after_stall"
    fi
    [ "$status" -eq 0 ] || { echo "redlock ends with exit code $status"; exit 1; }
    [[ $output =~ ^held\ 1,\ valid\ for\ 8[0-9]{3}\ ms,\ fencing\ token\ [0-9]{16}$ ]] ||
        expect redlock 'held 1, valid for 8... ms, fencing token <16 digits>' "$output"
}

case $name in
cron) cron ;;
checkout)
    prints 'checked out
already being processed, please wait
checked out' "$program" "$url"
    ;;
manual)
    prints 'A locks: 1, key lock:daily-recap
B locks: 0
B releases: 0
B refreshes: 0
A refreshes: 1
A releases: 1
A releases again: 0' "$program" "$url"
    ;;
fencing)
    prints 'newer admitted: 1
older refused: 1
rises: 1' "$program" "$url"
    ;;
several_keys)
    prints 'both held: 1
each has a fencing token: 1
one of them for another: 0
a set that overlaps: 0
it has left nothing behind: 1
released: 1, held: 0
100 transfers in opposite orders: 500 and 500' "$program" "$url"
    ;;
semaphore)
    prints 'a third of two: 0
a third that asks for five: 0
an ordinary lock: 0
released: 1, again: 0
room for one more: 1, for two: 0
the place of a dead holder comes back: 1
most of 8 threads at once: 3
a limit of 0 is refused' "$program" "$url"
    ;;
shared_lock)
    prints "two readers: 1
one fencing token for both: 1
writer while they read: 0
new reader while a writer waits: 0
the writer's token is larger: 1
reader while it writes: 0
std::shared_lock twice: 1
std::unique_lock meanwhile: 0
std::unique_lock afterwards: 1" "$program" "$url"
    ;;
std_mutex)
    prints 'transfer
timed: 1' "$program" "$url"
    ;;
redlock) redlock ;;
coroutines) # the one that skips ends first
    prints 'skipped
ran
checked out
already being processed, please wait
free at once' "$program" "$url"
    ;;
completion_tokens)
    prints 'use_future: held
error_code: busy
as_tuple: busy
callback: cancelled
deferred: not begun
released: 1' "$program" "$url"
    ;;
boost_redis) # it takes a port, and it spins for ever if a buyer fails
    port=${url##*:}
    prints 'sold 100, left 0' timeout 120 "$program" "${port%/*}"
    redis-cli -u "$url" del stock >/dev/null
    ;;
unit_test_your_app) prints '' "$program" ;;
*)
    echo "nothing is known of what $name prints"
    exit 1
    ;;
esac

# A group's plan of gaps outlives it by up to a minute. No waiter may be left in it.
is_plan_of_gaps() { # KEY
    local life fields
    life=$(redis-cli -u "$url" pttl "$1")
    fields=$(redis-cli -u "$url" hkeys "$1" | sed '/^gap$/d; /^quiet$/d')
    [[ $1 == waiters-alive:* && $life -ne -1 && $life -le 60000 && -z $fields ]]
}

# A hot lock leaves its last claim ahead and its plan of gaps for 50 ms.
is_about_to_expire() { # KEY
    local life
    life=$(redis-cli -u "$url" pttl "$1")
    [[ ($1 == waiters-alive:* || $1 == *@kunci-claim) && $life -ne -1 && $life -le 50 ]]
}

if [ -n "$url" ]; then # the counters of fencing tokens outlive their locks, too
    left=$(redis-cli -u "$url" keys '*' | sed '/^fence:/d' | while read -r key; do
        [ -z "$key" ] || is_about_to_expire "$key" || is_plan_of_gaps "$key" || echo "$key"
    done)
    expect 'the server afterwards' '' "$left"
fi
