#!/usr/bin/env bash
# Tests `plan` in a small repository of its own.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
source "$root/cmake/dev-tools.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
unset "${!GIT_@}"
export GIT_CONFIG_GLOBAL=/dev/null
export GIT_{AUTHOR,COMMITTER}_DATE='2026-01-01T00:00:00Z' # for the same hashes each time

plan=tests/landing/plan record=tests/landing/last-full-run
commit() { git add --all && git -c user.name=test -c user.email=test@example.invalid commit -qm change --allow-empty; }
expect() { # WORDS COMMAND...
    local found
    found=$("${@:2}" | sort -u | paste -sd ' ')
    [ "$found" = "$1" ] || die "line ${BASH_LINENO[0]}: expected '$1', found '$found'"
}
shares_of_the_next_commits() { for _ in $(seq "$1"); do commit && $plan shares; done; }

mkdir -p cmake examples include tests/landing
touch .clang-tidy CMakeLists.txt include/{a,b,c}
cp "$root/cmake/dev-tools.sh" cmake
cp "$root/$plan" $plan
printf '%s\n' '# a comment' 'a ^include/a' 'b ^include/b' 'c ^include/c' >tests/landing/shares
echo 0123abc >$record

# Without the commit of the last full run, everything is new.
expect 3 grep -c ^include/ <($plan changes)
git init -q
printf '%s\n' cmake $plan >.gitignore # so that a change to them leaves the hashes alone
commit
expect 3 grep -c ^include/ <($plan changes)

full_run=$($plan commit)
$plan passed "$full_run"
expect "$(git rev-parse HEAD)" cat $record
expect $record $plan changes
expect 'a b c' shares_of_the_next_commits 12

# A tree that has changed during the run has not passed.
begun=$($plan commit)
echo changed | tee include/a >include/c2
expect '' $plan commit
$plan passed "$begun"
expect "$full_run" cat $record

expect "include/a include/c2 $record" $plan changes
expect 'a c' shares_of_the_next_commits 12
expect 1 grep -c . <($plan shares)
commit
expect 'a c' $plan shares
for _ in $(seq 25); do commit; done
expect 'a b c' $plan shares

echo 'd ^moved/' >>tests/landing/shares
if $plan shares; then die 'a share that concerns no file was accepted'; fi
