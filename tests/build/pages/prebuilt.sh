#!/usr/bin/env bash
# prebuilt.sh URL: follows examples/guide/building.md. Installs kunci with its built engine, then builds the
# README's program with CMake and by hand.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

copy_checkout
(cd kunci && DESTDIR=$work/system CMAKE_GENERATOR=Ninja run_block examples/guide/building.md 1)
rm -r kunci
prefix=$work/system/usr/local
paste_hello "$1"

cmake_project examples/guide/building.md
cmake -B build -G Ninja -DCMAKE_PREFIX_PATH="$prefix"
cmake --build build
expect_output 'got the lock' build/hello

PKG_CONFIG_PATH=$(echo "$prefix"/lib*/pkgconfig) run_block examples/guide/building.md 2
expect_output 'got the lock' ./hello
