#!/usr/bin/env bash
# c4a466b_command.sh KUNCI URL: the command keeps the flags that this release adds, and the notice of a break.
set -euo pipefail
url=$2
export KUNCI_REDIS_URL=$url
kunci=("$1" --operation-timeout 4m)

fail() {
    echo "line ${BASH_LINENO[-2]}: $*" >&2
    exit 1
}
ask() { redis-cli -u "$url" "$@"; }
ends_with() { # CODE ARGUMENT...: leaves what kunci has printed in $output
    local code=0
    output=$("${kunci[@]}" "${@:2}" </dev/null) || code=$?
    [ "$code" = "$1" ] || fail "kunci ${*:2} ended with $code, not with $1"
}
run() { ends_with "$1" run --ttl 1h "${@:2}"; }
matches() { # TEXT PATTERN...
    for pattern in "${@:2}"; do [[ $1 =~ $pattern ]] || fail "$pattern is not in: $1"; done
}

# ---- the flags ----

run 7 a --no-heartbeat -- sh -c 'exit 7'

run 0 b --fencing-retention 5h -- true
left=$(ask ttl 'fence:{lock:b}')
((5 * 3600 < left && left < 7 * 3600)) || fail "the counter has $left s left, and not about 6 h"
run 64 b --fencing-retention soon -- true

for subcommand in run status release break doctor; do
    ends_with 0 "$subcommand" --help
    matches "$output" --tls-dangerously-accept-anybody
done

# ---- a break gives the holder 1.5 s to notice, and returns when the lock is free ----

server_ms() { ask eval "local time = redis.call('time') return time[1] * 1000 + time[2] / 1000" 0; }
ask set lock:c 00112233445566778899aabbccddeeff/ann ex 3600 >/dev/null
start=$(server_ms)
ends_with 0 break c --yes
took=$(($(server_ms) - start))
((took >= 1500)) || fail "the break has taken only $took ms"
run 0 c -- true
