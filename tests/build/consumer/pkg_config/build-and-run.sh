#!/usr/bin/env bash
# build-and-run.sh COMPILER PKGCONFIG PACKAGE FOLDER: builds and runs the consumer with what pkg-config says of the
# package, whose file is in the folder PKGCONFIG.
set -euo pipefail
compiler=$1 package=$3 folder=$4
IFS=';' read -ra launcher <<<"${CMAKE_CXX_COMPILER_LAUNCHER:-}"
sources=$(dirname "${BASH_SOURCE[0]}")/..
export PKG_CONFIG_PATH=$2${PKG_CONFIG_PATH:+:$PKG_CONFIG_PATH}

mkdir -p "$folder"
read -ra flags < <(pkg-config --cflags "$package")
read -ra libraries < <(pkg-config --libs "$package")
for unit in main other; do
    "${launcher[@]}" "$compiler" -std=c++23 -Wall -Wextra -Wpedantic -Werror -DCONSUMER_WITH_HIREDIS "${flags[@]}" \
        -c "$sources/$unit.cpp" -o "$folder/$unit.o"
done
"$compiler" "$folder/main.o" "$folder/other.o" "${libraries[@]}" -o "$folder/consumer"
"$folder/consumer"
