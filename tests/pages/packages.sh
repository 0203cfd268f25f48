#!/usr/bin/env bash
# Follows cmake/packaging/README.md to make the packages. The command is left out, since a release build of it takes
# a minute; consumer.pack checks the packages that have it.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

copy_checkout
cd kunci
commands=$(block cmake/packaging/README.md sh)
CMAKE_GENERATOR=Ninja bash -e -c "${commands/KUNCI_BUILD_COMMAND=ON/KUNCI_BUILD_COMMAND=OFF}"
tar -tf build/packages/kunci-*.tar.gz >files
grep -q /include/kunci/kunci.hpp files || fail 'the archive lacks the headers'
