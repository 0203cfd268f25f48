#!/usr/bin/env bash
# fetch_content.sh URL: builds the README's program with the README's CMake lines, from a git repository, and runs it.
# The build is a strict user's: Release, and a warning anywhere in the project is an error.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

# The repository is a new one, because the checkout may have changes, or no branch main.
export GIT_CONFIG_GLOBAL=/dev/null
copy_checkout
git -C kunci init --quiet --initial-branch=main
git -C kunci add .
git -C kunci -c user.name=reader -c user.email= commit --quiet --message=kunci

configure_with() { # FOLDER REPOSITORY TAG
    cmake_project README.md
    sed -i "s,GIT_REPOSITORY /path/to/kunci GIT_TAG main,GIT_REPOSITORY $2 GIT_TAG $3," CMakeLists.txt
    cmake -B "$1" -G Ninja -DCMAKE_BUILD_TYPE=Release -DCMAKE_CXX_FLAGS='-Wall -Wextra -Wpedantic -Werror'
}

paste_hello "$1"
configure_with by-commit "$work/kunci" "$(git -C kunci rev-parse HEAD)"
configure_with build "file://$work/kunci" main
cmake --build build
expect_output 'got the lock' build/hello
