# How each part of `list` is built and tested. To be sourced by tests/run, which runs each part in a subshell.
# shellcheck shell=bash
# shellcheck disable=SC2154 # tests/run sets root, work, log, part, gxx, strict, brief and long

# How many tests run at once: of those that compile or compute, and of those that mostly wait for clocks and servers.
computing=$(nproc) waiting=$(($(nproc) * 3))

# by_labels PART FOLDER JOBS 'LABEL...' TARGET...: a part that builds targets in build/FOLDER, and runs the tests that have
# these labels.
declare -A folder_of jobs_of labels_of targets_of
by_labels() { folder_of[$1]=$2 jobs_of[$1]=$3 labels_of[$1]=$4 targets_of[$1]=${*:5}; }

# A part may narrow its labels down by a regular expression for the names of the tests.
declare -A only_names except_names

# What depends on the user's kernel, libraries and redis-server. `variants` has the tests that repeat others: over TLS,
# on further forms of client and lock, and for each trouble on five servers.
for each in here variants; do
    by_labels $each gcc "$waiting" 'conformance integration promises faults' \
        kunci_{conformance,integration,promises,faults}_tests
done
only_names[variants]='^[a-z]+-over-tls\.|^faults\.With/RedlockOnFive\.'
only_names[variants]+='|^promises\..*/(own_refresher|(asio|callback)_redlock|[a-z_]+_(reader|semaphore))[^.]*$'
except_names[here]=${only_names[variants]}
by_labels command gcc "$waiting" command kunci_command_tests
by_labels internals gcc "$waiting" 'unit async memory matrix' kunci_{unit,async,memory,matrix}_tests
by_labels campaign gcc "$waiting" campaign kunci_campaign
# With the program of the next part, because each of the two keeps only one core busy.
by_labels simulation gcc "$computing" search kunci_simulate kunci_mutants
by_labels mutants gcc "$computing" mutants kunci_mutants
by_labels released gcc "$waiting" released kunci_released
by_labels comparison gcc "$computing" comparison kunci_comparison
by_labels pages gcc "$computing" 'pages sources' kunci_command kunci_print_scripts kunci_stalling_tests
by_labels stories gcc "$waiting" 'simulation own_refresher fencing_search' \
    kunci_{simulation,own_refresher}_tests kunci_fencing_search
by_labels headers gcc "$computing" 'static compile_fail systems' \
    kunci_{headers_alone,static_tests,odr,core_alone,plugin_host,nesting_host,destructors,portable_tests,ignored_advice}
by_labels packages gcc "$computing" consumer kunci_command kunci_prebuilt
by_labels examples gcc "$waiting" 'example usage' examples/all kunci_usage
by_labels benchmarks gcc "$computing" benchmark kunci_benchmarks
by_labels calibration gcc 1 calibration kunci_calibration # each test uses all cores
by_labels boost gcc "$waiting" boost kunci_with_boost
by_labels newest_cli11 gcc "$waiting" 'command sources' kunci_command_tests
only_names[newest_cli11]='^command\.(CommandLine|TypedWords|BreakMany|MapAddress)\.|command_docs'
by_labels peers gcc "$waiting" peers kunci_peers_tests
by_labels network_core gcc "$waiting" network_core kunci_network_worker
by_labels network_more gcc "$waiting" network_more kunci_network_worker
by_labels matrix gcc "$waiting" '' kunci_{conformance,matrix,proxies}_tests

by_labels asan_protocol asan "$waiting" 'unit conformance systems' kunci_{unit,conformance,portable}_tests
by_labels asan_clients asan "$waiting" 'integration async matrix' kunci_{integration,async,matrix}_tests
by_labels asan_promises asan "$waiting" promises kunci_promises_tests
by_labels asan_faults asan "$waiting" 'faults campaign' kunci_faults_tests kunci_campaign
by_labels asan_simulation asan "$computing" 'simulation search fencing_search' \
    kunci_{simulation_tests,simulate,fencing_search}
by_labels fuzz asan "$computing" fuzz kunci_fuzzers
# For CI: the classes with threads, the callback client, and the promises of both clients that have threads of their own.
by_labels tsan_core tsan "$waiting" 'unit async promises' kunci_{unit,async,promises}_tests
only_names[tsan_core]='^unit\.|^async\.[A-Za-z]*Callback|^promises\..*Quorum.*/blocking_redlock$'
only_names[tsan_core]+='|^promises\..*/(blocking|callback)(_black_hole|_the_link_is_cut)?$' # with one trouble of each test
by_labels tsan_threads tsan "$waiting" 'unit faults campaign systems' kunci_{unit,faults,portable}_tests kunci_campaign
by_labels tsan_clients tsan "$waiting" 'conformance integration async matrix' \
    kunci_{conformance,integration,async,matrix}_tests
by_labels tsan_promises tsan "$waiting" promises kunci_promises_tests
# What users compile. The sanitizers' parts build and run the other tests with clang++, with all warnings.
by_labels clang clang "$computing" 'usage compile_fail' kunci_usage kunci_static_tests kunci_simulate
# The suites of CI that run the library or the command.
by_labels coverage coverage "$waiting" \
    'conformance integration promises faults command unit async memory matrix campaign search released network_core' \
    kunci_{conformance,integration,promises,faults,command,unit,async,memory,matrix}_tests \
    kunci_{campaign,simulate,released,network_worker}

# ---- the build folders ----

further_options=()
configure() { # FOLDER: by its file in tests/support/configs
    local options=(-C "$root/tests/support/configs/$1.cmake" -G Ninja "-DKUNCI_BRIEF_TESTS=$brief"
        "-DCMAKE_COMPILE_WARNING_AS_ERROR=$strict" "${further_options[@]}")
    [ "$1" != gcc ] || options+=("-DCMAKE_CXX_COMPILER=$gxx")
    [ "$(cat "$work/options-$1" 2>/dev/null)" != "${options[*]}" ] || return 0
    # Afresh: CMake forgets the other options when the compiler of a folder changes.
    rm -f "$root/build/$1/CMakeCache.txt" "$work/options-$1"
    cmake -S "$root" -B "$root/build/$1" "${options[@]}" >"$root/build/$1.log" 2>&1 ||
        die "cannot configure build/$1: $(cat "$root/build/$1.log")"
    echo "${options[*]}" >"$work/options-$1"
}

find_boost() {
    if has_boost; then return; fi
    get_boost "$root/build/boost" ||
        die 'this part needs Boost 1.90 or newer. Install it, or install micromamba to download it.'
    further_options+=(-DKUNCI_BOOST_INCLUDE_DIR="$root/build/boost/include")
}

find_actionlint() {
    if has_command actionlint; then return; fi
    get_files "$root/build/actionlint" bin/actionlint conda-forge:actionlint ||
        die 'this part needs actionlint. Install it, or install micromamba to download it.'
    further_options+=(-DKUNCI_ACTIONLINT="$root/build/actionlint/bin/actionlint")
}

# A program or a label that is in no part would look tested.
check_that_parts_cover() { # FOLDER
    local each labels='' targets='' left
    for each in "${!folder_of[@]}"; do
        [ "${folder_of[$each]}" != "$1" ] || labels+=" ${labels_of[$each]}" targets+=" ${targets_of[$each]}"
    done
    left=$(comm -23 <(known_labels "$1" | sort) <(tr ' ' '\n' <<<"$labels" | sort))
    [ -z "$left" ] || die "no part runs the tests of build/$1 with these labels: $left"
    # Some targets exist only with an option.
    targets=$(ninja -C "$root/build/$1" -t targets all | cut -d : -f 1 | grep -xFf <(tr ' ' '\n' <<<"$targets"))
    left=$(comm -23 <(objects_of "$1" <<<all) <(objects_of "$1" <<<"$targets"))
    [ -z "$left" ] || die "no part builds these files of build/$1: $left"
}
known_labels() { ctest --test-dir "$root/build/$1" --print-labels | sed -n 's/^  //p'; } # FOLDER
objects_of() { xargs ninja -C "$root/build/$1" -t commands | grep -oP '(?<= -o )\S+\.o(?= )' | sort; } # FOLDER <TARGETS

# ---- building ----

build_by_labels() { # PART
    local folder=${folder_of[$1]} targets
    read -ra targets <<<"${targets_of[$1]}"
    configure "$folder"
    cmake --build "$root/build/$folder" --target "${targets[@]}"
    [[ $strict = OFF || $folder =~ ^(clang|coverage)$ ]] || check_that_parts_cover "$folder"
}

build_part() {
    case $part in
    lint | tidy_*)
        find_boost
        find_actionlint
        configure lint
        ;;
    compilers | oldest | systems_*) ;; # their scripts build
    boost)                             # in build/gcc, so that the engine is built only once
        find_boost
        build_by_labels boost
        ;;
    newest_cli11) # it is downloaded each time, so that it stays the newest
        rm -rf "$root/build/cli11"
        get_files "$root/build/cli11" include/CLI/CLI.hpp conda-forge:cli11 || die 'this part needs micromamba.'
        further_options=(-DCLI11_ROOT="$root/build/cli11")
        build_by_labels newest_cli11
        ;;
    examples)
        further_options=(-DKUNCI_GRPC_EXAMPLE=ON)
        build_by_labels examples
        ;;
    peers) # not ioredis 6, which needs a newer Node.js than Debian 12 has
        get_npm_packages "$root/build/peers" ioredis@5.11.1 redlock@4.2.0 || die "cannot get npm's redlock"
        further_options=(-DKUNCI_NODE_MODULES="$root/build/peers/node_modules")
        build_by_labels peers
        ;;
    clang)
        build_by_labels simulation
        build_by_labels clang
        ;;
    coverage)
        brief=ON build_by_labels coverage # as in CI
        ;;
    *) build_by_labels "$part" ;;
    esac
}

# ---- testing ----

# ctest_in FOLDER CTEST-OPTION...: runs tests, and counts them.
ctest_in() {
    local report=$work/ctest.log status=0
    : >"$report" # a ctest that is killed writes none
    ctest --test-dir "$root/build/$1" --output-on-failure --no-tests=error \
        --output-log "$report" "${@:2}" 3>&- || status=1
    echo "$(count_tests "$report") $(skipped_tests "$report" | tee -a "$work/skipped" | wc -l)" >>"$work/counts"
    describe_failures "$report" >>"$work/failures"
    return "$status"
}

test_by_labels() {
    local folder=${folder_of[$part]} labels=${labels_of[$part]} label known
    known=$(known_labels "$folder")
    for label in $labels; do
        grep -qx "$label" <<<"$known" || die "no test of build/$folder has the label $label"
    done
    ctest_of_part -j "${jobs_of[$part]}" -L "^(${labels// /|})\$"
}
ctest_of_part() { ctest_in "${folder_of[$part]}" -R "${only_names[$part]:-.}" -E "${except_names[$part]:-^$}" "$@"; }

measure_coverage() {
    local status=0
    rm -rf "$root/build/coverage/profiles"
    test_by_labels || status=1
    aloud bash "$root/tests/support/scripts/report-coverage.sh" "$root/build/coverage"
    return "$status"
}

# aloud COMMAND...: for one whose whole output is of interest. Descriptor 3 is the output of tests/run.
aloud() { "$@" 2>&1 3>&- | tee -a "$log" >&3; }

# run_script NAME FOLDER ARGUMENT...: runs tests/NAME/run, and adds the counts that it leaves in FOLDER or else in build/NAME.
run_script() {
    local counts=${2:-$root/build/$1}/counts status=0
    rm -f "$counts"
    aloud "$root"/tests/*/"$1/run" "${@:3}" || status=1
    if [ -f "$counts" ]; then cat "$counts" >>"$work/counts"; fi
    return "$status"
}

# A seed means the same world everywhere: otherwise nobody could replay what another machine has found.
compare_worlds() {
    local servers one other
    for servers in 1 3; do
        one=$("$root/build/gcc/tests/kunci_simulate" --servers "$servers" --schedules 300 --digest)
        other=$("$root/build/clang/tests/kunci_simulate" --servers "$servers" --schedules 300 --digest)
        [ "$one" = "$other" ] || die "the same seeds are other worlds with clang++ than with g++: $one, $other"
    done
}

test_part() {
    case $part in
    lint) # the next three, but clang-tidy skips what has passed before
        KUNCI_TIDY_CACHE=$(ccache --get-config cache_dir)-kunci-tidy ctest_in lint -j "$computing" -L '^lint$'
        ;;
    tidy_examples) ctest_in lint -j "$computing" -R '^lint.clang_tidy.examples/' -E /kunci/ ;;
    tidy_command) ctest_in lint -j "$computing" -R '^lint.clang_tidy.examples/kunci/' ;;
    tidy_tests) ctest_in lint -j "$computing" -L '^lint$' -E '^lint.clang_tidy.examples/' ;;
    matrix) KUNCI_MATRIX_BUILD=$root/build/gcc run_script matrix "${KUNCI_MATRIX_FOLDER:-}" ;;
    compilers) run_script compilers "${KUNCI_COMPILERS_FOLDER:-}" ;;
    coverage) measure_coverage ;;
    oldest) run_script oldest '' ;;
    systems_*) run_script systems "${KUNCI_SYSTEMS_FOLDER:-}" "${part#systems_}" ;;
    *) test_by_labels ;;
    esac
    if [ "$part" = clang ]; then compare_worlds; fi
    if [ "$long" = ON ]; then test_for_long; fi
}

# ---- what --long adds, because what is rare shows itself in the long run ----

test_for_long() {
    local label servers programs=$root/build/gcc/tests
    for label in ${labels_of[$part]:-}; do
        case $label in
        unit | conformance | integration | async | boost) repeat_label "$label" 20 ;;
        faults | promises) repeat_label "$label" 3 ;;
        esac
    done
    case $part in
    command) KUNCI_TEST_FIRINGS=200 ctest_in gcc -R 'Cron.*firing' ;;
    campaign) # an hour; the seed is new each time, and printed with what it found
        for servers in 1 5; do
            aloud "$repeat_after_stall" "$programs/kunci_campaign" --servers "$servers" --seconds 140 --seed "$(date +%s)"
        done
        ;;
    simulation) # half an hour of worlds that nobody has seen
        for servers in 1 3 5; do
            aloud "$programs/kunci_simulate" --servers "$servers" --seconds 500 --seed "$(date +%s)000000"
            aloud "$programs/kunci_simulate" --guards --servers "$servers" --seconds 100 --seed "$(date +%s)000000"
        done
        ;;
    stories) aloud "$programs/kunci_fencing_search" --tries 211 ;; # one more client: some 18 million states
    fuzz) aloud "$root/tests/stress/fuzz/run" 1800 ;;
    esac
}
repeat_label() { ctest_of_part -j "$computing" -L "^$1\$" --repeat "until-fail:$2"; } # LABEL TIMES
