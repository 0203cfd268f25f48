#!/usr/bin/env bash
# one_error_test.sh COMPILER INCLUDE: with an old compiler, before C++23, without exceptions and on an unsupported
# system, the headers that users start from give one error, which says what is needed.
set -euo pipefail
compiler=$1 include=$2
headers=(locks.hpp kunci.hpp hiredis.hpp testing.hpp src.hpp asio.hpp boost_asio.hpp boost_redis.hpp)
export LC_ALL=C

fail() {
    printf 'FAILED: %s\n' "$*"
    exit 1
}

gives_one_error() { # FLAG WORDS HEADER...
    local said errors
    if said=$(printf '#include <kunci/%s>\n' "${@:3}" | "$compiler" -std=c++23 "$1" -I"$include" -fsyntax-only -x c++ - 2>&1); then
        fail "$*: it compiles"
    fi
    errors=$(grep -E ': (fatal error|error|warning): ' <<<"$said" || true)
    [[ $errors == *"$2"* && $errors != *$'\n'* ]] || fail "$*: the compiler says: $(head -n 20 <<<"$said")"
}

all_give_one_error() { # FLAG WORDS
    local header
    for header in "${headers[@]}"; do gives_one_error "$@" "$header"; done
    gives_one_error "$@" "${headers[@]}"
}

all_give_one_error -std=c++11 -std=c++23
all_give_one_error -std=gnu++20 -std=c++23
all_give_one_error --include="$(dirname "${BASH_SOURCE[0]}")/as_gxx_15.hpp" 'kunci needs g++ 16'
all_give_one_error -fno-exceptions 'kunci needs exceptions'
all_give_one_error -U__linux__ 'only Linux (glibc or musl) and macOS'
all_give_one_error -D__ANDROID__ 'only Linux (glibc or musl) and macOS'
