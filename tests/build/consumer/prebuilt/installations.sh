#!/usr/bin/env bash
# installations.sh [tls]: find_package takes libkunci.a from each kind of installation, and says why if it does not fit.
# With `tls`, OpenSSL is there. The engine's sources are replaced by ones that only check their flags, to save minutes.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../../../.." && pwd)
source "$root/tests/support/scripts/dev-tools.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

mkdir kunci
cp -R "$root"/{CMakeLists.txt,LICENSE,README.md,cmake,include} kunci
tee kunci/cmake/kunci{,-hiredis,-admin}.cpp >/dev/null <<'SOURCE'
#if !defined(__OPTIMIZE__) || !defined(__PIC__) || defined(__PIE__) || defined(KUNCI_ASSERTIONS)
#error "the engine must be optimised, position-independent, and without assertions"
#endif
SOURCE

configure() { # CMAKE-OPTION...
    rm -rf build
    cmake -S kunci -B build -DKUNCI_BUILD_{TESTS,EXAMPLES,COMMAND}=OFF "$@" >/dev/null
}
install_and_move() {
    if [ -d prefix ]; then mv prefix installed; fi
    cmake --install build --prefix installed >/dev/null
    mv installed prefix
}
install_prebuilt() { # CMAKE-OPTION...
    rm -rf prefix
    configure -DKUNCI_BUILD_PREBUILT=ON "$@"
    cmake --build build
    install_and_move
}

find_kunci() { # CMAKE-OPTION...
    rm -rf user
    cmake -S "$here" -B user -DCMAKE_PREFIX_PATH="$work/prefix" "$@" 2>&1 | tr -s ' \n' ' ' # CMake breaks long lines
}
expect_refusal() { # WORDS CMAKE-OPTION...
    local said
    if said=$(find_kunci "${@:2}"); then die "line ${BASH_LINENO[0]}: kunci::prebuilt is found"; fi
    [[ $said == *"$1"* ]] || die "line ${BASH_LINENO[0]}: CMake says: $said"
}
expect_program() { # LIBDIR: both by CMake and by pkg-config
    local said flags
    said=$(find_kunci) || die "line ${BASH_LINENO[0]}: CMake says: $said"
    cmake --build user
    user/program
    read -ra flags < <(PKG_CONFIG_PATH=$work/prefix/$1/pkgconfig pkg-config --cflags --libs kunci-prebuilt)
    "${CXX:-c++}" -std=c++23 user/program.cpp "${flags[@]}" -o user/program
    user/program
}

say 'nothing is built unless it is asked for'
configure
install_and_move
[ "$(cd prefix && echo *)" = 'include share' ] || die "an installation without a build has: $(ls prefix)"
expect_refusal "installed without its component 'prebuilt'"
said=$(find_kunci -DOPTIONAL=ON) || die "an optional component stops CMake: $said"
[[ $said == *'no kunci::prebuilt: '* ]] || die "of an optional component CMake says: $said"

say 'flags that the library must not take over'
install_prebuilt -DCMAKE_BUILD_TYPE=Debug -DCMAKE_CXX_FLAGS='-O0 -DKUNCI_ASSERTIONS -flto' -DCMAKE_INSTALL_LIBDIR=lib64
if grep -q '\.gnu\.lto_' prefix/lib64/libkunci.a; then die 'libkunci.a needs link-time optimisation'; fi
expect_program lib64

say 'another hiredis, or none'
mkdir -p other/hiredis
printf '#define HIREDIS_%s\n' 'MAJOR 98' 'MINOR 7' >other/hiredis/hiredis.h
expect_refusal 'but this is 98.7' -DKUNCI_HIREDIS_INCLUDE_DIR="$work/other"
expect_refusal 'needs the hiredis library, which was not found' -DCMAKE_DISABLE_FIND_PACKAGE_{hiredis,PkgConfig}=ON \
    -DCMAKE_FIND_ROOT_PATH="$work/nothing" -DCMAKE_FIND_ROOT_PATH_MODE_LIBRARY=ONLY
if [ "${1:-}" = tls ]; then
    expect_refusal 'was built with TLS' -DKUNCI_WITH_TLS=OFF
    expect_refusal 'was built with TLS' -DCMAKE_DISABLE_FIND_PACKAGE_OpenSSL=ON
fi

say 'a header changes that the engine does not include'
echo '// newer' >>kunci/include/kunci/testing.hpp
install_and_move
expect_refusal 'was built from another kunci/testing.hpp'
cmake --build build
touch -d '1 minute ago' prefix/lib64/cmake/kunci/* # CMake does not replace a file of the same second
install_and_move
expect_program lib64

say 'newer headers are installed over it'
echo '// newer' >>kunci/include/kunci/locks.hpp
configure -DCMAKE_INSTALL_LIBDIR=lib64
install_and_move
expect_refusal 'was built from another kunci/locks.hpp'

say 'a multiarch folder, and no TLS'
multiarch=$("${CXX:-c++}" -print-multiarch)
install_prebuilt -DCMAKE_INSTALL_LIBDIR="lib/$multiarch" -DKUNCI_WITH_TLS=OFF
if [ -n "$multiarch" ] && grep -r "$multiarch" prefix/share/{cmake,pkgconfig}; then
    die 'the files for all architectures name this one'
fi
expect_program "lib/$multiarch"
find_kunci -DCMAKE_DISABLE_FIND_PACKAGE_OpenSSL=ON >/dev/null || die 'a library without TLS needs OpenSSL'
if [ "${1:-}" = tls ]; then expect_refusal 'was built without TLS' -DKUNCI_WITH_TLS=ON; fi

say 'no hiredis'
install_prebuilt -DKUNCI_WITH_HIREDIS=OFF -DCMAKE_INSTALL_LIBDIR=lib
expect_program lib
