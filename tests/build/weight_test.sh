#!/usr/bin/env bash
# weight_test.sh COMPILER INCLUDE: what kunci adds to a user's file stays small, and its two modes do not mix.
# It checks bytes, headers and functions, since seconds depend on the machine.
set -euo pipefail
compiler=$1 include=$2
IFS=';' read -ra launcher <<<"${CMAKE_CXX_COMPILER_LAUNCHER:-}"
sources=$(cd "$(dirname "${BASH_SOURCE[0]}")/weight" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
# With relative paths, ccache hits in another clone too.
ln -s "$include" include
cp "$sources"/* "$sources/../../../examples/hello.cpp" .

fail() {
    printf 'FAILED: %s\n' "$*"
    exit 1
}

compile() { # NAME OPTION...: makes NAME.o, and lists its headers in NAME.d
    "${launcher[@]}" "$compiler" -std=c++23 -O0 -Iinclude -MD -c -o "$1.o" "${@:2}"
}

is_light() { # NAME
    local bytes
    bytes=$(size "$1.o" | awk 'NR == 2 { print $1 }')
    echo "$1: $bytes bytes of code"
    [ "$bytes" -lt 64000 ] || fail "$1 has 64 KB of code or more"
    nm -C "$1.o" >symbols
    if grep -E 'kunci::(detail::(loop|redis|tasks|threads)|protocol|scripts)::' symbols; then fail "$1 has code of the engine"; fi
}

sees_none_of() { # NAME PATTERN EXCEPTIONS
    grep -q kunci/lock_guard.hpp "$1.d" || fail "the headers of $1 were not listed"
    if tr ' ' '\n' <"$1.d" | grep -vE "$3" | grep -E "$2"; then fail "$1 includes the headers above"; fi
}

compile uses uses.cpp
is_light uses
sees_none_of uses 'kunci/(engine/|connection/|adapters/|detail/mode)' 'engine/(interface/(engine|several_keys).hpp|token_state/)'

compile uses_with_everything uses.cpp -include engine_stays_shut.hpp
is_light uses_with_everything

compile makes makes.cpp -DKUNCI_COMPILED
is_light makes
sees_none_of makes 'kunci/engine/|hiredis/hiredis\.h|openssl/' 'engine/(interface/|token_state/|factory.hpp)'

# By hand and without hiredis. A file that only uses locks belongs to no mode, so it links with either.
printf '#include <kunci/src.hpp>\nint main() {}\n' >engine.cpp
compile engine engine.cpp -DKUNCI_COMPILED -DKUNCI_NO_HIREDIS
"$compiler" -pthread engine.o uses.o || fail 'src.hpp does not link without hiredis'
nm -C engine.o >symbols
if grep -E 'fail_assertion|check_invariants|is_locked' symbols; then fail 'assertions make code that nobody has asked for'; fi
if said=$("$compiler" -pthread engine.o uses_with_everything.o 2>&1); then fail 'a mixture of both modes links'; fi
[[ $said == *kunci_compiled_and_header_only_files_are_mixed* ]] || fail "of a mixture the linker says: $said"

if said=$(compile forgotten engine.cpp -Wfatal-errors 2>&1); then fail 'src.hpp compiles without KUNCI_COMPILED'; fi
[[ $said == *'needs -DKUNCI_COMPILED'* ]] || fail "of src.hpp without KUNCI_COMPILED the compiler says: $said"

# The time that a header-only program takes to compile follows the number of its functions.
# Each compiler and standard library has its own number, so the bound holds for one pair. It is an alarm, a tenth above
# the count: look for an accident when it goes off, and otherwise raise it. Do not make code less clear for it.
most_functions=17500
# The optimiser also works on functions that it then throws away; factory.hpp says how they come about.
most_optimised_functions=1000
if "$compiler" -std=c++23 -E -x c++ - >/dev/null 2>&1 <<'PROBE'; then
#include <hiredis/hiredis.h>
#if defined(__clang__) || __GNUC__ != 16
#error
#endif
PROBE
    compile hello hello.cpp
    # A constructor or a destructor has several symbols, but one name.
    functions=$(nm -C --defined-only hello.o | sed -n 's/^[0-9a-f]* [WTt] //p' | LC_ALL=C sort -u | wc -l)
    echo "hello: $functions functions"
    [ "$functions" -gt 1000 ] || fail 'the functions of hello were not listed'
    [ "$functions" -le "$most_functions" ] ||
        fail "hello has more than $most_functions functions; see 'Compile time' in tests/benchmark/README.md"

    "$compiler" -std=c++23 -O2 -Iinclude -c uses.cpp -include kunci/hiredis.hpp -fdump-tree-einline=optimised
    functions=$(grep -c '^;; Function' optimised)
    echo "a further file: $functions optimised functions"
    [ "$functions" -le "$most_optimised_functions" ] ||
        fail "a file that makes no client optimises more than $most_optimised_functions functions"
else
    echo 'hello: not counted; that needs g++ 16 and hiredis'
fi
