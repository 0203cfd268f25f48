#!/usr/bin/env bash
# reference.sh DOXYFILE COMPILER ASIO: the reference has each public name, and its synopses agree with the headers.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

[ -f "$1" ] || fail 'this test needs Doxygen; install it, and run cmake again'
printf '%s\n' "@INCLUDE = \"$1\"" "OUTPUT_DIRECTORY = \"$work\"" 'GENERATE_HTML = NO' 'GENERATE_XML = YES' |
    (cd "$root" && doxygen -)
compile=("$2" -std=c++23 -DKUNCI_COMPILED "-I$root/include" -idirafter "$3")
names() { python3 "$root/tests/build/pages/public_names.py" "$1" xml; }
synopses() { python3 "$root/tests/build/pages/synopsis.py" "$1" "${compile[@]}"; }

names "$root/examples/guide"
synopses "$root/examples/guide"

# Both checks must notice what is wrong.
cp -R "$root/examples/guide" wrong
sed -i '/ remaining()/d; s/max_hold//g; s/too_young//; s/ hiredis_connections(/ connections(/' wrong/*.md wrong/reference/*.md
sed -i 's/TimePoint valid_until() const;  *.. the end.*/void valid_until() const;/; s/std::string_view key) const;/int key) const;/' wrong/reference/guards.md
! names wrong >report || fail 'public_names.py misses nothing'
mkdir one_page && cp wrong/reference/guards.md one_page # each further page takes seconds to compile
! synopses one_page 2>>report || fail 'synopsis.py finds nothing wrong'
line_of() { grep -nF "$1" wrong/reference/guards.md | cut -d : -f 1; }
for expected in LockGuard::remaining LockOptions::max_hold too_young kunci::hiredis_connections \
    "guards.md:$(line_of 'void valid_until()'):" "guards.md:$(line_of 'int key'):"; do
    grep -qF "$expected" report || fail "the checks do not report $expected"
done
