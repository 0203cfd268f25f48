# What the scripts of this folder share. Each runs code that it takes from a page, in an empty folder.
# shellcheck shell=bash

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
work=$(mktemp -d)
trap finish EXIT
cd "$work" || exit 1
touch blocks-taken
export CCACHE_BASEDIR=$work # the folder has another name in each run

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# A block that names this script looks tested, so the script must have taken it.
finish() {
    local status=$? marked taken
    taken=$(sort -u "$work/blocks-taken" | wc -l)
    rm -rf "$work"
    [ "$status" -eq 0 ] || exit "$status"
    marked=$(grep -rxF --include='*.md' "<!-- tests/build/pages/${0##*/} -->" \
        "$root"/{.github,README.md,cmake,examples,include,tests} | wc -l) || true # grep fails if there is none
    [ "$taken" -eq "$marked" ] || fail "$marked blocks name ${0##*/}, but it takes $taken"
}

# block PAGE LANGUAGE [N]: prints the Nth block in that language among those that name this script in the line before.
block() {
    echo "$1 $2 ${3:-1}" >>"$work/blocks-taken"
    awk -v marker="<!-- tests/build/pages/${0##*/} -->" -v fence="\`\`\`$2" -v wanted="${3:-1}" '
        inside && $0 == "```" { exit }
        inside { print }
        before == marker && $0 == fence && ++seen == wanted { inside = 1 }
        { before = $0 }
        END { exit !inside }' "$root/$1" || fail "$1 has no such $2 block for ${0##*/}"
}

# run_block PAGE [N]: runs that shell block. Any command that fails ends the test.
run_block() {
    local code
    code=$(block "$1" sh "${2:-1}")
    bash -e -c "$code"
}

# copy_checkout: copies kunci without its tests into the folder kunci, for commands that write there.
copy_checkout() {
    mkdir kunci
    cp -R "$root"/{CMakeLists.txt,LICENSE,README.md,cmake,examples,include} kunci
}

# paste_hello URL: saves the README's program as hello.cpp. Only its URL changes, to the test's own server.
# The URL comes from the environment, because a new port in the source would make ccache miss.
paste_hello() {
    export HELLO_URL=$1
    awk 'inside && $0 == "```" { exit } inside { print } $0 == "```cpp" { inside = 1 }' "$root/README.md" |
        sed -E 's,"redis://[^"]*",std::getenv("HELLO_URL"),; 1i #include <cstdlib>' >hello.cpp
    grep -qF HELLO_URL hello.cpp || fail 'the first program of the README has no URL'
}

# cmake_project PAGE: writes a CMakeLists.txt for hello.cpp that ends with the page's CMake block.
cmake_project() {
    printf '%s\n' 'cmake_minimum_required(VERSION 4.4)' 'project(hello CXX)' 'add_executable(hello hello.cpp)' \
        >CMakeLists.txt
    block "$1" cmake >>CMakeLists.txt
}

# expect_output TEXT PROGRAM
expect_output() {
    local output
    output=$("$2")
    [ "$output" = "$1" ] || fail "$2 printed '$output' instead of '$1'"
}
