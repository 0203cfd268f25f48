#!/usr/bin/env bash
# guards_test.sh ROOT FLAG...: cmake/check-guards.sh finds the guards without a name, and nothing else.
set -euo pipefail
cd "$1"
flags=(-std=c++23 -DKUNCI_COMPILED -fno-gnu-unique -Iinclude "${@:2}") # with a flag that only g++ knows
input=tests/lint/unnamed_guards.cpp

fail() {
    printf 'FAILED: %s\n' "$*"
    exit 1
}
ends_with() { # CODE FILE...
    local code=0
    said=$(cmake/check-guards.sh "${@:2}" -- "${flags[@]}" 2>&1) || code=$?
    [ "$code" = "$1" ] || fail "${*:2}: the result is $code, and not $1: $said"
}

ends_with 1 "$input"
diff <(grep -n '// mistake$' "$input" | cut -d: -f1) <(cut -d: -f2 <<<"$said") || fail "it reports: $said"
ends_with 0 examples/hello.cpp examples/event_loops/coroutines.cpp
ends_with 2 tests/lint/missing.cpp
CLANG_QUERY=false ends_with 2 examples/hello.cpp
flags+=(-std=c++17)
ends_with 2 examples/hello.cpp
