# What tests/run shows of the output of ninja and ctest. To be sourced by bash.
# shellcheck shell=bash

# show_progress: reads that output. Prints how far the work is, and each failure in full. Succeeds if it showed a failure.
show_progress() {
    local line inside='' status=1 next_line_at=$((SECONDS + 30))
    local result='^ *(([0-9]+)/([0-9]+))? +Test +#[0-9]+: ' quiet=' Passed +[0-9.]+ sec$|\*\*\*(Skipped|Not Run \(Disabled\))'
    local between_tests='^ +Start +[0-9]+: |^[0-9]+% tests passed, ' step='^\[([0-9]+)/([0-9]+)\] '
    while IFS= read -r line || [ -n "$line" ]; do
        if [[ $line =~ $result ]]; then
            [ -z "${BASH_REMATCH[1]}" ] || progress "ran ${BASH_REMATCH[2]} of ${BASH_REMATCH[3]} tests"
            if [[ $line =~ $quiet ]]; then inside=''; else inside='test'; fi
        elif [[ $line =~ $between_tests ]]; then
            inside=''
        elif [ "$inside" = test ]; then
            : # a test may print anything, also the lines of a build
        elif [[ $line =~ $step ]]; then
            inside=''
            progress "built ${BASH_REMATCH[1]} of ${BASH_REMATCH[2]} files"
        elif [[ $line == 'FAILED: '* || $line == 'error: '* || $line == 'Unable to find executable'* ]]; then
            inside=build
        fi
        if [ -n "$inside" ]; then
            erase_progress
            printf '%s\n' "$line"
            status=0
        fi
    done
    erase_progress
    return "$status"
}

# A terminal has one line that changes. A file gets a new one twice a minute.
progress() { # TEXT
    if [ -t 1 ]; then
        printf '\r%s\e[K' "$1"
    elif [ "$SECONDS" -ge "$next_line_at" ]; then
        echo "$1"
        next_line_at=$((SECONDS + 30))
    fi
}
erase_progress() { if [ -t 1 ]; then printf '\r\e[K'; fi; }

# describe_failures LOG: prints each test that failed by the log of ctest, with six lines of its output. Those are the
# first failed check or report of a sanitizer, or else the last lines.
describe_failures() {
    local text numbers
    text=$(sed -E 's/\x1b\[[0-9;]*m//g' "$1")
    # By the list at the end, because a test's own output may look like the line of a test.
    numbers=$(sed -nE '/^The following tests FAILED:/,$ s/^\t *([0-9]+) - .*/#\1:/p' <<<"$text" | paste -sd ' ')
    awk -v numbers="$numbers" '
        function end_test(i) {
            if (!is_failed) return
            if (!first) first = count > 6 ? count - 5 : 1
            for (i = first; i <= count && i < first + 6; ++i) print "    " substr(output[i], 1, 200)
            is_failed = count = first = 0
        }
        /^ *([0-9]+\/[0-9]+)? +Test +#[0-9]+: / {
            end_test()
            match($0, /#[0-9]+:/)
            is_failed = index(numbers, substr($0, RSTART, RLENGTH)) && !/ Passed +[0-9.]+ sec$/
            sub(/^[^:]*: /, "")
            gsub(/ \.\.+ *|  +/, " ")
            if (is_failed) print
            next
        }
        /^ +Start +[0-9]+: |^[0-9]+% tests passed, / { end_test() }
        is_failed && NF {
            if (/^Run [0-9]+ of at most [0-9]+, /) first = 0 # only the last run counts
            output[++count] = $0
            if (!first && /: Failure$|: FAILED:$|(ERROR|WARNING): [A-Za-z]+Sanitizer/) first = count
        }
        END { end_test() }' <<<"$text"
}
