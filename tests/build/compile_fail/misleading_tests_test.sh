#!/usr/bin/env bash
# misleading_tests_test.sh COMPILER FLAG...: each marked line of misleading_tests.cpp gets an error that says what to
# write, and no other line gets one.
set -euo pipefail
source=$(dirname "${BASH_SOURCE[0]}")/misleading_tests.cpp
compile=("$@" -DASIO_HAS_CO_AWAIT=1 -DASIO_HAS_STD_COROUTINE=1 -fsyntax-only "$source")
[[ $("$1" --version) != *clang* ]] || compile+=(-ferror-limit=0)
export LC_ALL=C

fail() {
    printf 'FAILED: %s\n' "$*"
    exit 1
}

"${compile[@]}" -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Werror || fail 'the right forms do not compile'
errors=$("${compile[@]}" -DREFUSED 2>&1 | grep ': error: ' || true)
while IFS=: read -r number line; do
    said=$(grep -F "$source:$number:" <<<"$errors") || fail "it compiles: $line"
    [[ $said == *"kunci: "*"${line#*// refused: }"* ]] || fail "$line: the compiler says: $said"
    errors=$(grep -vF "$source:$number:" <<<"$errors" || true)
done < <(grep -n '// refused: ' "$source")
[ -z "$errors" ] || fail "further errors: $errors"
