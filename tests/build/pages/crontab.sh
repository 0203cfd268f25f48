#!/usr/bin/env bash
# crontab.sh KUNCI URL: runs each page's crontab as cron would on two machines. One of them must run the job.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/page.sh"

ln -s "$1" kunci
printf '#!/bin/sh\necho ran >>runs\n' >report
chmod +x report

for page in README.md examples/guide/command.md; do
    rm -f runs
    block "$page" crontab | sed -E "s,/usr/local/bin/,./,g; s,=redis://.*,=$2," >crontab.txt
    {
        read -r variable
        read -r _ _ _ _ _ line
    } <crontab.txt
    [ "$variable" = "KUNCI_REDIS_URL=$2" ] || fail "the crontab of $page does not begin with the URL: $variable"

    env "$variable" sh -c "$line"
    status=0
    env "$variable" sh -c "$line" || status=$?
    [ "$status $(cat runs)" = '75 ran' ] ||
        fail "the second machine of $page ended with $status, and the runs are: $(cat runs)"
done
