#!/usr/bin/env bash
# build-and-run.sh CMAKE PACKAGES FOLDER URL: builds a program over each package that make-and-check.sh has unpacked
# in PACKAGES, and runs it and the command against the server.
set -euo pipefail
cmake=$1 packages=$2 folder=$3 url=$4
sources=$(dirname "${BASH_SOURCE[0]}")

prefixes=("$packages/tgz")
if command -v dpkg >/dev/null; then prefixes+=("$packages/deb/usr"); fi

for prefix in "${prefixes[@]}"; do
    # Each package goes to the same place, so that ccache has the objects for the second.
    rm -rf "$folder"
    mkdir -p "$folder"
    cp -a "$prefix" "$folder/prefix"
    "$cmake" -S "$sources" -B "$folder/build" -DCMAKE_PREFIX_PATH="$folder/prefix"
    "$cmake" --build "$folder/build"

    programs=(consumer)
    if [ -n "$(find "$prefix" -name libkunci.a)" ]; then programs+=(prebuilt_consumer); fi
    for program in "${programs[@]}"; do
        redis-cli -u "$url" flushall # the example's lock outlives it
        "$folder/build/$program" "$url"
    done
    if [ -e "$folder/prefix/bin/kunci" ]; then "$folder/prefix/bin/kunci" run packaged --redis "$url" -- true; fi
done
