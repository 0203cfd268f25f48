# Gets the servers of the matrix from Debian's and conda-forge's packages. To be sourced by bash, after dev-tools.sh.
# Each is unpacked into a folder of its own. Nothing is installed on the system, and root is not needed.
# shellcheck shell=bash
# shellcheck source=../../support/scripts/downloads.sh
source "$(dirname "${BASH_SOURCE[0]}")/../../support/scripts/downloads.sh"

# A server is named PRODUCT-VERSION. Its sources are tried from left to right: conda-forge, or a suite of Debian.
# shellcheck disable=SC2034 # for the caller
all_servers=(redis-6.0 redis-7.0 redis-7.2 redis-8 valkey-8 valkey-9)
# kvrocks-2 is tested only if it is named: it takes 900 MB.
declare -A sources_of=(
    [redis-6.0]='bullseye'
    [redis-7.0]='bookworm conda-forge'
    [redis-7.2]='conda-forge'
    [redis-8]='conda-forge trixie'
    [valkey-8]='trixie'
    [valkey-9]='conda-forge sid'
    [kvrocks-2]='conda-forge'
)

# shellcheck disable=SC2034 # for the caller
all_proxies=(twemproxy haproxy)
# Each is the name of a package of Debian bookworm, and of its program.
declare -A package_of_proxy=([twemproxy]=nutcracker [haproxy]=haproxy)

# version_of PROGRAM: prints "7.0.15".
version_of() { "$1" --version 2>/dev/null | sed -nE 's/^.* v=([0-9.]+).*$/\1/p'; }

# is_server NAME PROGRAM: whether the program runs and has the version in the name. A suite may have moved on to another.
is_server() { [[ $(version_of "$2") == "${1#*-}".* ]]; }

# from_conda_forge NAME FOLDER: makes FOLDER/server.
from_conda_forge() {
    local package=${1%-*}-server
    [ "$package" != kvrocks-server ] || package=kvrocks
    has_command micromamba || { echo "micromamba is not installed"; return 1; }
    micromamba create --yes --quiet --prefix "$2/files" --override-channels --channel conda-forge \
        "$package=${1#*-}" || return 1
    if [ "$package" = kvrocks ]; then
        printf '#!/usr/bin/env bash\nexec %q %q "$@"\n' \
            "$(realpath "$(dirname "${BASH_SOURCE[0]}")/as-redis-server")" "$2/files/bin/kvrocks" >"$2/server"
        chmod +x "$2/server"
    else
        ln -s "files/bin/$package" "$2/server"
    fi
}

# unpack_from_debian PACKAGE PROGRAM SUITE FOLDER: makes FOLDER/server, a script that starts the program with the
# libraries of its own suite.
unpack_from_debian() {
    local files=$4/files package loader triplet
    download_from_debian "$1" "$3" "$4/apt" || return 1
    for package in "$4"/apt/archives/*.deb; do dpkg-deb --extract "$package" "$files" || return 1; done
    rm -rf "$4/apt"
    loader=$(find "$files" -path '*-linux-*/ld-linux*.so.*' -print -quit)
    triplet=$(basename "$(dirname "$loader")")
    printf '#!/usr/bin/env bash\nexec %q --library-path %q %q "$@"\n' \
        "$loader" "$files/lib/$triplet:$files/usr/lib/$triplet" "$files/$2" >"$4/server"
    chmod +x "$4/server"
}

# from_debian NAME SUITE FOLDER: makes FOLDER/server.
from_debian() {
    local product=${1%-*}
    unpack_from_debian "$product-tools" "usr/bin/$product-server" "$2" "$3" || return 1
    # PRODUCT-check-rdb is the server under another name: see prepare_redis_server.
    ln -s "$product-check-rdb" "$3/files/usr/bin/$product-server"
}

# version_of_proxy PROGRAM: prints "2.6.12". HAProxy answers -v, and twemproxy -V.
version_of_proxy() {
    { "$1" -v || "$1" -V; } 2>&1 | sed -nE 's/^(HAProxy version |This is nutcracker-)([0-9.]+).*$/\2/p' | head -n 1
}

# get_proxy NAME FOLDER: like get_server. An installed package would start a service, so it is only unpacked.
get_proxy() {
    local package=${package_of_proxy[$1]}
    if [ -f "$2/source" ]; then return 0; fi
    rm -rf "$2"
    mkdir -p "$2"
    unpack_from_debian "$package" "usr/sbin/$package" bookworm "$2" || return 1
    [ -n "$(version_of_proxy "$2/server")" ] || { echo "$package does not run here"; return 1; }
    echo 'Debian bookworm' >"$2/source"
}

# get_server NAME FOLDER: makes FOLDER/server unless it is there, and notes in FOLDER/source where it is from.
# Fails if no source has it, and prints why.
get_server() {
    local source
    if [ -f "$2/source" ] && is_server "$1" "$2/server"; then return 0; fi
    for source in ${sources_of[$1]}; do
        rm -rf "$2"
        mkdir -p "$2"
        if [ "$source" = conda-forge ]; then
            from_conda_forge "$1" "$2" || continue
        else
            from_debian "$1" "$source" "$2" || continue
            source="Debian $source"
        fi
        if is_server "$1" "$2/server"; then
            echo "$source" >"$2/source"
            return 0
        fi
        echo "the server of $source does not run here, or is not $1"
    done
    return 1
}
