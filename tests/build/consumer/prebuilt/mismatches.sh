#!/usr/bin/env bash
# mismatches.sh PKGCONFIG URL: a program does not link to libkunci.a if one of its files has another version of kunci or
# another mode of the standard library. PKGCONFIG is the folder of kunci-prebuilt.pc, and CXX names a g++.
#
# That file is the hardest to notice: it includes only locks.hpp, and nothing calls it.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../../.." && pwd)
source "$root/tests/support/scripts/dev-tools.sh"
export PKG_CONFIG_PATH=$1 LC_ALL=C
url=$2
IFS=';' read -ra launcher <<<"${CMAKE_CXX_COMPILER_LAUNCHER:-}"
read -ra flags < <(pkg-config --cflags kunci-prebuilt)
read -ra libraries < <(pkg-config --libs kunci-prebuilt)
version=$(pkg-config --modversion kunci-prebuilt | tr . _)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
cp "$root"/tests/build/consumer/other.{cpp,hpp} "$root/examples/basics/daily_job.cpp" .

mkdir -p newer/kunci
printf '#define KUNCI_VERSION_%s\n' 'MAJOR 98' 'MINOR 7' 'PATCH 6' >newer/kunci/version.hpp
# The macros of libc++ stand in for it, so that g++ can try this too.
printf '#include <version>\n#define _LIBCPP_VERSION 200000\n#define _LIBCPP_ABI_VERSION 1\n' >libcxx.hpp

# The flag of the file, and the end of the symbol that the linker must name.
declare -A mismatches=(
    [-Inewer]=98_7_6_built_with_libstdcxx_in_its_default_mode
    [-D_GLIBCXX_DEBUG]=${version}_built_with_libstdcxx_and_GLIBCXX_DEBUG
    [-D_GLIBCXX_USE_CXX11_ABI=0]=${version}_built_with_libstdcxx_and_GLIBCXX_USE_CXX11_ABI_0
    [-includelibcxx.hpp]=${version}_built_with_libcxx
)

compile() { "${launcher[@]}" "${cxx[@]}" -std=c++23 -fPIC "${@:2}" "${flags[@]}" -c "$1.cpp" -o "$1.o"; } # NAME FLAG...
link_with() { "${cxx[@]}" "-fuse-ld=$1" "${@:2}" other.o "${libraries[@]}" -o linked; }                   # LINKER INPUT...

expect_refusal() { # FLAG LINKER INPUT...
    local said
    if said=$(link_with "${@:2}" 2>&1); then die "${cxx[*]} $*: it links"; fi
    grep -qw "kunci_needs_libkunci_${mismatches[$1]}" <<<"$said" || die "${cxx[*]} $*: the linker says: $said"
}

check() { # 'LINKER...' COMPILER FLAG...
    local cxx=("${@:2}") linker flag
    compile daily_job

    compile other -D_GLIBCXX_ASSERTIONS -std=c++26 # these change no layout
    for linker in $1; do
        link_with "$linker" -shared
        link_with "$linker" -Wl,--gc-sections daily_job.o
        redis-cli -u "$url" flushall >/dev/null # the example's lock outlives it
        ./linked "$url"
    done

    for flag in "${!mismatches[@]}"; do
        compile other "$flag"
        for linker in $1; do
            expect_refusal "$flag" "$linker" -shared
            expect_refusal "$flag" "$linker" -Wl,--gc-sections daily_job.o
        done
    done
}

check 'bfd gold lld' "$CXX" -O0 -ffunction-sections -fdata-sections
check 'bfd gold' "$CXX" -O2 -flto # lld cannot read these objects
check lld clang++-22 -O2 -flto

if nm -C "$1/../libkunci.a" | grep -E 'fail_assertion|check_invariants'; then die 'libkunci.a has assertions'; fi
