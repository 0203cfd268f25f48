#!/usr/bin/env bash
# cmake.sh URL: builds the README's program with the README's CMake lines, and runs it.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

ln -s "$root" kunci
paste_hello "$1"
cmake_project README.md
cmake -B build -G Ninja
cmake --build build
expect_output 'got the lock' build/hello
