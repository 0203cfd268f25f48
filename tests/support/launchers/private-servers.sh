# What the scripts with_* share. To be sourced by bash. When the script exits, it ends all servers that it started.
# shellcheck shell=bash
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/dev-tools.sh"

folder=$(mktemp -d)
pids=()
finish() {
    for pid in "${pids[@]}"; do
        kill -CONT "$pid" 2>/dev/null || true # a frozen one would not hear that it is to end
        stop_process "$pid"
    done
    rm -rf "$folder"
}
trap finish EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

# start_server NAME [LAUNCHER]: LAUNCHER is a function that gets the usual options, and must exec $server.
server=${KUNCI_TEST_REDIS_SERVER:-redis-server}
start_server() {
    mkdir -p "$folder/$1"
    KUNCI_TEST_REDIS_SERVER=${2:-$server} start_redis "$folder/$1"
    pids+=("$redis_pid")
}

ask() { redis-cli -s "$folder/$1/socket" "${@:2}"; } # NAME COMMAND...
port_of() { ask "$1" info server | tr -d '\r' | sed -n 's/^tcp_port://p'; }
await() { # CONDITION...
    for _ in $(seq 1200); do
        "$@" && return
        sleep 0.05
    done
    die "not in time: $*"
}

# run_with_event EVENT PROGRAM [ARGUMENT...]: when the program asks for Enter, calls EVENT and then presses Enter.
run_with_event() {
    mkfifo "$folder/keyboard"
    "${@:2}" <>"$folder/keyboard" | while IFS= read -r line; do
        echo "$line"
        [[ $line == *'press Enter' ]] || continue
        trap 'echo >"$folder/keyboard"' EXIT # if EVENT fails, the program must not wait for ever
        "$1"
        trap - EXIT
        echo >"$folder/keyboard"
    done
}
