#!/usr/bin/env bash
# Usage: python_test.sh PROJECT. Lints every Python file of the project, and checks the types.
set -euo pipefail
cd "$1"
python=/usr/bin/python3 # the one that sees the packages of apt
cache=$(mktemp -d)
trap 'rm -rf "$cache"' EXIT

found=$(find .ci cmake examples tests -name '*.py' | sort)
mapfile -t files <<<"$found"
[ "${#files[@]}" -gt 10 ] || { echo "only ${#files[@]} files were found"; exit 1; }
"$python" -m flake8 --max-line-length 120 --max-complexity 10 "${files[@]}"

# Each suite by itself, because two have a redis_py.py. Conan's recipes have no types without Conan.
for suite in $(grep -v '/conanfile\.py$' <<<"$found" | cut -d / -f 1,2 | uniq); do
    "$python" -m mypy --strict --cache-dir "$cache" "$suite"
done
