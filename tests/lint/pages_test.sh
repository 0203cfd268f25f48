#!/usr/bin/env bash
# pages_test.sh CHECK: tests check-pages.sh itself, with pages that keep its rules and pages that break one.
set -euo pipefail
check=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{.github,cmake,examples,include,tests/build/pages}
install /dev/null "$work/tests/run"
touch "$work/tests/build/pages/make.sh"
failures=0

fail() {
    printf 'FAILED: %s\n' "$*"
    failures=$((failures + 1))
}

cat >"$work/examples/hello.cpp" <<'CODE'
int main() {
    // [hello]
    if (guard) {
        work();
    }

    rest();
    // [/hello]
}
CODE

code='```cpp
if (guard) {
    work();
}

rest();
```'
source='<!-- examples/hello.cpp [hello] -->'
shell='```sh
make
```'

accepts() { # WHAT README
    local output
    printf '%s\n' "$2" >"$work/README.md"
    output=$(bash "$check" "$work" 2>&1) || fail "refuses $1: $output"
}

refuses() { # WHAT README EXPECTED
    local output
    printf '%s\n' "$2" >"$work/README.md"
    if output=$(bash "$check" "$work" 2>&1); then
        fail "accepts $1"
    elif [[ $output != *".md:"*"$3"* ]]; then
        fail "for $1 it says: $output"
    fi
}

lines() { for ((i = 0; i < $1; i++)); do echo "line $i"; done; }

accepts 'the code of an example' "# kunci
$source
$code"
accepts 'an empty line between the source and the code' "$source

$code"
accepts 'code in line 20' "$(lines 18)
$source
$code"
refuses 'code without a source' "# kunci
$code" 'C++ needs its source'
refuses 'a second block without a source' "$source
$code
$code" 'C++ needs its source'
refuses 'a source that is not just before the code' "$source
text
$code" 'C++ needs its source'
refuses 'code that was changed' "$source
${code/work/play}" '-    work();'
refuses 'code that lost a line' "$source
${code/rest();
/}" '-rest();'
refuses 'an example that is not there' "${source/hello.cpp/bye.cpp}
$code" 'there is no example examples/bye.cpp'
refuses 'a region that is not there' "${source/\[hello/[bye}
$code" 'has no region [bye]'
refuses 'a README without code' 'kunci' 'has no code'
refuses 'late code' "$(lines 19)
$source
$code" 'the first code'
refuses 'a long README' "$source
$code
$(lines 193)" 'longer than 200 lines'

good="$source
$code"
accepts 'a README of 200 lines' "$good
$(lines 192)"
accepts 'a line of 120 characters, not bytes' "$good
$(printf 'µ%.0s' {1..120})"
refuses 'a wide line' "$good
$(printf 'x%.0s' {1..121})" '9: wider than 120'
accepts 'a wide row of a table' "$good
| $(printf 'x%.0s' {1..121}) |"

accepts 'shell code with its test' "$good
<!-- tests/build/pages/make.sh -->
$shell"
accepts 'shell code with a reason for having no test' "$good
<!-- not in the tests: it needs make -->
$shell"
accepts 'a script of the project' "$good
${shell/make/tests/run --all}"
refuses 'shell code without a test' "$good
$shell" 'code needs its test'
refuses 'a block without an end' "$good
${shell%make*}make" 'is not closed'
refuses 'a test that is not there' "$good
<!-- tests/build/pages/other.sh -->
$shell" 'there is no test tests/build/pages/other.sh'

refuses 'a link to nothing' "$good
[a](examples/hello.cpp) [b](examples/bye.cpp)" 'there is no examples/bye.cpp'
# shellcheck disable=SC2016 # the backquotes are Markdown's
printf '%s\n' '## The command: `kunci`' '[back](../README.md), `[&](int)`' >"$work/examples/README.md"
refuses 'a page that no link leads to' "$good" 'no link leads here'
accepts 'a link to a heading' "$good
[guide](examples/README.md#the-command-kunci)"
refuses 'a link to a heading that is not there' "$good
[guide]: examples/README.md#the-command" 'has no heading #the-command'
printf '%s\n' "$source" "${code/work/play}" >"$work/examples/README.md"
refuses 'changed code on another page' "$good
[guide](examples/README.md)" 'differs from examples/hello.cpp'
rm "$work/examples/README.md"

echo '[gone](gone.cpp)' >"$work/examples/OTHER.md"
refuses 'a page of another name that no link leads to' "$good" '1: no link leads here'
refuses 'a link to nothing on that page' "$good
[other](examples/OTHER.md)" '1: there is no examples/gone.cpp'
rm "$work/examples/OTHER.md"

lines 300 >"$work/examples/OTHER.md"
accepts 'a page of 300 lines' "$good
[other](examples/OTHER.md)"
lines 301 >"$work/examples/OTHER.md"
refuses 'a longer page' "$good
[other](examples/OTHER.md)" '301: longer than 300'
rm "$work/examples/OTHER.md"

mkdir "$work/examples/basics"
touch "$work/examples/basics/job.cpp"
refuses 'an example that the guide does not link to' "$good
[job](examples/basics/job.cpp)" 'no link to examples/basics/job.cpp'
echo '[job](basics/job.cpp)' >"$work/examples/OTHER.md"
accepts 'an example that it links to' "$good
[other](examples/OTHER.md)"
rm "$work"/examples/{OTHER.md,basics/job.cpp}

mkdir -p "$work/examples/guide/reference"
printf '## %s\n' '1. Mutual exclusion' '2. Fairness' Limits >"$work/examples/guide/reference/promises.md"
first_promise="$good
1. **Mutual exclusion.** [In full](examples/guide/reference/promises.md)."
accepts 'the same promises' "$first_promise
2. **Fairness.** In order."
refuses 'a promise of another name' "$first_promise
2. **Order.** In order." 'has other promises'
refuses 'a promise that is missing' "$first_promise" 'has other promises'

[ "$failures" -eq 0 ] || exit 1
