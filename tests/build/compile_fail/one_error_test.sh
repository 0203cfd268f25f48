#!/usr/bin/env bash
# one_error_test.sh COMPILER INCLUDE: with an old compiler or standard library, before C++23, without exceptions and on
# an unsupported system, the headers that users start from give one error, which says what is needed.
set -euo pipefail
compiler=$1 include=$2
headers=(locks.hpp kunci.hpp hiredis.hpp testing.hpp src.hpp asio.hpp boost_asio.hpp boost_redis.hpp admin.hpp
    callback.hpp batch_mutex.hpp lock_operations.hpp recursive_mutex.hpp run_every.hpp testing/simulation.hpp)
page=$include/../examples/guide/building.md
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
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

# pretend MACRO[=VALUE]...: prints a flag that gives the macros these values, and undefines those without one.
pretend() {
    local each
    printf '%s\n' '#pragma GCC system_header' '#include <version>' >"$work/pretend.hpp"
    for each in "$@"; do
        echo "#undef ${each%=*}"
        if [[ $each == *=* ]]; then echo "#define ${each/=/ }"; fi
    done >>"$work/pretend.hpp"
    echo "--include=$work/pretend.hpp"
}

# needs VERSION MACRO[=VALUE]...: with the macros of the version before, the error names the one that the manual names.
needs() {
    all_give_one_error "$(pretend "${@:2}")" "$1"
    grep -qF "$1" "$page" || fail "building.md does not name $1"
}

accepts() { # MACRO[=VALUE]...
    "$compiler" -std=c++23 "$(pretend "$@")" -I"$include" -fsyntax-only -x c++ - <<<'#include <kunci/detail/standard.hpp>' ||
        fail "$*: it is refused"
}

needs 'g++ 16' __clang__ __GNUC__=15
needs 'clang 19' __clang__=1 __cpp_deleted_function
needs 'libstdc++ 16' _LIBCPP_VERSION _GLIBCXX_RELEASE=15
needs 'libc++ 20' _LIBCPP_VERSION=190107
# Xcode 26, whose clang calls itself 17.
accepts __clang__=1 __clang_major__=17 __cpp_deleted_function=202403L __GNUC__=4 _GLIBCXX_RELEASE _LIBCPP_VERSION=200100
all_give_one_error "$(pretend _LIBCPP_VERSION=200100 __cpp_lib_jthread)" 'macOS 11'
all_give_one_error -std=c++11 -std=c++23
all_give_one_error -std=gnu++20 -std=c++23
all_give_one_error -fno-exceptions 'kunci needs exceptions'
all_give_one_error -U__linux__ 'only Linux (glibc or musl) and macOS'
all_give_one_error -D__ANDROID__ 'only Linux (glibc or musl) and macOS'
