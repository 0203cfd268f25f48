#!/usr/bin/env bash
# check-layering.sh FOLDER: checks the includes of every header below FOLDER/kunci against the one-way rule
# of dependency, and that each header keeps to the job of its layer. Prints each offence as file:line and fails if
# there was one.
set -euo pipefail
cd "$1"

# Each layer, the headers in it, and the layers that it may include besides itself. The first match counts.
layers='
vocabulary  | detail/os/system.hpp detail/os/clock.hpp detail/os/random.hpp detail/os/wiped_page.hpp |
clock       | clock.hpp detail/os/* detail/at_fork.hpp detail/fork_deferred.hpp impl/lock_rounds.hpp impl/locked_work.hpp detail/start_thread.hpp detail/stop_at_fork.hpp | vocabulary
seam        | impl/held_locks.hpp    | clock vocabulary
vocabulary  | version.hpp time.hpp parse_time.hpp errc.hpp error.hpp detail/* lock_holders.hpp lock_key.hpp lock_token.hpp fencing_token.hpp fencing_gate.hpp observer.hpp lock_options.hpp async_lock_options.hpp client_options.hpp |
connection  | connection/*             | vocabulary
scripts     | scripts/*                | connection vocabulary
seam        | engine/interface/engine.hpp engine/interface/store.hpp | clock vocabulary
transport   | engine/interface/*       | connection clock vocabulary
node        | engine/protocol/node/*   | scripts connection vocabulary
quorum      | engine/protocol/quorum/* | node scripts connection vocabulary
queue       | engine/protocol/queue/*  | quorum node scripts connection vocabulary
protocol    | engine/protocol/*        | queue quorum node scripts connection vocabulary
wrappers    | engine/tasks/transport/* engine/tasks/notify.hpp | protocol quorum node transport connection clock vocabulary
tasks       | engine/tasks/*           | wrappers protocol queue quorum node scripts transport connection clock vocabulary
threads     | engine/threads/* driver/submitting.hpp | tasks wrappers protocol queue quorum node scripts transport seam connection clock vocabulary
loop        | engine/loop/*            | tasks wrappers protocol queue quorum node transport connection clock vocabulary
factory     | engine/factory.hpp engine/definitions.hpp | threads wrappers transport seam clock vocabulary
loop_factory | engine/async_factory.hpp engine/async_definitions.hpp | loop wrappers transport clock vocabulary
face        | locks.hpp lock_guard.hpp multi_lock_guard.hpp lock_operations.hpp distributed_mutex.hpp | seam clock vocabulary
lock        | distributed_lock.hpp redlock.hpp lock_client.hpp fenced_store.hpp | face factory transport connection clock vocabulary
kunci       | kunci.hpp                | lock face connection clock vocabulary

settings    | adapters/hiredis/options.hpp adapters/hiredis/redis_url.hpp adapters/hiredis/url_*.hpp | connection clock vocabulary
contacts    | engine/redis/net/reply_parts.hpp engine/redis/net/url_hosts.hpp | connection vocabulary
sockets     | engine/redis/net/*       | settings contacts connection clock vocabulary
tls         | engine/redis/tls/*       | sockets settings connection clock vocabulary
connect     | engine/redis/connect/*   | tls sockets settings contacts connection clock vocabulary
client      | engine/redis/client/*    | connect sockets settings contacts connection clock vocabulary
finders     | engine/redis/sentinel/sentinels.hpp engine/redis/sentinel/sentinel_link.hpp engine/redis/cluster/cluster*.hpp engine/redis/cluster/table_link.hpp | sentinel cluster client connect sockets settings contacts connection clock vocabulary
sentinel    | engine/redis/sentinel/*  | contacts connection vocabulary
cluster     | engine/redis/cluster/*   | contacts connection vocabulary
redis       | engine/redis/*           | finders cluster client connect sockets settings connection clock vocabulary

net         | adapters/asio/net.hpp adapters/boost_asio/net.hpp |
asio_engine | engine/asio/*            | loop_factory transport connection clock vocabulary
asio        | adapters/asio/*          | asio_engine transport connection clock vocabulary
boost_redis | adapters/boost_redis/*   | connection vocabulary
loops       | asio.hpp boost_asio.hpp boost_redis.hpp | asio net boost_redis kunci vocabulary
hiredis     | adapters/hiredis/clients.hpp | adapters settings lock connection vocabulary
adapters    | adapters/*               | redis sockets settings connection clock vocabulary
hiredis     | hiredis.hpp              | adapters settings kunci vocabulary
src         | src.hpp                  | adapters factory loop_factory vocabulary
simulation  | testing/simulation.hpp testing/simulation/* | models lock face loop_factory transport seam threads protocol node scripts connection clock vocabulary
models      | testing/*                | scripts connection clock vocabulary
testing     | testing.hpp              | models scripts connection clock vocabulary
'

# Only these include headers of third parties.
third_party_layers=' adapters tls connect net boost_redis '

# These decide, and others do: no threads, no sockets, no look at a clock.
pure_layers=' vocabulary connection scripts node quorum queue protocol contacts sentinel cluster loop '
impure_includes='^(thread|mutex|shared_mutex|condition_variable|semaphore|latch|barrier|future|poll\.h|netdb\.h|pthread\.h|netinet/.*|arpa/.*|sys/(socket|epoll|select|poll|un)\.h)$'
# time.hpp defines the clock that others may look at.
clock_definition=kunci/time.hpp

# These decide nothing, so they have no time and no count of their own.
untuned_layers=' wrappers tasks threads loop '
tuning='std::chrono::|constexpr +(Duration|std::size_t|int|double|auto) '

# Only this folder asks which system it is compiled for, and uses what some system lacks.
system_folder=kunci/detail/os/
system_includes='^(sys/(epoll|event|eventfd|prctl|random|signalfd|syscall|timerfd)|linux/.*|cxxabi|ucontext)\.h$'
# All that a condition may name elsewhere: kunci's modes, other libraries, and the compiler.
neutral_words='(KUNCI|ASIO|BOOST|HIREDIS|OPENSSL|REDIS)_.*|openssl|ssl|h|defined|[0-9]+L?'
neutral_words+='|__(cplusplus|cpp_.*|has_.*|GNUC__|clang__|SANITIZE_.*)|unavailable|.*_sanitizer'

standard_or_system='^([a-z0-9_]+|(sys|netinet|arpa)/[a-z0-9_]+\.h|(cxxabi|dlfcn|errno|fcntl|limits|netdb|poll|pthread|sched|setjmp|signal|stdlib|string|strings|time|ucontext|unistd)\.h|sanitizer/[a-z_]+\.h)$'

offences=0
offend() {
    printf '%s\n' "$*"
    offences=$((offences + 1))
}

# layer_of HEADER: sets layer (empty: none) and allowed.
layer_of() {
    local name patterns pattern
    while IFS='|' read -r name patterns allowed; do
        for pattern in $patterns; do
            # shellcheck disable=SC2053 # a pattern on purpose
            if [[ $1 == kunci/$pattern ]]; then
                layer=${name// /}
                return
            fi
        done
    done <<<"$layers"
    layer=''
}

check_include() { # WHERE TARGET LAYER ALLOWED
    local where=$1 target=$2 from=$3 may=$4 layer allowed
    if [[ $target != kunci/* ]]; then
        if [[ ! $target =~ $standard_or_system && $third_party_layers != *" $from "* ]]; then
            offend "$where: <$target> is neither a standard nor a system header; only adapters may include it"
        fi
        if [[ $where != "$system_folder"* && $target =~ $system_includes ]]; then
            offend "$where: <$target> differs between systems; only $system_folder may include it"
        fi
        if [[ $pure_layers == *" $from "* && $target =~ $impure_includes ]]; then
            offend "$where: <$target> does not belong into the layer '$from', which is free of threads and I/O"
        fi
        return
    fi
    layer_of "$target"
    if [[ ! -f $target ]]; then
        offend "$where: there is no $target"
    elif [[ $layer != "$from" && " $may " != *" $layer "* ]]; then
        offend "$where: the layer '$from' must not include $target of the layer '$layer'"
    fi
}

# conditions_of HEADER: prints the line number and the words of each #if, #ifdef, #elif and the like.
conditions_of() {
    awk 'continued || sub(/^[ \t]*#[ \t]*(el)?if(n?def)?/, "") {
        continued = /\\$/
        sub(/\/\/.*/, "")
        gsub(/[^A-Za-z0-9_]/, " ")
        print NR, $0
    }' "$1"
}

check_conditions() { # HEADER
    local conditions line words word
    conditions=$(conditions_of "$1")
    while read -r line words; do
        for word in $words; do
            if [[ $word == KUNCI_OS_* || ! $word =~ ^($neutral_words)$ ]]; then
                offend "$1:$line: asks for $word; only $system_folder may ask which system it is"
                break
            fi
        done
    done <<<"$conditions"
}

# A rule for a layer that does not exist would apply to no header.
for name in $third_party_layers $pure_layers $untuned_layers; do
    [[ $layers == *$'\n'"$name "* ]] || offend "check-layering.sh: there is no layer '$name'"
done

set -f # patterns stay patterns
headers=$(find kunci -type f ! -name '*.md' | LC_ALL=C sort)
[ -n "$headers" ] || offend "$1/kunci: no headers there"
for header in $headers; do
    layer_of "$header"
    own_layer=$layer may_include=$allowed
    if [[ -z $own_layer ]]; then
        offend "$header: belongs to no layer; add it to the table in check-layering.sh"
        continue
    fi
    while IFS=: read -r line text; do
        if [[ $text =~ ^[[:space:]]*#[[:space:]]*include[[:space:]]*\<([^\>]+)\> ]]; then
            check_include "$header:$line" "${BASH_REMATCH[1]}" "$own_layer" "$may_include"
        else
            offend "$header:$line: include headers as <...>"
        fi
    done < <(grep -nE '^[[:space:]]*#[[:space:]]*include' "$header" || true)
    [[ $header == "$system_folder"* ]] || check_conditions "$header"
    # No test here can show a wrong order: x86 hides most of them, and so does an emulator on it.
    if grep -q memory_order_relaxed "$header" && ! grep -q '// Relaxed: ' "$header"; then
        offend "$header: has a relaxed atomic; give the reason in a comment that begins with 'Relaxed:'"
    fi
    if [[ $untuned_layers == *" $own_layer "* ]]; then
        while IFS=: read -r line text; do
            offend "$header:$line: a constant that tunes behaviour belongs into engine/protocol/"
        done < <(grep -nE "$tuning" "$header" || true)
    fi
    if [[ $pure_layers == *" $own_layer "* && $header != "$clock_definition" ]]; then
        while IFS=: read -r line text; do
            offend "$header:$line: looks at a clock, which the layer '$own_layer' must not"
        done < <(grep -nE '::now\(' "$header" || true)
    fi
done

[ "$offences" -eq 0 ] || exit 1
