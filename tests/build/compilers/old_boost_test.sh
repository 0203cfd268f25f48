#!/usr/bin/env bash
# old_boost_test.sh COMPILER INCLUDE: with an old Boost, boost_redis.hpp gives one error, which names the version.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
mkdir "$folder/boost"
echo '#define BOOST_VERSION 108900' >"$folder/boost/version.hpp"

said=$(LC_ALL=C "$1" -std=c++23 -I"$2" -I"$folder" -fsyntax-only -x c++ - <<<'#include <kunci/boost_redis.hpp>' 2>&1) || true
errors=$(grep -E ': (fatal error|error|warning): ' <<<"$said" || true)
if [[ $errors != *'Boost 1.90'* || $errors == *$'\n'* ]]; then
    printf 'FAILED: the compiler says: %s\n' "$said"
    exit 1
fi
