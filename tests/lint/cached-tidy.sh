#!/usr/bin/env bash
# Usage: cached-tidy.sh CLANG-TIDY BUILD UNIT KIND OPTION... Runs clang-tidy, unless the unit has passed before with the
# same program, settings, flags and files. Passes are kept in the folder KUNCI_TIDY_CACHE, if that is set. Clones share
# them.
#
# kunci's headers count only for a unit of the KIND `library`. Each unit includes them, so otherwise each change to the
# library would have all tests checked again.
set -euo pipefail
build=$2 unit=$3 kind=$4
tidy=("$1" -p "$build" --quiet "${@:5}" "$unit")
# clang-tidy would go on with its default checks.
complaint=$("${tidy[@]}" --dump-config 2>&1 >/dev/null) || true
[ -z "$complaint" ] || { echo "$complaint" >&2; exit 1; }
[ -n "${KUNCI_TIDY_CACHE:-}" ] || exec "${tidy[@]}"
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# The unit's own text is among these, without the clone's path: a unity source names its files by absolute paths.
inputs=$(echo "$kind ${tidy[*]}" && "$1" --version && "${tidy[@]}" --dump-config &&
    grep -F "$unit" "$build/compile_commands.json" && cat "$unit")
pass=$KUNCI_TIDY_CACHE/$(sha256sum <<<"${inputs//"$PWD"/}" | cut -c 1-40)
if sha256sum --check --strict --status "$pass" 2>/dev/null; then
    echo 'it has passed before'
    exit 0
fi

mkdir -p "$KUNCI_TIDY_CACHE"
work=$(mktemp -d "$pass.XXXXXX")
trap 'rm -rf "$work"' EXIT
touch "$work/begun"
# clang-tidy drops a plain -MD.
"${tidy[@]}" "--extra-arg=-Wp,-MD,$work/rule"

# shellcheck disable=SC2162 # a backslash in a rule for make continues a line, or escapes a blank
read -a rule <"$work/rule"
files=("$1")
for file in "${rule[@]:2}"; do # after the object and the unit
    [[ $kind != library && $file == "$PWD"/include/* ]] || files+=("${file#"$PWD/"}")
done
sha256sum "${files[@]}" >"$work/sums"
edited_meanwhile=$(find "$unit" "${files[@]}" -newer "$work/begun")
[ -n "$edited_meanwhile" ] || mv "$work/sums" "$pass"
