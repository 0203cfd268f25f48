# Gets the servers of the matrix from Debian's and conda-forge's packages. To be sourced by bash, after cmake/dev-tools.sh.
# Each is unpacked into a folder of its own. Nothing is installed on the system, and root is not needed.
# shellcheck shell=bash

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

# download_from_debian PACKAGE SUITE FOLDER: puts the package and all that it needs into FOLDER/archives.
# apt gets lists of its own, so that those of the system stay as they are. The mirror is the one that the system uses.
download_from_debian() {
    local mirror apt
    has_command apt-get || { echo "there is no apt-get"; return 1; }
    # shellcheck disable=SC2016 # apt replaces it
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
    [ -n "$mirror" ] || { echo "apt knows no mirror of Debian; is this Debian, and has apt-get update run?"; return 1; }
    mkdir -p "$3/lists/partial" "$3/archives/partial"
    touch "$3/status"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $2 main" >"$3/sources.list"
    apt=(apt-get -qq -o Dir::Etc::sourcelist="$3/sources.list" -o Dir::Etc::sourceparts=/dev/null
        -o Dir::State="$3" -o Dir::State::status="$3/status" -o Dir::Cache="$3" -o Acquire::Languages=none
        -o Debug::NoLocking=true)
    "${apt[@]}" update && "${apt[@]}" install --yes --download-only --no-install-recommends "$1"
}

# from_debian NAME SUITE FOLDER: makes FOLDER/server, a script that starts the server with the libraries of its own suite.
from_debian() {
    local product=${1%-*} files=$3/files package loader triplet
    download_from_debian "$product-tools" "$2" "$3/apt" || return 1
    for package in "$3"/apt/archives/*.deb; do dpkg-deb --extract "$package" "$files" || return 1; done
    rm -rf "$3/apt"
    # PRODUCT-check-rdb is the server under another name: see prepare_redis_server.
    ln -s "$product-check-rdb" "$files/usr/bin/$product-server"
    loader=$(find "$files" -path '*-linux-*/ld-linux*.so.*' -print -quit)
    triplet=$(basename "$(dirname "$loader")")
    printf '#!/usr/bin/env bash\nexec %q --library-path %q %q "$@"\n' \
        "$loader" "$files/lib/$triplet:$files/usr/lib/$triplet" "$files/usr/bin/$product-server" >"$3/server"
    chmod +x "$3/server"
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

# get_files FOLDER FILE SOURCE:PACKAGE...: unpacks the first package that has FILE into FOLDER, unless that was
# done before. For headers and compilers. A source is conda-forge or a suite of Debian.
get_files() {
    local folder=$1 file=$2 each source package
    if [ -f "$folder/source" ] && [ -e "$folder/$file" ]; then return 0; fi
    for each in "${@:3}"; do
        source=${each%%:*} package=${each#*:}
        rm -rf "$folder"
        if [ "$source" = conda-forge ]; then
            has_command micromamba || { echo "micromamba is not installed"; continue; }
            micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge \
                "$package" || continue
        else
            download_from_debian "$package" "$source" "$folder/apt" || continue
            dpkg-deb --extract "$folder/apt/archives/$package"_*.deb "$folder" || continue
            rm -rf "$folder/apt"
            ln -s usr/include "$folder/include"
        fi
        if [ -e "$folder/$file" ]; then
            echo "$each" >"$folder/source"
            return 0
        fi
        echo "$each has no $file"
    done
    return 1
}

# get_boost FOLDER: puts the headers of Boost 1.90, the oldest that kunci/boost_redis.hpp accepts, into FOLDER/include.
get_boost() {
    get_files "$1" include/boost/redis/connection.hpp conda-forge:libboost-headers=1.90 \
        forky:libboost1.90-dev sid:libboost1.90-dev
}
