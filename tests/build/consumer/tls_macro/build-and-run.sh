#!/usr/bin/env bash
# build-and-run.sh COMPILER INCLUDE FOLDER: builds a program by hand, with the macro for TLS and without it.
set -euo pipefail
compiler=$1 include=$2 folder=$3
IFS=';' read -ra launcher <<<"${CMAKE_CXX_COMPILER_LAUNCHER:-}"
sources=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
mkdir -p "$folder"
cd "$folder"

fail() {
    echo "$*" >&2
    exit 1
}

read -ra flags < <(pkg-config --cflags hiredis openssl)
read -ra libraries < <(pkg-config --libs hiredis openssl)
compile() { # OBJECT SOURCE FLAG...
    "${launcher[@]}" "$compiler" -std=c++23 -Wall -Wextra -Wpedantic -Werror -fPIC -I"$include" "${flags[@]}" "${@:3}" \
        -c "$sources/$2" -o "$1"
}
link_program() { "$compiler" -pthread "$@" "${libraries[@]}" -o program; }

compile main.o main.cpp -DKUNCI_TLS=1
compile with.o part.cpp -DKUNCI_TLS=1
compile without.o part.cpp
compile hidden.o part.cpp -fvisibility=hidden

link_program main.o with.o || fail 'two files with TLS do not link together'
./program || fail 'the macro gives no TLS'

for parts in 'main.o without.o' 'without.o main.o'; do
    read -ra files <<<"$parts"
    if said=$(link_program "${files[@]}" 2>&1); then fail "a mixture links: $parts"; fi
    [[ $said == *kunci_files_with_and_without_tls_are_mixed* ]] || fail "of $parts the linker says: $said"
done

# The linker does not compare a shared library with the program.
link_with_library() {
    "$compiler" -shared "$1" "${libraries[@]}" -o libpart.so
    link_program main.o -Wl,--no-as-needed "$PWD/libpart.so"
}
link_with_library without.o
if said=$(./program); then fail 'a mixture with a shared library makes a connection'; fi
[[ $said == *'with KUNCI_TLS and some without'* ]] || fail "a mixture with a shared library says: $said"

link_with_library hidden.o
./program || fail 'a library that hides its symbols may not choose for itself'
