#!/usr/bin/env bash
# ab1d898_command.sh KUNCI URL: the command keeps the flags, variables and fields of JSON that this release adds.
set -euo pipefail
export KUNCI_REDIS_URL=$2
kunci=("$1" --operation-timeout 4m)
digits=00112233445566778899aabbccddeeff
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT

fail() {
    echo "line ${BASH_LINENO[-2]}: $*" >&2
    exit 1
}
ask() { redis-cli -u "$KUNCI_REDIS_URL" "$@"; }
ends_with() { # CODE ARGUMENT...: leaves what kunci has printed in $output
    local code=0
    output=$("${kunci[@]}" "${@:2}" </dev/null) || code=$?
    [ "$code" = "$1" ] || fail "kunci ${*:2} ended with $code, not with $1"
}
run() { ends_with "$1" run --ttl 1h "${@:2}"; }
prints() { # PATTERN...
    for pattern; do [[ $output =~ $pattern ]] || fail "$pattern is not in: $output"; done
}

# ---- flags and exit codes ----

run 3 a -c 'true && exit 3'
run 0 a --command 'printenv KUNCI_KEY'
prints '^a$'
run 0 b --lock-delay 1h -- redis-cli -u "$2" ttl lock:b
prints '^(6[0-9]|7[0-2])[0-9]{2}$'
run 0 c --map-address inside:7000=outside:7001 --map-address a=b --sentinel-without-tls -- true
run 0 d --shared -- "${kunci[@]}" run d --shared -- true
run 0 e --limit 2 -- "${kunci[@]}" run e --limit 2 -- true
run 64 f -- "${kunci[@]}" run f -- true
run 64 g --shared --once-per 1h -- true

# ---- the password, outside the URL ----

ask acl setuser released on '>two words' '~*' '&*' +@all >/dev/null
as_user=(--redis "${2/:\/\//://released:@}")
echo 'two words' >"$folder/password"
run 69 h "${as_user[@]}" -- true
run 0 h "${as_user[@]}" --password-file "$folder/password" -- true
KUNCI_REDIS_PASSWORD_FILE=$folder/password run 0 h "${as_user[@]}" -- true
KUNCI_REDIS_PASSWORD='two words' run 0 h "${as_user[@]}" -- true

# ---- a group that the release has written ----

now=$(($(ask time | sed -n 1p) * 1000))
for token in "$digits*2/web-1" "$digits*2/web-2"; do
    ask zadd lock:group $((now + 3600000)) "$token" $((now - 2 ** 43)) "@$token" $((2 - 2 ** 31)) "#$token" >/dev/null
done
ask expire lock:group 3600 >/dev/null
run 75 group --shared -- true
ends_with 0 status --json group
prints '"shared": ?true' '"limit": ?2[^0-9]' '"holder": ?null' '"holder_count": ?2[^0-9]' '"label": ?"web-2"' \
    '"reserved": ?0' '"kept": ?0' '"waiters": ?0' '"other_library": ?false'
ends_with 0 release group --token "$digits*2/web-1"
run 0 group --limit 2 -- true
run 75 group -- true
ends_with 0 break group --yes
run 0 group -- true

# ---- other libraries, and the list of jobs ----

ask hset lock:foreign owner somebody >/dev/null
ask expire lock:foreign 3600 >/dev/null
run 75 foreign -- true
ends_with 0 status --json foreign
prints '"state": ?"held"' '"other_library": ?true'

run 5 hourly --once-per 1h -c 'exit 5'
ends_with 0 status --json
prints '"jobs":' '"key": ?"hourly"' '"once_per":' '"exit_code": ?5[^0-9]'
