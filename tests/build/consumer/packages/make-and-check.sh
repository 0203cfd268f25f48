#!/usr/bin/env bash
# make-and-check.sh CPACK BUILD FOLDER VERSION [hiredis] [tls] [prebuilt] [command]: makes the packages of the build
# folder in FOLDER and checks them. They stay unpacked in FOLDER/tgz and, where there is dpkg, in FOLDER/deb/usr.
set -euo pipefail
cpack=$1 build=$2 folder=$3 version=$4
features=" ${*:5} "
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../../.." && pwd)
licence=$root/LICENSE
source "$root/tests/lint/markdown.sh"

has() { [[ $features == *" $1 "* ]]; }
fail() {
    echo "$*" >&2
    exit 1
}
expect() { [ "$2" = "$3" ] || fail "$1 is '$2', not '$3'"; } # WHAT ACTUAL EXPECTED

# Reads the listing of tar. Only folders, the command and the script are executable, and all may be read by all.
check_modes() {
    expect "what has wrong permissions" "$(awk '
        { mode = /^d/ ? "drwxr-xr-x" : /\/(bin\/kunci|check-guards\.sh)$/ ? "-rwxr-xr-x" : "-rw-r--r--" }
        $1 != mode')" ''
}

# The headers refer to pages and examples by their paths. No installed page has a dead link.
check_pages() { # PREFIX
    local docs=$1/share/doc/kunci named page target
    named=$(grep -rhoE '(examples|include)/[[:alnum:]_/-]+\.(md|cpp)' "$1/include")
    for page in $named; do [ -s "$docs/$page" ] || fail "$1 lacks $page, to which a header refers"; done
    while read -r page; do
        while read -r _ target; do
            [[ $target == https://* || -e ${page%/*}/${target%%#*} ]] || fail "$page links to $target, which is not installed"
        done < <(links "$page")
    done < <(find "$docs" -name '*.md')
    grep -qF '](locks.md)' "$docs/examples/guide/README.md" || fail "$1 has lost a link that leads somewhere"
}

check_deb() { # PACKAGE ARCHITECTURE
    local file=$1_${version}_$2.deb
    expect "the name in $file" "$(dpkg-deb --field "$file" Package)" "$1"
    expect "the version of $1" "$(dpkg-deb --field "$file" Version)" "$version"
    expect "the architecture of $1" "$(dpkg-deb --field "$file" Architecture)" "$2"
    dpkg-deb --contents "$file" | check_modes
    expect "the owner of the files of $1" "$(dpkg-deb --contents "$file" | awk '{ print $2 }' | sort -u)" root/root
    dpkg-deb --extract "$file" deb
    expect "the top of $1" "$(ls deb)" usr
    cmp "$licence" "deb/usr/share/doc/$1/copyright"
    gzip --test "deb/usr/share/doc/$1/changelog.gz"
}

for feature in "${@:5}"; do
    [[ $feature =~ ^(hiredis|tls|prebuilt|command)$ ]] || fail "there is no feature '$feature'"
done

rm -rf "$folder"
mkdir -p "$folder/tgz"
cd "$folder"

# The strict umask must not reach the packages. With Makefiles cpack would first build all, beside the other tests;
# told that the generator is Ninja, it builds nothing.
(umask 077 && "$cpack" --config "$build/CPackConfig.cmake" -B "$folder" -D CPACK_CMAKE_GENERATOR=Ninja)

name=kunci-$version
if has command || has prebuilt; then name+=-Linux-$(uname -m); fi
sha256sum --check --quiet ./*.sha256
tar -tvf "$name.tar.gz" | check_modes
expect "the top of the archive" "$(tar -tf "$name.tar.gz" | cut -d/ -f1 | sort -u)" "$name"
tar -xf "$name.tar.gz" -C tgz --strip-components=1
cmp "$licence" tgz/share/doc/kunci/LICENSE
check_pages tgz
expect "the version for pkg-config" "$(pkg-config --modversion tgz/share/pkgconfig/kunci.pc)" "$version"
if has command; then
    expect "what the command says" "$(tgz/bin/kunci --version)" "kunci $version"
    [ -s tgz/share/man/man1/kunci.1 ] || fail 'the archive has no man page'
fi

if ! command -v dpkg >/dev/null; then
    echo 'no dpkg here, so no .deb'
    exit 0
fi

check_deb libkunci-dev all
check_pages deb/usr
depends=''
if has hiredis; then depends='libhiredis-dev (>= 0.14)'; fi
if has tls; then depends+=', libssl-dev (>= 1.1.1)'; fi
expect "what libkunci-dev depends on" "$(dpkg-deb --field libkunci-dev_*.deb Depends)" "$depends"
expect "the top of libkunci-dev, which is for all architectures," "$(cd deb/usr && echo *)" 'include share'
for part in include share/cmake share/pkgconfig; do diff -r "tgz/$part" "deb/usr/$part"; done
packages=libkunci-dev

if has prebuilt; then
    packages+=' libkunci-prebuilt-dev'
    check_deb libkunci-prebuilt-dev "$(dpkg --print-architecture)"
    depends=$(dpkg-deb --field libkunci-prebuilt-dev_*.deb Depends)
    [[ $depends == *"libkunci-dev (= $version)"* ]] || fail "libkunci-prebuilt-dev depends only on '$depends'"
    if has hiredis; then
        [[ $depends == *'libhiredis-dev (<< '* ]] || fail "libkunci-prebuilt-dev takes any hiredis: '$depends'"
    fi
    cmp "$(find tgz -name libkunci.a)" "$(find deb -name libkunci.a)"
fi

if has command; then
    packages="kunci $packages"
    check_deb kunci "$(dpkg --print-architecture)"
    depends=$(dpkg-deb --field kunci_*.deb Depends)
    [[ $depends == *libc6* && $depends == *libhiredis* ]] || fail "kunci depends only on '$depends'"
    if has tls; then [[ $depends == *libssl* ]] || fail "kunci depends only on '$depends'"; fi
    [[ $(LC_ALL=C file deb/usr/bin/kunci) == *', stripped'* ]] || fail 'the command is not stripped'
    gzip -dc deb/usr/share/man/man1/kunci.1.gz | cmp - tgz/share/man/man1/kunci.1
    [ -s deb/usr/share/bash-completion/completions/kunci ] || fail 'kunci has no completion'
fi

expect "the Debian packages" "$(printf '%s\n' *.deb | cut -d_ -f1 | paste -sd ' ')" "$packages"
# dpkg refuses to install two packages that have the same file.
expect "what is in two packages" \
    "$(for file in ./*.deb; do dpkg-deb --contents "$file"; done | awk '/^-/ { print $6 }' | sort | uniq -d)" ''
