#!/usr/bin/env bash
# dead_machine.sh KUNCI URL: the two commands of the page on stuck locks free those of a dead machine, and no others.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

ln -s "$1" kunci
export PATH=$PWD:$PATH KUNCI_REDIS_URL=$2
token=$(printf '%032d' 1)
for lock in report/web-3:4711 export/web-3:4712 mail/web-30:4711; do
    redis-cli -u "$2" set "lock:${lock%/*}" "$token/${lock#*/}" ex 3600 >/dev/null
done

block examples/guide/stuck-lock.md sh >commands.sh
[ "$(wc -l <commands.sh)" -eq 2 ] || fail 'the page needs more than two commands'
script --quiet --return --command 'bash -e commands.sh' /dev/null <<<y # on a terminal, so that kunci can ask
left=$(redis-cli -u "$2" --raw keys 'lock:*')
[ "$left" = lock:mail ] || fail "these locks are left: $left"
