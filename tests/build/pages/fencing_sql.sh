#!/usr/bin/env bash
# Runs the guide's SQL for fencing tokens: a paused holder writes after a newer one has been there.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"
failures=0

block examples/guide/fencing.md sql >statements.sql
mapfile -t statements <statements.sql
[ ${#statements[@]} -eq 3 ] || fail 'the guide must have three statements, each in a line of its own'

sql() { sqlite3 -batch -bail accounts.db; }

# execute TOKEN BALANCE STATEMENT...
execute() {
    printf '%s\n' ".parameter set :id 7" ".parameter set :f $1" ".parameter set :balance $2" "${@:3}" | sql
}
claim() { execute "$1" NULL "${statements[0]}" 'SELECT changes();'; }
read_balance() { execute "$1" NULL "${statements[1]}"; }
write_balance() { execute "$1" "$2" "${statements[2]}" 'SELECT changes();'; }

expect() { # WHAT EXPECTED COMMAND...
    local actual
    actual=$("${@:3}")
    [[ $actual == "$2" ]] && return
    printf 'FAILED: %s: "%s" instead of "%s"\n' "$1" "$actual" "$2"
    failures=$((failures + 1))
}

column=$(grep -o 'fence BIGINT[^`]*' "$root/examples/guide/fencing.md") || fail 'the guide must have the column'
sql <<SQL
CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL, $column);
INSERT INTO accounts (id, balance) VALUES (7, 100), (8, 500);
SQL

expect 'a holder without a token claims' 0 claim 0
expect 'a holder without a token reads' '' read_balance 0
expect 'a holder without a token writes' 0 write_balance 0 150
expect 'the old holder claims' 1 claim 10
expect 'the old holder reads' 100 read_balance 10
expect 'the new holder claims' 1 claim 11
expect 'the new holder reads' 100 read_balance 11
expect 'the new holder writes' 1 write_balance 11 90
expect 'the old holder writes late' 0 write_balance 10 150
expect 'the old holder reads late' '' read_balance 10
expect 'the old holder claims late' 0 claim 10
expect 'the new holder claims again' 1 claim 11
expect 'the new holder writes again' 1 write_balance 11 80
expect 'the balance' 80 read_balance 11
expect 'the other account' '500|1' sql <<<'SELECT balance, fence FROM accounts WHERE id = 8;'

[ "$failures" -eq 0 ] || exit 1
