#!/usr/bin/env bash
# Usage: cached-tidy.sh CLANG-TIDY BUILD UNIT OPTION... Runs clang-tidy, unless the unit has passed before with the same
# program, settings, flags and files. Passes are kept in the folder KUNCI_TIDY_CACHE, if that is set. Clones share them.
set -euo pipefail
tidy=("$1" -p "$2" --quiet "${@:4}" "$3")
# clang-tidy would go on with its default checks.
complaint=$("${tidy[@]}" --dump-config 2>&1 >/dev/null) || true
[ -z "$complaint" ] || { echo "$complaint" >&2; exit 1; }
[ -n "${KUNCI_TIDY_CACHE:-}" ] || exec "${tidy[@]}"
cd "$(dirname "${BASH_SOURCE[0]}")/.."

inputs=$(echo "${tidy[*]}" && "$1" --version && "${tidy[@]}" --dump-config && grep -F "$3" "$2/compile_commands.json")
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
read -a files <"$work/rule"
files=("${files[@]:1}")
sha256sum "${files[@]#"$PWD/"}" >"$work/sums"
edited_meanwhile=$(find "${files[@]}" -newer "$work/begun")
[ -n "$edited_meanwhile" ] || mv "$work/sums" "$pass"
