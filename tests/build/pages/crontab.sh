#!/usr/bin/env bash
# crontab.sh KUNCI URL: runs the guide's crontab as cron would on two machines. One of them must run the job.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

ln -s "$1" kunci
printf '#!/bin/sh\necho ran >>runs\n' >report
chmod +x report

block examples/guide/command.md crontab | sed -E "s,/usr/local/bin/,./,g; s,=redis://.*,=$2," >crontab.txt
{
    read -r variable
    read -r _ _ _ _ _ line
} <crontab.txt
[ "$variable" = "KUNCI_REDIS_URL=$2" ] || fail "the crontab does not begin with the URL: $variable"

env "$variable" sh -c "$line"
status=0
env "$variable" sh -c "$line" || status=$?
[ "$status $(cat runs)" = '75 ran' ] || fail "the second machine ended with $status, and the runs are: $(cat runs)"
