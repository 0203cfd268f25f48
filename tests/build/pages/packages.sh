#!/usr/bin/env bash
# Follows examples/guide/packages.md to make the packages. The command and libkunci.a are left out, since each takes a
# minute or more to build; consumer.pack checks the packages that have them.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

copy_checkout
cd kunci
commands=$(block examples/guide/packages.md sh)
commands=${commands/KUNCI_BUILD_PREBUILT=ON/KUNCI_BUILD_PREBUILT=OFF}
CMAKE_GENERATOR=Ninja bash -e -c "${commands/KUNCI_BUILD_COMMAND=ON/KUNCI_BUILD_COMMAND=OFF}"
tar -tf build/packages/kunci-*.tar.gz >files
grep -q /include/kunci/kunci.hpp files || fail 'the archive lacks the headers'
