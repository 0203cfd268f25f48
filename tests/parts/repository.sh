# What the tests of this folder share: a small project in an empty folder, with the real `plan`.
# shellcheck shell=bash

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
source "$root/cmake/dev-tools.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit 1
unset "${!GIT_@}"
export GIT_CONFIG_GLOBAL=/dev/null
export GIT_{AUTHOR,COMMITTER}_DATE='2026-01-01T00:00:00Z' # for the same hashes each time

plan=tests/parts/plan record=tests/parts/passed
mkdir -p cmake examples include tests/parts
touch .clang-tidy CMakeLists.txt README.md include/{a,b,c} $record
cp "$root/cmake/dev-tools.sh" cmake
cp "$root/$plan" $plan
printf '%s\n' /bin /build /cmake $plan >.gitignore # the scripts, so that a change to them leaves the hashes alone

commit() { git add --all && git -c user.name=test -c user.email=test@example.invalid commit -qm change --allow-empty; }
expect() { # WORDS COMMAND...: the lines that the command prints
    local found
    found=$("${@:2}" | paste -sd ' ') || die "line ${BASH_LINENO[0]}: ${*:2} has failed"
    [ "$found" = "$1" ] || die "line ${BASH_LINENO[0]}: expected '$1', found '$found'"
}
