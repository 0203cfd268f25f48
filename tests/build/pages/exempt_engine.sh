#!/usr/bin/env bash
# Follows examples/guide/building.md in a project that makes warnings errors in both of CMake's ways.
# Each source of the engine only warns.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

copy_checkout
echo '#warning "of a newer compiler"' | tee kunci/cmake/kunci{,-hiredis}.cpp
printf '%s\n' 'cmake_minimum_required(VERSION 4.4)' 'project(strict CXX)' 'add_subdirectory(kunci)' >CMakeLists.txt
cmake -B build -G Ninja -DCMAKE_CXX_FLAGS=-Werror -DCMAKE_COMPILE_WARNING_AS_ERROR=ON
if cmake --build build --target kunci_compiled; then fail 'the warning stops nothing'; fi

block examples/guide/building.md cmake >>CMakeLists.txt
cmake --build build --target kunci_compiled
