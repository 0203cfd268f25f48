#!/usr/bin/env bash
# command_includes_test.sh CHECK: tests check-command-includes.sh itself. It must accept a command that includes the
# listed headers, and refuse one that includes a further private header, or lacks a listed one.
set -euo pipefail
check=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/run"
failures=0

fail() {
    printf 'FAILED: %s\n' "$*"
    failures=$((failures + 1))
}

accepts() { # LINE
    local output
    printf '%s\n' "$1" >"$work/run/run.hpp"
    output=$(bash "$check" "$work" 2>&1) || fail "for '$1' it says: $output"
}

refuses() { # LINE EXPECTED
    local output
    printf '%s\n' "$1" >"$work/run/run.hpp"
    if output=$(bash "$check" "$work" 2>&1); then
        fail "accepts '$1', and should say: $2"
    elif [[ $output != *"$2"* || $output == *$'\n'* ]]; then
        fail "for '$1' it says: $output"
    fi
}

sed -n 's/^kunci\/.*/#include <&>/p' "$check" >"$work/main.cpp"
first=$(sed -n '1s/.*<\(.*\)>/\1/p' "$work/main.cpp")

accepts '#include <kunci/hiredis.hpp>'
accepts '#include <kunci/connection/reply.hpp>'
accepts "#include <$first>"
accepts '// #include <kunci/detail/new.hpp>'
refuses '#include <kunci/detail/new.hpp>' 'run/run.hpp:1: kunci/detail/new.hpp is private'
refuses '#include <kunci/engine/protocol/new.hpp>' 'kunci/engine/protocol/new.hpp is private'
refuses '#  include "kunci/engine/scripts/new.hpp"' 'kunci/engine/scripts/new.hpp is private'
refuses '#include "../../../include/kunci/detail/new.hpp"' 'kunci/detail/new.hpp is private'

tail -n +2 "$work/main.cpp" >"$work/rest"
mv "$work/rest" "$work/main.cpp"
accepts "#include <$first>"
refuses "// #include <$first>" "does not include $first"

[ "$failures" -eq 0 ] || exit 1
