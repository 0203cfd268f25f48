#!/usr/bin/env bash
# Tests tests/run on parts that only pretend to build and to test.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
source "$root/tests/support/scripts/dev-tools.sh"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

mkdir -p bin build cmake examples include tests/support/parts
touch .clang-format .clang-tidy CMakeLists.txt README.md
cp -R "$root/tests/support/scripts" tests/support
cp "$root/tests/run" tests
cp "$root/tests/support/parts/output.sh" tests/support/parts
for name in apt-get sudo; do ln -s "$(type -P true)" "bin/$name"; done # a test installs nothing
export PATH=$work/bin:$PATH
unset KUNCI_TEST_REPEAT_LOG

cat >tests/support/parts/list <<'LIST'
here    1 all,brief
broken  9 all
failing 9 all
skips   9 all
empty   9 all
last    1 all,ci
only_ci 1 ci
far     1 elsewhere
LIST
cat >tests/support/parts/steps.sh <<'STEPS'
build_part() {
    echo chatter
    [ "$part" != broken ] || { echo 'no space left'; false; }
    echo "$part brief=$brief strict=$strict" >>"$root/build/built"
}
test_part() {
    case $part in
    failing) echo '1 3 0' >>"$work/counts" && false ;;
    skips) echo '0 2 1' >>"$work/counts" ;;
    empty) ;;
    last) echo '0 5 0' >>"$work/counts" && echo 'Suite.is_late: after a stall' >>"$KUNCI_TEST_REPEAT_LOG" ;;
    *) echo '0 5 0' >>"$work/counts" && [ ! -e "$root/build/breaks-$part" ] ;;
    esac
}
STEPS

run() { # EXIT-CODE FLAG...
    local status=0
    : >build/built
    tests/run "${@:2}" >build/output 2>&1 || status=$?
    [ "$status" -eq "$1" ] || die "tests/run ${*:2} has ended with $status: $(cat build/output)"
}
expect() { # WORDS COMMAND...: the lines that the command prints
    local found
    found=$("${@:2}" | paste -sd ' ') || die "line ${BASH_LINENO[0]}: ${*:2} has failed"
    [ "$found" = "$1" ] || die "line ${BASH_LINENO[0]}: expected '$1', found '$found'"
}
built() { cut -d ' ' -f 1 build/built; }

# A newcomer's run is brief, and so it does not count for the full check.
run 0
expect 'here brief=ON strict=OFF' cat build/built
expect '5 passed, 0 failed, 0 skipped' tail -n 1 build/output
expect '' sed -n /chatter/p build/output
expect chatter grep chatter build/tests.log
expect '' ls build/passed
expect '== no test was repeated' grep repeated build/output

# A failure stops only its part.
run 1 --all
expect 'broken failing skips empty' grep -oP '^\w+(?= .* tests  FAILED)' build/output
expect 'here failing skips empty last' built
expect 'no space left' grep space build/output
expect 'Suite.is_late: after a stall' sed -n '/what was repeated/{n;p}' build/output
expect '13 passed, 3 failed, 1 skipped' tail -n 1 build/output

# --stale goes on with what has not passed, and fits. After a change, what has passed longest ago comes first.
run 0 --stale=8
expect 'far brief=OFF strict=ON' cat build/built
run 0 --stale=8
expect '' built
run 0 --here
expect here built
touch include/changed
run 0 --stale=8
expect 'last far here' built

# A failure takes a pass back.
touch build/breaks-far
run 1 --far
rm build/breaks-far
run 0 --stale=8
expect far built

# CI is the same whatever has passed.
for flag in --ci --landing; do
    run 0 "$flag"
    expect 'here brief=ON strict=ON last brief=OFF strict=ON only_ci brief=OFF strict=ON' cat build/built
done

run 0 --share=far
expect far built
run 0 --setup
expect '' built

for flag in --stale --stale=0 --stale=soon --her --share= here; do run 2 "$flag"; done
run 2 --stale=5 --all
run 2 --setup --all
