#!/usr/bin/env bash
# installed.sh URL: follows examples/guide/building.md.
# Installs kunci, then builds the README's program with CMake and by hand.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

copy_checkout
(cd kunci && DESTDIR=$work/system CMAKE_GENERATOR=Ninja run_block examples/guide/building.md 1)
prefix=$work/system/usr/local
paste_hello "$1"

for page in examples/guide/building.md examples/guide/packages.md; do
    cmake_project "$page"
    cmake -B build -G Ninja -DCMAKE_PREFIX_PATH="$prefix"
    cmake --build build
    expect_output 'got the lock' build/hello
done

export PKG_CONFIG_PATH=$prefix/share/pkgconfig
run_block examples/guide/building.md 2
rm kunci.cpp # an edit must not need the engine's source
run_block examples/guide/building.md 3
expect_output 'got the lock' ./hello
