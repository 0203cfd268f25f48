#!/usr/bin/env bash
# before_cxx20_test.sh COMPILER INCLUDE: before C++20, the headers that users start from give one error, which names the flag.
set -euo pipefail
compiler=$1 include=$2
headers=(locks.hpp kunci.hpp hiredis.hpp testing.hpp src.hpp)
export LC_ALL=C

fail() {
    printf 'FAILED: %s\n' "$*"
    exit 1
}

gives_one_error() { # STANDARD HEADER...
    local said errors
    if said=$(printf '#include <kunci/%s>\n' "${@:2}" | "$compiler" -std="$1" -I"$include" -fsyntax-only -x c++ - 2>&1); then
        fail "$*: it compiles"
    fi
    errors=$(grep -E ': (fatal error|error|warning): ' <<<"$said" || true)
    [[ $errors == *-std=c++20* && $errors != *$'\n'* ]] || fail "$*: the compiler says: $(head -n 20 <<<"$said")"
}

for standard in c++11 gnu++17; do
    for header in "${headers[@]}"; do gives_one_error "$standard" "$header"; done
    gives_one_error "$standard" "${headers[@]}"
done
