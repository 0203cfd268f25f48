#!/usr/bin/env bash
# Tests tests/run on parts that only pretend to build and to test.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/repository.sh"

cp "$root/cmake/downloads.sh" cmake
cp "$root/tests/run" tests
cp "$root/tests/parts/output.sh" tests/parts
mkdir bin build
for name in apt-get sudo; do ln -s "$(type -P true)" "bin/$name"; done # a test installs nothing
export PATH=$work/bin:$PATH

cat >tests/parts/list <<'LIST'
here    1 all,brief ^include/
broken  9 all       ^include/
failing 9 all       ^include/
skips   9 all       ^include/
empty   9 all       ^include/
last    2 all       ^include/
far     1 elsewhere ^include/
LIST
cat >tests/parts/steps.sh <<'STEPS'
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
    *) echo '0 5 0' >>"$work/counts" && cp "$root/tests/parts/passed" "$root/build/record-before-$part" ;;
    esac
}
STEPS
git init -q
commit

run() { # EXIT-CODE FLAG...
    local status=0
    : >build/built
    tests/run "${@:2}" >build/output 2>&1 || status=$?
    [ "$status" -eq "$1" ] || die "tests/run ${*:2} has ended with $status: $(cat build/output)"
}
recorded() { cut -d ' ' -f 1 "${1:-$record}"; }

# A newcomer's run is brief, and so it is not recorded.
run 0
expect 'here brief=ON strict=OFF' cat build/built
expect '5 passed, 0 failed, 0 skipped' tail -n 1 build/output
expect '' sed -n /chatter/p build/output
expect chatter grep chatter build/tests.log
expect '' recorded

# A failure stops only its part. A pass is recorded before the next part begins.
run 1 --all
expect 'broken failing skips empty' grep -oP '^\w+(?= .* tests  FAILED)' build/output
expect 'here failing skips empty last' cut -d ' ' -f 1 build/built
expect 'no space left' grep space build/output
expect '13 passed, 3 failed, 1 skipped' tail -n 1 build/output
expect 'here last' recorded
expect here recorded build/record-before-last

run 0 --stale=3
expect 'far brief=OFF strict=ON' cat build/built
run 0 --stale=3
expect '' cat build/built

echo changed >include/a
run 0 --landing
expect 'here brief=ON strict=ON last brief=OFF strict=ON' cat build/built
expect 1 grep -c '^warning: the tree is not one commit' build/output
expect last grep -oP '^\w+(?= .*not recorded)' build/output

for flag in --stale --stale=0 --stale=soon --her --share= here; do run 2 "$flag"; done
run 2 --stale=5 --all
