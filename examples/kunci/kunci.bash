# Completion of kunci for bash. The subcommands and options come from `kunci __complete [SUBCOMMAND]`.
# shellcheck shell=bash

_kunci() {
    local current=${COMP_WORDS[COMP_CWORD]} subcommands subcommand='' at words
    COMPREPLY=()
    subcommands=$("${COMP_WORDS[0]}" __complete 2>/dev/null)
    for ((at = 1; at < COMP_CWORD; at++)); do
        if [ -z "$subcommand" ]; then # options can come before it
            if grep -qxF -- "${COMP_WORDS[at]}" <<<"$subcommands"; then subcommand=${COMP_WORDS[at]}; fi
        elif [ "$subcommand" = run ] && [ "${COMP_WORDS[at]}" = -- ]; then # the rest is another command
            if declare -F _command_offset >/dev/null; then
                _command_offset $((at + 1))
            else
                mapfile -t COMPREPLY < <(compgen -c -- "$current")
            fi
            return
        fi
    done
    if [[ $current == -* ]]; then
        # Without a subcommand, those of doctor: the options of the servers.
        words=$("${COMP_WORDS[0]}" __complete "${subcommand:-doctor}" 2>/dev/null)
    elif [ -z "$subcommand" ]; then
        words=$subcommands
    fi
    mapfile -t COMPREPLY < <(compgen -W "${words-}" -- "$current")
} && complete -F _kunci kunci
