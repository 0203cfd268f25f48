#!/usr/bin/env bash
# check-command-includes.sh FOLDER: checks that the sources of the command in FOLDER include exactly the private headers
# that are listed here. Prints each offence, and fails if there was one.
set -euo pipefail
cd "$1"

private_folders='detail|engine|adapters/[a-z]+/impl'

# Each of these ties the command to the inside of the library. Prefer a public header, but never copy code to avoid one.
listed='
kunci/adapters/admin/impl/own_keys.hpp
kunci/adapters/admin/impl/readings.hpp
kunci/adapters/admin/impl/servers.hpp
kunci/detail/companion_key.hpp
kunci/detail/os/read_file.hpp
kunci/detail/printable.hpp
kunci/detail/process_label.hpp
kunci/detail/random_bytes.hpp
kunci/detail/saved_text.hpp
kunci/detail/token_kind.hpp
kunci/detail/whole_number.hpp
kunci/engine/protocol/node/lease_terms.hpp
kunci/engine/redis/cluster/layout.hpp
kunci/engine/redis/cluster/layout_vote.hpp
kunci/engine/redis/cluster/search_round.hpp
kunci/engine/redis/cluster/table_answer.hpp
kunci/engine/redis/net/resolver.hpp
kunci/engine/redis/net/url_hosts.hpp
kunci/engine/redis/sentinel/answer.hpp
kunci/engine/redis/sentinel/master_vote.hpp
kunci/engine/redis/sentinel/sentinel_replies.hpp
kunci/engine/scripts/lock_scripts.hpp
kunci/engine/scripts/queue_scripts.hpp
'

offences=0
offend() {
    printf '%s\n' "$*"
    offences=$((offences + 1))
}

include="^[[:space:]]*#[[:space:]]*include[[:space:]]*[<\"]([^>\"]*/)?(kunci/($private_folders)/[^>\"]+)"
included=$'\n'
while IFS=: read -r file line text; do
    [[ $text =~ $include ]]
    header=${BASH_REMATCH[2]}
    included+=$header$'\n'
    [[ $listed == *$'\n'"$header"$'\n'* ]] || offend "${file#./}:$line: $header is private; use a public header"
done < <(grep -rnE --include='*.cpp' --include='*.hpp' "$include" . || true)

for header in $listed; do
    [[ $included == *$'\n'"$header"$'\n'* ]] ||
        offend "check-command-includes.sh: the command does not include $header; take it off the list"
done

[ "$offences" -eq 0 ] || exit 1
