# Shell functions that the scripts in tests/ and examples/ share. To be sourced by bash.
# shellcheck shell=bash

say() { printf '\n== %s\n' "$*"; }
die() {
    printf 'error: %s\n' "$*" >&2
    exit 1
}

# has_header NAME: whether the compiler finds it, from a package or installed by hand.
has_header() { printf '#include <%s>\n' "$1" | c++ -std=c++23 -E -x c++ - >/dev/null 2>&1; }
# has_boost: whether the compiler finds a Boost that is new enough for kunci/boost_redis.hpp.
has_boost() {
    printf '#include <boost/version.hpp>\nstatic_assert(BOOST_VERSION >= 109000);\n' |
        c++ -std=c++23 -fsyntax-only -x c++ - >/dev/null 2>&1
}
has_command() { command -v "$1" >/dev/null 2>&1; }

# Each prints the packages of Debian and Ubuntu that are missing for one purpose, one a line.
missing_build_tools() {
    has_command c++ || echo g++ # for the C library and the linker, even if use_build_tools needs a newer one
    has_command ninja || echo ninja-build
    has_command pkg-config || echo pkg-config
    has_header hiredis/hiredis.h || echo libhiredis-dev
}
missing_redis() {
    # Not the package redis-server: see prepare_redis_server.
    { has_command redis-cli && { has_command redis-server || has_command redis-check-rdb; }; } || echo redis-tools
}
missing_test_needs() {
    has_command ccache || echo ccache
    has_header openssl/ssl.h || echo libssl-dev
    has_header asio.hpp || echo libasio-dev
    has_header prometheus/exposer.h || echo prometheus-cpp-dev
    has_command curl || echo curl # scrapes the example with metrics
    has_header gtest/gtest.h || echo libgtest-dev
    has_header catch2/catch_all.hpp || has_header catch2/catch.hpp || echo catch2
    has_header lua5.4/lua.hpp || pkg-config --exists 'lua >= 5.4' 'lua < 5.5' 2>/dev/null || echo liblua5.4-dev
}
missing_grpc() { # of one example, and of the linters that check it
    has_header grpcpp/grpcpp.h || echo libgrpc++-dev
    has_header google/protobuf/message.h || echo libprotobuf-dev
    has_command grpc_cpp_plugin || echo protobuf-compiler-grpc
    has_command protoc || echo protobuf-compiler
}
missing_command_needs() { # of the program kunci, and of its tests
    has_header nlohmann/json.hpp || echo nlohmann-json3-dev
    has_command ps || echo procps
}
missing_check_tools() { # of the checks of scripts, pages and packages
    has_command sqlite3 || echo sqlite3 # runs the SQL of the guide
    has_command doxygen || echo doxygen
    has_command file || echo file # cpack needs it and the next one
    has_command dpkg-shlibdeps || echo dpkg-dev
    has_command shellcheck || echo shellcheck
    has_command luacheck || echo lua-check
    has_command mandoc || echo mandoc
    has_command git || echo git
    has_command ld.lld || echo lld # GNU ld and gold come with the compiler
    /usr/bin/python3 -c 'import flake8' 2>/dev/null || echo flake8
    /usr/bin/python3 -c 'import mypy' 2>/dev/null || echo mypy
    [ -d /usr/lib/python3/dist-packages/redis-stubs ] || echo python3-typeshed # the types of redis-py
}
missing_network_needs() {
    local PATH=$PATH:/usr/sbin:/sbin
    missing_redis_py
    has_command nft || echo nftables
    has_command ip || echo iproute2
    has_command openssl || echo openssl
}
missing_measuring_tools() { # of the benchmarks, which also run without
    has_command valgrind || echo valgrind
    has_command gnuplot || echo gnuplot-nox
}
missing_redis_py() { /usr/bin/python3 -c 'import redis' 2>/dev/null || echo python3-redis; }
missing_clang() {
    has_command clang++-22 || echo clang-22
    has_command ld.lld-22 || echo lld-22 # an older one cannot read its objects for link-time optimisation
    [ -d /usr/lib/llvm-22/lib/clang/22/lib/linux ] || echo libclang-rt-22-dev # the sanitizers
    has_command llvm-symbolizer-22 || echo llvm-22                            # puts names into their reports
}
missing_lint_tools() {
    has_command clang-tidy-22 || echo clang-tidy-22
    has_command clang-query-22 || echo clang-tools-22
    has_command clang-format-22 || echo clang-format-22
}

# install_packages NAME...: with apt-get, nothing if there are no names.
install_packages() {
    [ $# -gt 0 ] || return 0
    has_command apt-get || die "these are missing, and there is no apt-get to install them: $*"
    local as_root=()
    if [ "$(id -u)" -ne 0 ]; then
        has_command sudo || die "these are missing, and neither root nor sudo is there to install them: $*"
        as_root=(sudo)
    fi
    say "installing $*"
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get update -qq
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
        apt-get install -y -qq --no-install-recommends "$@" >/dev/null
}

# write_launcher FILE WORD...: makes FILE a program that runs the words, followed by its own arguments.
write_launcher() {
    mkdir -p "$(dirname "$1")"
    printf '#!/usr/bin/env bash\nexec %s"$@"\n' "$(printf '%q ' "${@:2}")" >"$1"
    chmod +x "$1"
}

# use_ccache ROOT: for the builds that follow, if there is ccache. Clones share their objects, whatever their ROOT.
use_ccache() {
    has_command ccache || return 0
    export CMAKE_CXX_COMPILER_LAUNCHER=ccache CCACHE_BASEDIR=$1 CCACHE_NOHASHDIR=1
    # Not ccache's depend mode: a unity source names its files by absolute paths, so only its preprocessed text can hit.
    export CCACHE_SLOPPINESS=include_file_mtime,include_file_ctime
}

# skipped_tests LOG: prints their names, by the log of ctest. Its summary counts them as passed.
skipped_tests() { sed -nE 's/\x1b\[[0-9;]*m//g; s/^\t *[0-9]+ - (.*) \((Skipped|Disabled)\).*/\1/p' "$1"; }

# count_tests LOG: prints how many tests failed and how many ran, by all summaries of ctest in the log.
count_tests() {
    sed -nE 's/\x1b\[[0-9;]*m//g; s/^[0-9]+% tests passed(, ([0-9]+) tests failed)? out of ([0-9]+)$/0\2 \3/p' "$1" |
        awk '{ failed += $1; ran += $2 } END { print failed + 0, ran + 0 }'
}

# prepare_redis_server FOLDER: sets KUNCI_TEST_REDIS_SERVER to a redis-server program. If it is set, it may also
# name a valkey-server.
#
# Where there is none, the package redis-server is not what we install: it would start a system service on
# port 6379 and leave it running. The package redis-tools has the very same program and no service:
# redis-check-rdb is redis-server, which goes by the name that it is called by.
prepare_redis_server() {
    if [ -z "${KUNCI_TEST_REDIS_SERVER:-}" ]; then
        if has_command redis-server; then
            KUNCI_TEST_REDIS_SERVER=$(command -v redis-server)
        else
            mkdir -p "$1"
            KUNCI_TEST_REDIS_SERVER=$1/redis-server
            ln -sfn "$(command -v redis-check-rdb)" "$KUNCI_TEST_REDIS_SERVER"
        fi
    fi
    "$KUNCI_TEST_REDIS_SERVER" --version | grep -qE '^(Redis|Valkey) server v=' ||
        die "$KUNCI_TEST_REDIS_SERVER is neither a redis-server nor a valkey-server"
    export KUNCI_TEST_REDIS_SERVER
}

# start_redis FOLDER: a private server on a free port of 127.0.0.1 that keeps its files in FOLDER. Sets
# redis_pid and redis_url; the caller ends it.
start_redis() {
    local port
    for _ in 1 2 3 4 5 6 7 8 9 10; do
        port=$((20000 + (RANDOM * 32768 + RANDOM) % 12000))
        "${KUNCI_TEST_REDIS_SERVER:-redis-server}" --port "$port" --bind 127.0.0.1 --unixsocket "$1/socket" \
            --dir "$1" --save '' --appendonly no --logfile "$1/log" </dev/null >/dev/null 2>&1 &
        redis_pid=$!
        # Asked on its own socket, so that nobody else's server is taken for ours; it opens that last.
        while kill -0 "$redis_pid" 2>/dev/null; do
            if [ "$(redis-cli -s "$1/socket" ping 2>/dev/null)" = PONG ]; then
                # shellcheck disable=SC2034 # for the caller
                redis_url=redis://127.0.0.1:$port/0
                return 0
            fi
            sleep 0.02
        done
        wait "$redis_pid" || true # the port was taken: try another
    done
    die "redis-server does not start: $(cat "$1/log" 2>/dev/null)"
}

# choose_sanitizer_launcher: sets the array `launcher` to the words that go before a program with a sanitizer.
# A sanitizer's shadow memory has no room where the kernel spreads addresses more than it expects.
choose_sanitizer_launcher() {
    launcher=(setarch "$(uname -m)" --addr-no-randomize)
    "${launcher[@]}" true 2>/dev/null || launcher=() # a container may forbid it
}

# The word that goes before a test program which ctest does not start.
# shellcheck disable=SC2034 # for the caller
repeat_after_stall=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/repeat-after-stall.sh

# stop_process PID: asks it to end and waits for that.
stop_process() {
    kill "$1" 2>/dev/null || return 0
    wait "$1" 2>/dev/null || true
}
