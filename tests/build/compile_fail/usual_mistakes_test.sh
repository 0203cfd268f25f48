#!/usr/bin/env bash
# usual_mistakes_test.sh INCLUDE COMPILER FLAG...: each mistake of usual_mistakes.cpp gives one error, which says what
# to write.
set -euo pipefail
source=$(dirname "${BASH_SOURCE[0]}")/usual_mistakes.cpp
include=$1/kunci
compile=("${@:2}" -DASIO_HAS_CO_AWAIT=1 -DASIO_HAS_STD_COROUTINE=1 -fsyntax-only "$source")
export LC_ALL=C

fail() {
    printf 'FAILED: %s\n' "$*"
    exit 1
}

"${compile[@]}" || fail 'the right forms do not compile'
mapfile -t mistakes < <(sed -nE 's,^#(el)?if MISTAKE == ([0-9]+) +// ,\2 ,p' "$source")
[ ${#mistakes[@]} -eq "$(grep -c 'if MISTAKE ==' "$source")" ] || fail 'a mistake has no words'
for each in "${mistakes[@]}"; do
    if said=$("${compile[@]}" "-DMISTAKE=${each%% *}" 2>&1); then fail "$each: it compiles"; fi
    errors=$(grep ': error: ' <<<"$said" | sort -t: -u -k1,3) # clang reports a member template twice
    [[ $errors == *"${each#* }"* && $errors != *$'\n'* ]] || fail "$each: the compiler says: $said"
done

said=$("${@:2}" -fsyntax-only -x c++ - 2>&1 <<<'#include <kunci/callback.hpp>
kunci::CallbackLockClient locks{"redis://a"};') && fail 'a URL without hiredis.hpp compiles'
[[ $(grep -m 1 ': error: ' <<<"$said") == *'#include <kunci/hiredis.hpp>'* ]] || fail "without hiredis.hpp: $said"

# An option that AnyOptions lacks could not be given to `DistributedLock locks{url, {...}}`.
known=$(sed -n '/^struct AnyOptions/,/^};/p' "$include/impl/any_options.hpp" | grep -oE '\w+\{\}' | tr -d '{}')
options=$(sed -nE '/^struct (Client|Hiredis|Lock)Options/,/^};/s/^    [^/ ].* (\w+) = .*/\1/p' \
    "$include"/{client_options,hiredis_options,lock_options}.hpp | awk '!seen[$0]++') # two structs have a label
diff <(echo "$known") <(echo "$options") || fail 'AnyOptions must have all options, in their order'
