#!/usr/bin/env bash
# Usage: werror_test.sh PROJECT. A warning stops our own checks, and none of the builds that users start.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -R "$1"/{CMakeLists.txt,LICENSE,README.md,cmake,examples,include,tests} "$work"
cd "$work"
unset CXXFLAGS KUNCI_WORKER

# This cmake configures. In place of a build, it writes down the commands of that build, and fails.
mkdir bin
cat >bin/cmake <<SCRIPT
#!/usr/bin/env bash
[ "\$1" = --build ] || exec '$(command -v cmake)' "\$@"
ninja -C "\$2" -t commands >'$work/commands'
exit 1
SCRIPT
chmod +x bin/cmake
for name in apt-get sudo; do ln -s "$(type -P true)" "bin/$name"; done # a test installs nothing
export PATH=$work/bin:$PATH CMAKE_GENERATOR=Ninja

expect_werror() { # all|none COMMAND...
    local compiles with found=some
    : >commands
    "${@:2}" >output 2>&1 || true
    compiles=$(grep -ce ' -c ' commands) || { echo "${*:2} compiles nothing: $(cat output)"; exit 1; }
    with=$(grep -ce '-Werror.* -c ' commands) || found=none
    [ "$with" -ne "$compiles" ] || found=all
    [ "$found" = "$1" ] || { echo "${*:2}: $with of $compiles files have -Werror, but $1 should"; exit 1; }
}
by_hand() { cmake --fresh -B build/by-hand "$@" && cmake --build build/by-hand; } # CMAKE-OPTION...

expect_werror none examples/run
expect_werror none by_hand
expect_werror none by_hand -DCMAKE_BUILD_TYPE=Release -DKUNCI_BUILD_TESTS=OFF
expect_werror all tests/run unit
expect_werror none tests/run # in the same build folder
