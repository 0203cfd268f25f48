#!/usr/bin/env bash
# Usage: repeat-after-stall.sh COMMAND... Runs a test, and runs it again if it ends with EX_TEMPFAIL. By that code a
# test says that it has failed, but only in assertions that depend on time, and after a stall that it has measured.
# It then also adds a line to the file KUNCI_TEST_REPEAT_LOG, for the summary of tests/run.
failed_after_stall=75
most_runs=4
# A test that draws its faults must meet the same faults in each run. Otherwise it could pass by drawing milder faults.
export KUNCI_TEST_RANDOM_SEED=$((RANDOM * 32768 + RANDOM))

for ((run = 1; run <= most_runs; ++run)); do
    [ "$run" -eq 1 ] || echo "Run $run of at most $most_runs, because the last run has failed after a stall:"
    "$@"
    status=$?
    [ "$status" -eq "$failed_after_stall" ] || exit "$status"
done
echo 'No run was clean. Either the fault is real, or this machine is too busy for the test.'
exit 1
