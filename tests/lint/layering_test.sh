#!/usr/bin/env bash
# layering_test.sh CHECK: tests check-layering.sh itself. It must accept a sound tree, and refuse one that
# has a single forbidden line.
set -euo pipefail
check=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failures=0

# tree HEADER LINE: a small sound tree, with LINE added to HEADER.
tree() {
    rm -rf "$work/kunci"
    mkdir -p "$work"/kunci/{adapters,connection,detail/os,engine/{asio,redis/cluster,stray,threads,protocol/{node,quorum}},testing,url}
    echo '// steady_clock::now()' >"$work/kunci/time.hpp"
    echo '#include <mutex>' >"$work/kunci/clock.hpp"
    echo '#include <kunci/time.hpp>' >"$work/kunci/connection/reply.hpp"
    printf '#include <vector>\n#include <kunci/connection/reply.hpp>\n' >"$work/kunci/engine/protocol/lease.hpp"
    touch "$work/kunci/engine/protocol/node/vote.hpp"
    echo '#include <kunci/engine/protocol/node/vote.hpp>' >"$work/kunci/engine/protocol/quorum/votes.hpp"
    echo '#include <kunci/engine/protocol/lease.hpp>' >"$work/kunci/engine/threads/pump.hpp"
    printf '#include <kunci/clock.hpp>\n#include <kunci/connection/reply.hpp>\n' >"$work/kunci/distributed_lock.hpp"
    echo '#include <kunci/distributed_lock.hpp>' >"$work/kunci/kunci.hpp"
    printf '#include <hiredis/hiredis.h>\n#include <sys/socket.h>\n' >"$work/kunci/adapters/client.hpp"
    echo '#include <kunci/clock.hpp>' >"$work/kunci/testing/manual_clock.hpp"
    printf '#ifdef __linux__\n#include <sys/eventfd.h>\n' >"$work/kunci/detail/os/wake.hpp"
    echo '#if defined(KUNCI_COMPILED) && __GNUC__ < 13  // also on Linux' >"$work/kunci/detail/mode.hpp"
    if [ $# -gt 0 ]; then
        printf '%s\n' "$2" >>"$work/kunci/$1"
    fi
}

fail() {
    printf 'FAILED: %s\n' "$*"
    failures=$((failures + 1))
}

refuses() { # HEADER LINE EXPECTED
    local output
    tree "$1" "$2"
    if output=$(bash "$check" "$work" 2>&1); then
        fail "accepts '$2' in $1"
    elif [[ $output != "kunci/$1"*"$3"* || $output == *$'\n'* ]]; then
        fail "for '$2' in $1 it says: $output"
    fi
}

tree
output=$(bash "$check" "$work" 2>&1) || fail "refuses a sound tree: $output"

refuses engine/protocol/lease.hpp '#include <kunci/distributed_lock.hpp>' "must not include kunci/distributed_lock.hpp"
refuses engine/protocol/lease.hpp '#include <kunci/clock.hpp>' 'must not include kunci/clock.hpp'
refuses engine/protocol/lease.hpp '#include <thread>' '<thread> does not belong'
refuses engine/protocol/lease.hpp '#  include <sys/socket.h>' '<sys/socket.h> does not belong'
refuses engine/protocol/lease.hpp 'auto t = SteadyClock::now();' 'looks at a clock'
refuses engine/protocol/quorum/votes.hpp '#include <mutex>' '<mutex> does not belong'
refuses engine/threads/pump.hpp 'static constexpr std::size_t most = 512;' 'tunes behaviour'
refuses engine/threads/pump.hpp 'sleep(std::chrono::seconds{1});' 'tunes behaviour'
refuses connection/reply.hpp '#include <kunci/engine/protocol/lease.hpp>' 'must not include kunci/engine/protocol/lease.hpp'
refuses connection/reply.hpp '#include <hiredis/hiredis.h>' 'only adapters may include it'
refuses time.hpp '#include <kunci/connection/reply.hpp>' 'must not include kunci/connection/reply.hpp'
refuses distributed_lock.hpp '#include <kunci/adapters/client.hpp>' 'must not include kunci/adapters/client.hpp'
for header in engine/redis/server.hpp engine/asio/client.hpp url/redis_url.hpp; do
    refuses $header '#include <kunci/adapters/client.hpp>' 'must not include kunci/adapters/client.hpp'
done
refuses distributed_lock.hpp '#include <openssl/sha.h>' 'only adapters may include it'
refuses kunci.hpp '#include <kunci/testing/manual_clock.hpp>' 'must not include kunci/testing/manual_clock.hpp'
refuses adapters/client.hpp '#include <kunci/engine/protocol/lease.hpp>' 'must not include kunci/engine/protocol/lease.hpp'
refuses kunci.hpp '#include "time.hpp"' 'include headers as <...>'
refuses kunci.hpp '#include <kunci/nowhere.hpp>' 'there is no kunci/nowhere.hpp'
refuses distributed_lock.hpp '#include <kunci/engine/protocol/lease.hpp>' 'must not include kunci/engine/protocol/lease.hpp'
refuses locks.hpp '#include <kunci/engine/protocol/lease.hpp>' 'must not include kunci/engine/protocol/lease.hpp'
refuses detail/mode.hpp '#include <kunci/time.hpp>' 'must not include kunci/time.hpp'
refuses engine/protocol/lease.hpp '#include <kunci/detail/os/wake.hpp>' 'does not belong'
refuses engine/redis/cluster/layout.hpp '#include <kunci/clock.hpp>' 'does not belong'
refuses engine/redis/cluster/layout.hpp '#include <thread>' '<thread> does not belong'
refuses clock.hpp '#include <condition_variable>' 'may wait on the wall clock'
refuses time.hpp '#ifdef __APPLE__' 'asks for __APPLE__'
refuses time.hpp '#ifndef CLOCK_BOOTTIME' 'asks for CLOCK_BOOTTIME'
refuses time.hpp '#  elif defined(KUNCI_TLS) && !defined(__GLIBC__)' 'asks for __GLIBC__'
refuses time.hpp $'#if defined(KUNCI_TLS) || \\\n    __aarch64__' 'asks for __aarch64__'
refuses time.hpp '#if __has_include(<sys/event.h>)' 'asks for sys'
refuses adapters/client.hpp '#ifdef KUNCI_OS_LINUX_CALLS' 'asks for KUNCI_OS_LINUX_CALLS'
refuses adapters/client.hpp '#include <sys/eventfd.h>' 'differs between systems'
refuses adapters/client.hpp '#include <linux/futex.h>' 'differs between systems'
refuses detail/os/wake.hpp '#include <linux/futex.h>' 'neither a standard nor a system header'
refuses clock.hpp 'flag.load(std::memory_order_relaxed);' 'give the reason'
refuses engine/stray/stray.hpp '#include <vector>' 'belongs to no layer'

[ "$failures" -eq 0 ] || exit 1
