#!/usr/bin/env bash
# command_docs_test.sh KUNCI FOLDER: whether the man page and the completion in FOLDER tell the options that the program KUNCI has.
set -euo pipefail
kunci=$1
folder=$2
failures=0
fail() {
    echo "FAILED: $*"
    failures=$((failures + 1))
}

mandoc -T lint -W warning "$folder/kunci.1" || fail 'the man page is not well-formed'
page=$(mandoc -T ascii "$folder/kunci.1" | sed 's/.\x08//g') # bold letters are struck twice

# options_of SUBCOMMAND
options_of() { "$kunci" "$1" --help | grep -oE '^  [^ ]*--[a-z-]+' | grep -oE -- '--[a-z-]+' | sort; }
complete_with() { # WORD...
    bash -c 'source "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _kunci; printf "%s\n" "${COMPREPLY[@]}"' \
        "$folder/kunci.bash" "$kunci" "$@" | sort -u
}

subcommands=$'break\ndoctor\nrelease\nrun\nstatus'
[ "$(complete_with '')" = "$subcommands" ] || fail "completes the subcommands to: $(complete_with '')"
known=
for subcommand in $subcommands; do
    options=$(options_of "$subcommand")
    [ -n "$options" ] || fail "$subcommand --help tells no options"
    [ "$(complete_with "$subcommand" key --)" = "$options" ] || fail "the options of $subcommand are not completed"
    known+=$options$'\n'
done
[ "$(complete_with run key --ttl 3s -- mkdi)" = mkdir ] || fail 'completes no command'
[ "$(complete_with --red)" = --redis ] || fail 'completes no option before the subcommand'
[ "$(complete_with --redis URL st)" = status ] || fail 'completes no subcommand behind an option'
[ "$(complete_with --redis URL status --wa)" = --watch ] || fail 'does not find the subcommand behind an option'

# The man page tells each option, and no other.
told=$(grep -oE -- '--[a-z][a-z-]+' <<<"$page" | sort -u)
difference=$(diff <(sort -u <<<"$known" | grep .) <(printf '%s\n' "$told")) || fail "options of --help (<) and of the man page (>):
$difference"

[ "$failures" -eq 0 ] || exit 1
