#!/usr/bin/env bash
# c5b4313_command.sh KUNCI URL: the command keeps its flags and exit codes, and reads and writes the keys of this release.
set -euo pipefail
export KUNCI_REDIS_URL=$2 TZ=UTC
kunci=("$1" --operation-timeout 4m)
token=00112233445566778899aabbccddeeff

fail() {
    echo "line ${BASH_LINENO[-2]}: $*" >&2
    exit 1
}
ask() { redis-cli -u "$KUNCI_REDIS_URL" "$@"; }
put() { ask set "$1" "$2" px 172800000 >/dev/null; }
ends_with() { # CODE ARGUMENT...: leaves what kunci has printed in $output
    local code=0
    output=$("${kunci[@]}" "${@:2}" </dev/null) || code=$?
    [ "$code" = "$1" ] || fail "kunci ${*:2} ended with $code, not with $1"
}
run() { ends_with "$1" run --ttl 1h "${@:2}"; }
matches() { # TEXT PATTERN...
    for pattern in "${@:2}"; do [[ $1 =~ $pattern ]] || fail "$pattern is not in: $1"; done
}

# ---- flags and exit codes ----

run 0 a -- printenv KUNCI_KEY KUNCI_FENCING_TOKEN
matches "$output" "^a.$(ask get 'fence:{lock:a}')$"
run 0 b --redis "$2" --key-prefix app: --min-uptime 0s --acknowledged-by 0 --wait-timeout unlimited \
    --retry-interval 500ms --hold-at-least 30min --warn-after 1w --max-hold 1h30m --grace '90 s' --no-fencing \
    --label web-3 --lost-exit-code 9 -- redis-cli -u "$2" get app:b
matches "$output" '^[0-9a-f]{32}/web-3$'
run 3 c -- sh -c 'exit 3'
run 64 d --no-such-flag -- true
run 69 d --redis "${2%/*}/9999" -- true
run 8 d --redis "${2%/*}/9999" --trouble-exit-code 8 -- true
run 74 e -- redis-cli -u "$2" del lock:e
run 126 f -- /dev/null
run 127 g --restart -- kunci-no-such-program

put lock:held "$token/web-3"
run 75 held -- true
run 7 held --busy-exit-code 7 -- true
ends_with 0 status --json --limit 50
matches "$output" '"locks":' '"key": ?"held"' '"holder": ?"web-3"'
ends_with 1 release held --token "$token"
ends_with 0 release held --token "$token/web-3"
put lock:held "$token"
ends_with 0 break held --yes
matches "$(ask exists lock:held)" '^0$'
ends_with 0 break held -y
ends_with 0 --version
ends_with 0 status --help
matches "$output" --watch
ends_with 0 doctor --help
matches "$output" --tls-ca-file --tls-cert-file --tls-key-file --tls-server-name

# ---- keys that the release reads ----

record='^\{"version":[0-9]+,"written_at":[0-9]{13},"ttl_ms":[0-9]+,'
run 0 hourly --once-per 1h --label web-3 -- true
matches "$(ask get lock:hourly@last-run)" "$record" '"runs":\[\{' '"period_ms":3600000[,}]' '"id":"[^"]+"' \
    '"holder":"web-3"' '"began_at":[0-9]{13}[,}]' '"next_at":[0-9]{13}[,}]' '"exit_code":'
slot=$(ask keys 'lock:hourly@????-??-??T??:00:00Z' | sed -n 1p)
matches "$(ask get "$slot")" '^see-last-run/.'
run 75 hourly --once-per 1h -- true

# The command gives up on its history if the server is slow, so one run may not be enough.
for _ in $(seq 100); do
    run 0 timed --wait-timeout 4m -- true
    [[ $(ask get 'history:{lock:timed}') != *took_ms* ]] || break
done
matches "$(ask get 'history:{lock:timed}')" "$record" '"runs":\[\{"took_ms":[0-9]+'

# ---- keys that the release has written ----

# The age of a record follows from its TTL, so these count as just written.
beginning='{"version":1700000000000,"written_at":1700000000000,"ttl_ms":172800000'
put_last_run() { # KEY BEGAN_AT NEXT_AT EXIT_CODE
    put "lock:$1@last-run" "$(printf '%s,"runs":[{%s,"began_at":%s,"next_at":%s,"exit_code":%s}]}' \
        "$beginning" '"period_ms":3600000,"id":"0123456789abcdef","holder":"web-3"' "${@:2}")"
}
put_last_run recent 1700000000000 1700001800000 0
run 75 recent --once-per 1h --retry-failed -- true
put_last_run due 1699996400000 1699998200000 0
run 0 due --once-per 1h -- true
put_last_run failed 1700000000000 1700001800000 1
run 75 failed --once-per 1h -- true
# A marked slot leaves the decision to the record.
put "lock:failed@$(date +%Y-%m-%dT%H):00:00Z" see-last-run/0123456789abcdef
run 0 failed --once-per 1h --retry-failed -- true

# The holder is the number in the first eight digits of the SHA-1 digest of its token.
put lock:slow "$token"
put 'history:{lock:slow}' "$beginning"',"holder":716380971,"kind":"job","since_at":1699990000000,'\
'"runs":[{"took_ms":100},{"took_ms":300},{"took_ms":200}]}'
ends_with 0 status --json slow
matches "$output" '"usual_ms": ?200[^0-9]' '"held_ms_is": ?"exact"'
