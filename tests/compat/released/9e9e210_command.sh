#!/usr/bin/env bash
# 9e9e210_command.sh KUNCI URL: the command keeps the flag and the variable that this release adds, and reads and writes
# its keys.
set -euo pipefail
url=$2
export KUNCI_REDIS_URL=$url
kunci=("$1" --operation-timeout 4m)
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT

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

# ---- URLs in a file ----

# The file names another db, in which the lock is held. So the exit code 75 shows that the file has counted.
other_db=${url%/*}/1
redis-cli -u "$other_db" set lock:a somebody ex 3600 >/dev/null
printf '\xef\xbb\xbf# the server\r\n\r\n"%s"\r\n' "$other_db" >"$folder/urls"
run 0 a -- true
run 75 a --url-file "$folder/urls" -- true
run 75 a --url-file <(echo "$other_db") -- true
KUNCI_REDIS_URL='' KUNCI_REDIS_URL_FILE=$folder/urls run 75 a -- true
KUNCI_REDIS_URL=$other_db KUNCI_REDIS_URL_FILE=$folder/urls run 75 a -- true
KUNCI_REDIS_URL='' KUNCI_REDIS_URL_FILE=$folder/urls run 0 a --redis "$url" -- true
ends_with 0 status --json a --url-file "$folder/urls"
matches "$output" '"state": ?"held"'

echo '# no server' >"$folder/empty"
run 64 a --url-file "$folder/empty" -- true
run 64 a --url-file "$folder/missing" -- true
run 64 a --url-file "$folder/urls" --redis "$url" -- true
KUNCI_REDIS_URL_FILE=$folder/urls run 64 a -- true

# ---- a password file has blank lines, and changes during a run ----

ask acl setuser released on '>old' '~*' '&*' +@all >/dev/null
as_user=(--redis "${url/:\/\//://released:@}" --password-file "$folder/password")
printf '\nold\n\n' >"$folder/password"
run 0 b "${as_user[@]}" -- true
cat >"$folder/rotate" <<'END'
redis-cli -u "$1" acl setuser released '>new'
echo new >"$2.next" && mv "$2.next" "$2"
redis-cli -u "$1" acl setuser released '<old'
redis-cli -u "$1" client kill user released
END
run 0 c "${as_user[@]}" -- sh -e "$folder/rotate" "$url" "$folder/password"
matches "$(ask exists lock:c)" '^0$'

# ---- a group with a writer's knock ----

token='0011223344556677889900aabbcc0011*/web-1'
now=$(($(ask time | sed -n 1p) * 1000))
ask zadd lock:group $((now + 3600000)) "$token" $((now - 2 ** 43)) "@$token" -4294967296 '!writer' >/dev/null
ask expire lock:group 3600 >/dev/null
ends_with 0 status --json group
matches "$output" '"shared": ?true' '"holder_count": ?1[^0-9]' '"label": ?"web-1"' '"other_library": ?false'
run 0 group --shared -- true
ends_with 0 release group --token "$token"
run 0 group -- true

# ---- the history names a process that keeps the lock ----

# The holder is the number in the first eight digits of the SHA-1 digest of its token.
ask set lock:kept 00112233445566778899aabbccddeeff ex 3600 >/dev/null
ask set 'history:{lock:kept}' '{"version":1700000000000,"written_at":1700000000000,"ttl_ms":172800000,'\
'"holder":716380971,"kind":"job","since_at":1699990000000,"leftover_id":4711,"leftover_name":"worker"}' \
    px 172800000 >/dev/null
ends_with 0 status --json kept
matches "$output" '"kept_by": ?\{[^}]*"pid": ?4711[^0-9]' '"kept_by": ?\{[^}]*"name": ?"worker"'

cat >"$folder/leave" <<'END'
while [ -e "$1/stay" ]; do sleep 0.1; done &
echo $! >"$1/pid"
END
names_leftover() { # KEY
    history=$(ask get "history:{lock:$1}")
    [ -s "$folder/pid" ] && [[ $history =~ \"leftover_id\":$(<"$folder/pid")[,}] ]]
}
# The command gives up on its history if the server is slow, so one run may not be enough.
is_named=false
for round in $(seq 10); do
    touch "$folder/stay"
    run 0 "left$round" -- sh "$folder/leave" "$folder" &
    end=$((SECONDS + 25))
    while ! $is_named && ((SECONDS < end)); do
        if names_leftover "left$round"; then is_named=true; else sleep 0.1; fi
    done
    rm "$folder/stay"
    wait $!
    if $is_named; then break; fi
done
$is_named || fail "the history does not name the process: $history"
matches "$history" '"leftover_name":"sh"'
