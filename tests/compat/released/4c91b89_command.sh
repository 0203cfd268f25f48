#!/usr/bin/env bash
# 4c91b89_command.sh KUNCI URL: the command keeps the flags that this release adds to break many locks.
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
matches() { # TEXT PATTERN...
    for pattern in "${@:2}"; do [[ $1 =~ $pattern ]] || fail "$pattern is not in: $1"; done
}
hold() { ask set "lock:$1" "00112233445566778899aabbccddeeff/$2" ex 3600 >/dev/null; } # KEY LABEL
leaves() { [ "$(ask keys 'lock:*' | sort | xargs)" = "$*" ] || fail "these keys are left: $(ask keys '*' | xargs)"; }

hold job:1 web-3:4711
hold job:2 web-30:4711
hold job:3 ann
for key in mail report stock; do hold "$key" bob; done
ask set lock:foreign "another's" ex 3600 >/dev/null

ends_with 0 status --prefix job:
matches "$output" job:1 job:2 job:3
[[ $output != *mail* ]] || fail "--prefix has no effect: $output"

ends_with 0 break --prefix job: --dry-run --json
matches "$output" '"dry_run": ?true' '"result": ?"selected"'
ends_with 0 break --label-prefix web-3: --notice 0 --yes
ends_with 0 break --label ann --notice 100ms --yes
leaves lock:foreign lock:job:2 lock:mail lock:report lock:stock

ends_with 0 break mail report --notice 0 --yes --json
matches "$output" '"result": ?"broken"'
ask pexpire lock:stock 2000 >/dev/null
ends_with 0 break --prefix stock --notice lease --yes
leaves lock:foreign lock:job:2

ends_with 64 break --all --prefix job: --yes
ends_with 0 break --all --notice 0 --yes
leaves lock:foreign
