#!/usr/bin/env bash
# Usage: check-tidy-coverage.sh BUILD FILE... Fails for each of these files that clang-tidy does not check, or would not
# check again after a change. BUILD is configured with KUNCI_LINT; kunci-lint.cmake explains the kinds of unit.
set -euo pipefail
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
build=${1:?usage: check-tidy-coverage.sh BUILD FILE...}
shift

# The scanner prints a rule for make for each unit: an object, its source, and the headers.
scanner=$(dirname "$(readlink -f "$(command -v clang-tidy)")")/clang-scan-deps
"$scanner" --compilation-database="$build/compile_commands.json" |
    FILES=$(printf '%s\n' "$@") awk -v root="$root/" -v list="$build/tidied.txt" '
    function is_in(folder, path) { return index(path, root folder "/") == 1 }
    function checks(kind, path) {
        return kind == "library" || (kind == "program" && !is_in("include", path)) || (kind == "test" && is_in("tests", path))
    }
    BEGIN {
        while ((getline <list) > 0) { split($0, row, "\t"); kind_of[row[1]] = row[2] }
        split(ENVIRON["FILES"], files, "\n")
        for (i in files) unchecked[files[i]]
    }
    {
        gsub(/\\ /, "\001")
        for (i = 1; i <= NF; i++) {
            path = $i
            gsub("\001", " ", path)
            if (path ~ /:$/) unit = ""
            else if (unit == "" && path != "\\") unit = path
            if (checks(kind_of[unit], path)) delete unchecked[path]
        }
    }
    END {
        for (file in unchecked) { print "error: no unit of clang-tidy checks " file >"/dev/stderr"; failed = 1 }
        exit failed
    }'
