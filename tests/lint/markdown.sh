# Reads the text and the links of a page. To be sourced.
# shellcheck shell=bash

# prose PAGE: the page with its code blocks blanked, so that line numbers stay.
prose() { awk '/^ *```/ { inside = !inside } { print inside ? "" : $0 }' "$1"; }

# links PAGE: prints "line target" for each [text](target) and each [name]: target.
links() {
    # shellcheck disable=SC2016 # the backquotes are Markdown's
    prose "$1" | sed 's/`[^`]*`//g' | grep -noE '\]\([^)]+\)|^\[[^]]*\]: .+' |
        sed -E 's/:\]\((.*)\)$/ \1/; s/:\[[^]]*\]: / /'
}
