#!/usr/bin/env bash
# Usage: report-coverage.sh BUILD. After tests have run in a build with KUNCI_COVERAGE, prints how many lines of the
# library and the command they have executed. BUILD/html shows each line, and BUILD/lcov.info is the same for editors.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
source "$root/tests/support/scripts/dev-tools.sh"
[ $# -eq 1 ] || die 'usage: report-coverage.sh BUILD'
cd "$1"
compgen -G 'profiles/*.profraw' >/dev/null || die "no test has run in $1, or it is not built with KUNCI_COVERAGE"

llvm() { "llvm-$1-22" "${@:2}"; } # TOOL ARGUMENT...: in the version of the compiler

llvm profdata merge profiles/*.profraw -o merged.profdata
inputs=(examples/kunci/kunci -instr-profile=merged.profdata)
for program in tests/kunci_*; do
    if [[ -f $program && -x $program ]]; then inputs+=("-object=$program"); fi
done
inputs+=("$root/include" "$root/examples/kunci")
# Both warn of "mismatched data" for each inline function that one program uses and another does not.
llvm cov export -format=lcov -skip-functions "${inputs[@]}" >lcov.info
rm -rf html
llvm cov show -format=html -output-dir=html -show-instantiations=false "${inputs[@]}"

# Not `llvm-cov report`, which counts only the best instantiation of a template.
awk -F '[:,]' -v root="$root/" '
    $1 == "SF" {
        file = substr($0, length("SF:" root) + 1)
        area = file ~ /^examples/ ? "the command" : file ~ /^include\/kunci\/testing/ ? "kunci/testing" : "the library"
    }
    $1 == "DA" { ++lines[area]; executed[area] += $3 > 0 }
    END {
        for (area in lines) {
            printf "%-14s %6d of %6d lines, %.1f %%\n", area, executed[area], lines[area], 100 * executed[area] / lines[area]
        }
    }' lcov.info | sort -r
echo "Each line is in $PWD/html/index.html"
