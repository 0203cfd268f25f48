#!/usr/bin/env bash
# Usage: luacheck_test.sh PRINTER COMMAND-FOLDER. Lints the Lua scripts of the library and of the command.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    printf 'FAILED: %s\n' "$*"
    exit 1
}

# Each warning fails. `min` is what all versions of Lua have: Redis runs 5.1, and Dragonfly 5.4.
lint() { luacheck --no-config --no-color --codes --std min --read-globals KEYS ARGV redis --max-line-length 110 -- "$@"; }

# The check is first tested itself.
finds() { # WARNING LUA
    local found
    if found=$(lint - <<<"$2") || [[ $found != *"($1)"* ]]; then fail "luacheck has no $1 for: $2"; fi
}
finds W111 'lock = KEYS[1]'
finds W113 'return unpack(ARGV)'
finds W143 'return table.unpack(ARGV)'
finds W211 'local lock = KEYS[1]'
finds W411 'local a = 1 local a = a return a'
finds W421 'local a = 1 do local a = a return a end'
finds W431 'local a = 1 return function(a) return a end, a'
finds W631 "return '$(printf '%0102d' 0)'"

"$1" --into "$work"

# Each script of the command is one literal, and is named here by the file and the line where it starts.
find "$2" -name '*.[ch]pp' -exec awk -v work="$work" '
    sub(/.*R"lua\(/, "") { name = FILENAME; sub(/.*\//, "", name); script = work "/command-" name "-" FNR ".lua" }
    script && sub(/\)lua".*/, "") { printf "%s", $0 >script; script = "" }
    script { print >script }' {} +
compgen -G "$work/command-*" >/dev/null || fail "no script was found in $2"

cd "$work"
lint ./*.lua
