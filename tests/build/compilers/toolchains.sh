# Gets the compilers and libraries that the file `builds` names, into `folder`. To be sourced by tests/build/compilers/run.
# shellcheck shell=bash disable=SC2034,SC2154 # the variables are those of that script

# choose_compiler NAME-VERSION: sets the arrays cxx and link_flags. Each compiler brings the newest libstdc++.
choose_compiler() {
    local prefix=$folder/$1 version=${1#*-} package program
    case $1 in
    g++-*) package=gxx program=bin/$(uname -m)-conda-linux-gnu-g++ ;;
    clang++-*) package=clangxx program=bin/clang++ ;;
    *) die "there is no compiler '$1'" ;;
    esac
    [ "$version" = newest ] || package+="=$version"
    get_files "$prefix" "$program" "conda-forge:$package" || return 1
    # It has a C library of its own. Only hiredis and OpenSSL are taken from the system.
    cxx=("$prefix/$program" -idirafter /usr/include -idirafter "/usr/include/$(c++ -print-multiarch)")
    link_flags=("-Wl,-rpath,$prefix/lib,--allow-shlib-undefined")
    if has_command ccache; then cxx=(ccache "${cxx[@]}"); fi
}

compiler_version() { echo "${compiler%-*} $("${cxx[@]}" -dumpfullversion -dumpversion)"; }

get_library() { # NAME
    case $1 in
    asio-1.22) get_files "$folder/$1" include/asio.hpp bookworm:libasio-dev conda-forge:asio=1.22 ;;
    asio-1.30) get_files "$folder/$1" include/asio.hpp trixie:libasio-dev ;;
    asio-newest) get_files "$folder/$1" include/asio.hpp conda-forge:asio sid:libasio-dev ;;
    boost-1.81) get_files "$folder/$1" include/boost/asio.hpp bookworm:libboost1.81-dev ;;
    boost-newest) get_files "$folder/$1" include/boost/redis.hpp conda-forge:libboost-headers ;;
    *) die "there is no library '$1'" ;; # the compiler would take the system's
    esac
}

library_version() { # NAME
    local number
    number=$(sed -nE 's/^#define (ASIO|BOOST)_VERSION ([0-9]+).*/\2/p' "$folder/$1/include/${1%-*}/version.hpp")
    echo "${1%-*} $((number / 100000)).$((number / 100 % 1000)).$((number % 100))"
}
