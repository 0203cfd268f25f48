#!/usr/bin/env bash
# check-pages.sh FOLDER: checks every page of the project in FOLDER. Prints each offence as file:line.
#
# - The first code of the top README comes early. No line is wide, unless it is a row of a table.
# - No page is much longer than it used to be. These limits are alarms: split a page that has two topics, and otherwise
#   raise the limit. Never cut words that a reader needs.
# - The guide links to each example.
# - Every page can be reached from the top README. Every link leads to a file, and to a heading if it names one.
# - The line before a code block says how the code is tested:
#       <!-- examples/hello.cpp [hello] -->      C++: it equals the lines between `// [hello]` and `// [/hello]`
#       <!-- tests/build/pages/hello.sh -->      this script takes it from the page and runs it, or compiles it
#       <!-- not in the tests: REASON -->        for commands that need tools which the tests do not install
#   A block that only calls the project's own scripts needs no such line.
# - The top README and the reference have the same promises, under the same names.
set -euo pipefail
export LC_ALL=C.UTF-8 # widths count characters
source "$(dirname "${BASH_SOURCE[0]}")/markdown.sh"
cd "$1"

most_lines=200
first_code_within=20
most_lines_of_others=300
most_columns=120
promises=examples/guide/reference/promises.md

offences=0
offend() {
    printf '%s\n' "$*"
    offences=$((offences + 1))
}

check_top_page() {
    local lines first_code
    lines=$(wc -l <README.md)
    [ "$lines" -le "$most_lines" ] || offend "README.md:$lines: longer than $most_lines lines; move a topic to a page, or raise the limit"
    first_code=$(grep -n -m 1 '^```' README.md | cut -d: -f1 || true)
    [ -n "$first_code" ] || offend "README.md:1: has no code"
    [ "${first_code:-0}" -le "$first_code_within" ] ||
        offend "README.md:$first_code: the first code must come within $first_code_within lines"
}

check_size() { # PAGE
    local line
    line=$(wc -l <"$1")
    [ "$line" -le "$most_lines_of_others" ] || offend "$1:$line: longer than $most_lines_of_others lines; give each topic a page, or raise the limit"
    while IFS=: read -r line _; do
        offend "$1:$line: wider than $most_columns characters"
    done < <(grep -nE "^[^|].{$most_columns}" "$1")
}

# ---- code ----

# region FILE NAME: the marked lines, without the indentation that they share.
region() {
    awk -v name="$2" '
        { text = $0; gsub(/^ +| +$/, "", text) }
        text == "// [/" name "]" { inside = 0 }
        inside { line[++count] = $0 }
        inside && /[^ ]/ { match($0, /^ */); if (least == "" || RLENGTH < least) least = RLENGTH }
        text == "// [" name "]" { inside = 1 }
        END { for (i = 1; i <= count; i++) print substr(line[i], least + 1) }' "$1"
}

# blocks PAGE: prints "first-line last-line language line-before" for each code block.
blocks() {
    awk '
        /^ *```/ && first { print first + 1, NR - 1, language, before; first = 0; before = ""; next }
        /^ *```/ { first = NR; language = $0; sub(/^ *```/, "", language); if (language == "") language = "-"; next }
        !first && /[^ ]/ { before = $0 }' "$1"
}

check_cpp() { # WHERE CODE MARKER
    local file name difference
    if [[ ! $3 =~ ^'<!-- '([^ ]+)' ['([^]]+)'] -->'$ ]]; then
        offend "$1: C++ needs its source in the line before: <!-- examples/file.cpp [region] -->"
        return
    fi
    file=${BASH_REMATCH[1]} name=${BASH_REMATCH[2]}
    if [[ $file != examples/* || ! -f $file ]]; then
        offend "$1: there is no example $file"
    elif [ -z "$(region "$file" "$name")" ]; then
        offend "$1: $file has no region [$name]"
    elif ! difference=$(diff -u --label "$file" --label "$1" <(region "$file" "$name") - <<<"$2"); then
        offend "$1: differs from $file [$name]:"$'\n'"$difference"
    fi
}

calls_only_our_scripts() { # CODE
    local program
    while read -r program _; do
        [[ $program == [a-z.]*/* && -x $program ]] || return 1
    done <<<"$1"
}

check_other_code() { # WHERE CODE MARKER
    if [[ $3 =~ ^'<!-- '(tests/build/pages/[^ ]+)' -->'$ ]]; then
        [ -f "${BASH_REMATCH[1]}" ] || offend "$1: there is no test ${BASH_REMATCH[1]}"
    elif [[ $3 != '<!-- not in the tests: '?*' -->' ]] && ! calls_only_our_scripts "$2"; then
        offend "$1: code needs its test in the line before: <!-- tests/build/pages/script.sh -->"
    fi
}

check_code() { # PAGE
    local first last language marker code
    [ $(($(grep -c '^ *```' "$1") % 2)) -eq 0 ] || offend "$1:$(wc -l <"$1"): a code block is not closed"
    while read -r first last language marker; do
        code=$(sed -n "$first,${last}p" "$1")
        if [[ $language =~ ^(cpp|c\+\+)$ && $marker != '<!-- tests/build/pages/synopsis.py -->' ]]; then
            check_cpp "$1:$first" "$code" "$marker"
        else
            check_other_code "$1:$first" "$code" "$marker"
        fi
    done < <(blocks "$1")
}

# ---- links ----

# anchors PAGE: its headings, as GitHub names them in a link.
anchors() { prose "$1" | sed -nE 's/^#+ //p' | tr '[:upper:] ' '[:lower:]-' | tr -cd '[:alnum:]_\n-'; }

# follow_links PAGE: checks its links, then those of each page that it leads to.
declare -A reached
follow_links() {
    local line target path
    [ -z "${reached[$1]:-}" ] || return 0
    reached[$1]=yes
    while read -r line target; do
        [[ $target != *://* ]] || continue
        path=$1
        [[ $target == '#'* ]] || path=$(realpath -m --relative-to=. "$(dirname "$1")/${target%%#*}")
        if [ ! -e "$path" ]; then
            offend "$1:$line: there is no $path"
        elif [[ $path == examples/*.cpp && $1 == examples/* ]]; then
            reached[$path]=yes
        elif [[ $path == *.md ]]; then
            [[ $target != *'#'* ]] || grep -qxF -- "${target#*#}" <<<"$(anchors "$path")" ||
                offend "$1:$line: $path has no heading #${target#*#}"
            follow_links "$path"
        fi
    done < <(links "$1")
}

# ---- the promises ----

check_promises() { # PAGE
    local numbered='[0-9]+\. [^.*]+'
    [ "$(sed -nE 's/^([0-9]+\. )\*\*/\1/p' README.md | grep -oE "^$numbered")" = \
        "$(sed -n 's/^## //p' "$1" | grep -E "^$numbered\$")" ] || offend "$1:1: has other promises than README.md"
}

if [ ! -f README.md ]; then
    echo "README.md: there is none in $1"
    exit 1
fi
check_top_page
follow_links README.md
pages=$(find .github README.md cmake examples include tests -name '*.md' | sort)
while read -r page; do
    [ -n "${reached[$page]:-}" ] || offend "$page:1: no link leads here from README.md"
    check_size "$page"
    check_code "$page"
done <<<"$pages"
while read -r example; do
    [ -n "${reached[$example]:-}" ] || offend "examples/guide/README.md:1: the guide has no link to $example"
done < <(find examples -mindepth 2 -name '*.cpp' ! -path 'examples/kunci/*' | sort)
[ ! -f "$promises" ] || check_promises "$promises"

[ "$offences" -eq 0 ] || exit 1
