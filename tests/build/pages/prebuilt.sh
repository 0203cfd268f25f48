#!/usr/bin/env bash
# prebuilt.sh URL: follows the README and examples/guide/building.md. Installs kunci with its built engine, then builds
# the README's program with CMake and by hand. Both pages use one build folder, so the engine is compiled once.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

copy_checkout
paste_hello "$1"
export CMAKE_GENERATOR=Ninja

commands=$(block README.md sh)
bash -e -c "${commands//\~/$work/home}" # another HOME would also be another ccache
expect_output 'got the lock' ./hello

# The build folder must not keep the README's prefix.
(cd kunci && DESTDIR=$work/system run_block examples/guide/building.md 1)
rm -r kunci home hello
prefix=$work/system/usr/local

cmake_project examples/guide/building.md
cmake -B build -DCMAKE_PREFIX_PATH="$prefix"
cmake --build build
expect_output 'got the lock' build/hello

PKG_CONFIG_PATH=$(echo "$prefix"/lib*/pkgconfig) run_block examples/guide/building.md 2
expect_output 'got the lock' ./hello
