#!/usr/bin/env bash
# Tests `plan` in a small repository of its own.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/repository.sh"

pass() { for part in "$@"; do $plan passed "$part" "$($plan commit)"; done; }
overdue() { $plan overdue | cut -d ' ' -f 1; }
shares_of_the_next_commits() { for _ in $(seq "$1"); do commit && $plan shares | sort | paste -sd +; done | sort -u; }

cat >tests/parts/list <<'LIST'
# a comment
a 2 all,ab ^include/a
b 4 all,ab ^include/b
c 3 all    ^include/c
d 9 all    ^include/c
e 1 elsewhere   ^include/c
f 1 all,landing ^include/c
LIST
expect 'a b' $plan flagged ab
expect a $plan flagged a
expect '' $plan flagged al

# Without a history or without a record, everything is new.
echo 'a 0123abc' >$record
expect 3 grep -c ^include/ <($plan changes a)
expect 'a b c d e f' overdue
git init -q
commit
expect 3 grep -c ^include/ <($plan changes a)
expect 'a 2 b 4 c 3 d 9 e 1 f 1' $plan overdue

# The record itself is no change, also when it is committed. Nor is a log in the top folder.
touch run.log
pass b a
rm run.log
expect "a $(git rev-parse HEAD) b $(git rev-parse HEAD)" cat $record
commit
expect '' $plan changes a
expect 'c d e f' overdue
pass c d e f
expect '' overdue
expect '' $plan shares

# A tree that has changed during the run has not passed.
begun=$($plan commit) before=$(cat $record)
echo changed >README.md
touch examples/new
expect '' $plan commit
if $plan passed a "$begun" || $plan passed a ''; then die 'a tree that is no commit has passed'; fi
commit
if $plan passed a "$begun"; then die 'another commit has passed'; fi
[ "$(cat $record)" = "$before" ] || die 'the record has changed'
expect 'README.md examples/new' $plan changes a

# The oldest comes first, unless a change concerns another.
pass a
commit
echo changed >>README.md
expect 'b c d e f a' overdue
echo changed >include/a
expect 'a b c d e f' overdue

# However old the record is, the shares fit into their minutes. Each that fits gets a turn.
: >$record
expect 'a+b a+c' shares_of_the_next_commits 12

echo 'g 1 all ^moved/' >>tests/parts/list
if $plan shares; then die 'a part that concerns no file was accepted'; fi
