// What readers and semaphores cost. See --help.
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "beside.hpp"
#include "by_hand.hpp"
#include "contenders.hpp"
#include "crowd.hpp"
#include "cycle_times.hpp"
#include "judge.hpp"
#include "one_core.hpp"
#include "program.hpp"
#include "readers_behind_writer.hpp"
#include "runs.hpp"
#include "server.hpp"
#include "server_cost.hpp"
#include "server_times.hpp"
#include "sharers.hpp"
#include "stranger.hpp"
#include "support/built_file.hpp"
#include "support/redis_server.hpp"
#include "take_turns.hpp"
#include "times.hpp"
#include "turns.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iomanip>
#include <iostream>
#include <list>
#include <optional>
#include <ratio>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_kinds [--quick] [--beside NAME=COMMAND]...

What readers and semaphores cost. The tables show:

1. The round trips after which all readers behind a writer are in, through a relay with a delay.
2. What the gaps of a group cost without a writer. A client that waits for only 1 s begins no gap, unless it
   has to queue.
3. How long a writer waits that only sends SET NX every 50 ms, beside holders that overlap. Its first wait is
   for a rare gap.
4. The server's time for one more holder, in groups of several sizes. It should not grow with the size.
5. The server's processor time and commands for one holder, beside those of a semaphore by hand.
6. The time to take a place of a free semaphore and give it back. A guard should beat each other client.
7. The turns of processes that compete for a semaphore, and hold a place for 2 ms. kunci should have most.

For the last four, all processes run on one core. The result is 1 if a bound is missed; on a busy machine
that may be the machine. --quick only shows that everything runs.

--beside adds another client's semaphore to the last three tables. `COMMAND LIMIT URL` times cycles: see
stranger.hpp. `COMMAND LIMIT KEY URL` starts a contender: see take_turns.hpp.

It starts redis-servers of its own.
)";

namespace bound {
constexpr double round_trips = 5;
constexpr double ms_of_writer = 2000;
constexpr double ms_of_first_wait = 30'000 + ms_of_writer;
constexpr double server_time_over_by_hand = 2.7;  // the aim is 2
constexpr double largest_group_over_smallest = 1.3;
constexpr double time_over_peer = 1;
}  // namespace bound

using Milliseconds = std::chrono::duration<double, std::milli>;
using Limit = std::optional<std::int64_t>;

constexpr std::int64_t places = 3;

struct Extent {
    std::size_t readers = 100;
    std::chrono::milliseconds round_trip = 250ms;  ///< Far above the processor time of all readers.
    int rounds = 7;
    std::vector<std::chrono::milliseconds> holds{5ms, 50ms, 400ms};
    std::chrono::milliseconds time = 8s;  ///< Of each row that counts turns.
    /// The server keeps a group of 40 in a flat list, which it searches from one end.
    std::vector<std::size_t> group_sizes{1, 40, 100, 10'000};
    Scale cycles{.runs = 11, .cycles = 500};
    std::size_t contenders = 12;
    bool writer_shows_intent = false;  ///< As one of kunci does, so that it need not wait for a rare gap.
};

Extent quick_extent() {
    return {2, 2ms, 1, {5ms}, 20ms, {1, 2}, {.runs = 1, .cycles = 10}, 4, true};
}

std::string name_of(Limit limit) {
    return limit ? "limit " + std::to_string(*limit) : "readers";
}

void print_entries(const Extent& extent, Judge& judge) {
    std::cout << "Round trips of " << extent.round_trip.count() << " ms until " << extent.readers
              << " readers behind a writer are in.\n\n"
                 "| clients | median | min | max | bound | |\n|---|---|---|---|---|---|\n";
    for (const std::size_t clients : {extent.readers, std::size_t{1}}) {
        ReadersBehindWriter readers{extent.readers, clients, extent.round_trip};
        Runs trips;
        for (int i = 0; i < extent.rounds; ++i) trips.add(readers.round_trips_to_enter());
        std::cout << "| " << clients << " | " << trips << " | " << bound::round_trips << " | "
                  << judge.judge(trips.median() <= bound::round_trips) << " |\n";
    }
}

void print_gaps(const Extent& extent) {
    std::cout << "\nThe gaps of a group, with " << Sharers::clients
              << " clients.\n\n"
                 "| | hold, ms | waits of 10 s: turns a second | longest wait, ms | "
                 "waits of 1 s: turns a second | longest wait, ms | ratio of turns "
                 "|\n|---|---|---|---|---|---|---|\n";
    for (const Limit limit : {Limit{}, Limit{10}, Limit{places}}) {
        for (const auto hold : extent.holds) {
            // Both run at once, so that a busy machine is busy for both.
            Sharers with_long_waits{{limit, hold, 10s}};
            Sharers with_short_waits{{limit, hold, 1s}};
            std::this_thread::sleep_for(extent.time);
            const Sharers::Result with = with_long_waits.end();
            const Sharers::Result without = with_short_waits.end();
            std::cout << "| " << name_of(limit) << " | " << hold.count() << " | ";
            for (const auto& each : {with, without})
                std::cout << each.turns_a_second << " | " << each.longest_wait / 1ms << " | ";
            std::cout << with.turns_a_second / without.turns_a_second << " |\n";
        }
    }
}

/// Takes the lock like a library without a queue, and returns the wait. It gives up at twice the longer bound.
Milliseconds write_by_polling(ByHand& writer) {
    const auto begin = monotonic_now();
    for (auto next = 50ms; next <= Milliseconds{2 * bound::ms_of_first_wait}; next += 50ms) {
        if (writer.ask("SET", "lock:k", "writer", "NX", "PX", "5")->type != REDIS_REPLY_NIL) break;
        std::this_thread::sleep_for(begin + next - monotonic_now());
    }
    return monotonic_now() - begin;
}

void print_writer(Limit limit, std::chrono::milliseconds hold, const Extent& extent, Judge& judge) {
    Sharers sharers{{limit, hold, 10s}};
    ByHand writer{sharers.server().url()};
    Runs waits;
    double first = 0;
    for (int i = 0; i <= extent.rounds; ++i) {
        std::this_thread::sleep_for(100ms + i * 70ms);  // arrives at another point between two gaps each time
        if (extent.writer_shows_intent)
            sharers.server().command(
                {"EVAL", kunci::detail::scripts::claim.text, "1", "lock:k", "writer", "5"});
        const double wait = write_by_polling(writer).count();
        if (i == 0) first = wait;
        if (i > 0) waits.add(wait);
    }
    sharers.end();
    std::cout << "| " << name_of(limit) << " | " << hold.count() << " | " << first << " | "
              << bound::ms_of_first_wait << " | " << judge.judge(first <= bound::ms_of_first_wait) << " | "
              << waits << " | " << bound::ms_of_writer << " | "
              << judge.judge(waits.most() <= bound::ms_of_writer) << " |\n";
}

void print_writers(const Extent& extent, Judge& judge) {
    std::cout << "\nThe wait of a writer that sends SET NX every 50 ms, in ms.\n\n"
                 "| beside | hold, ms | first | bound | | then: median | min | max | bound | "
                 "|\n|---|---|---|---|---|---|---|---|---|---|\n";
    for (const auto hold : extent.holds) print_writer({}, hold, extent, judge);
    for (const auto hold : extent.holds) {
        if (hold < 100ms) print_writer(places, hold, extent, judge);  // longer holds leave it no gap
    }
}

void print_server_times(std::string_view name, const LockOptions& options, const Extent& extent,
                        Judge& judge) {
    const std::vector<ServerTimes> times = server_times(options, extent.group_sizes, extent.cycles);
    const auto print_row = [&](std::string_view what, Runs ServerTimes::* runs) {
        std::cout << "| " << name << " | " << what << " | ";
        for (const ServerTimes& each : times) std::cout << (each.*runs).median() << " | ";
        const double ratio = (times.back().*runs).ratio_to(times.front().*runs);
        std::cout << ratio << " | " << bound::largest_group_over_smallest << " | "
                  << judge.judge(ratio <= bound::largest_group_over_smallest) << " |\n";
    };
    print_row("claim and release", &ServerTimes::claim_and_release);
    print_row("refresh", &ServerTimes::refresh);
}

void print_server_times(const Extent& extent, Judge& judge) {
    std::cout << "\nThe server's microseconds, by the number of other holders.\n\n| | | ";
    for (const std::size_t size : extent.group_sizes) std::cout << size << " | ";
    std::cout << "last over first | bound | |\n|---|---|---|---|---|";
    for (std::size_t i = 0; i < extent.group_sizes.size(); ++i) std::cout << "---|";
    std::cout << '\n';
    print_server_times("reader", {.shared = true}, extent, judge);
    print_server_times("reader that can wait", {.wait_timeout = 10s, .shared = true}, extent, judge);
    print_server_times("with a limit", {.limit = 1'000'000}, extent, judge);
}

Client client_of(std::string_view name, auto cycle) {
    return {name, [cycle](int cycles) {
                TimesInUs times;
                for (int i = 0; i < cycles; ++i) times.measure(cycle);
                return times.p50();
            }};
}

std::string with_limit(std::string_view command) {
    return std::string{command} + ' ' + std::to_string(places);
}

void print_server_costs(const Extent& extent, const std::vector<Beside>& peers, Judge& judge) {
    struct Row {
        std::string name;
        std::function<void(int cycles)> run;
        bool has_bound = false;
        Runs microseconds = {};
        Runs commands = {};
    };
    const test::RedisServer server;
    SemaphoreByHand by_hand{server.url()};
    DistributedLock locks{HiredisConnection{server.url()}, patient};
    std::vector<Row> rows{{"a semaphore by hand, beside one", [&](int cycles) {
                               for (int i = 0; i < cycles; ++i) by_hand.cycle();
                           }}};
    for (const bool is_alone : {false, true}) {
        for (const Limit limit : {Limit{}, Limit{places}}) {
            const std::string name = name_of(limit) + (is_alone ? ", alone" : ", beside one");
            const LockOptions options{.ttl = 1h, .wait_timeout = 10s, .shared = true, .limit = limit};
            if (!is_alone) static_cast<void>(locks.acquire(name, options));
            const auto run = [&locks, name, options](int cycles) {
                for (int i = 0; i < cycles; ++i)
                    static_cast<void>(locks.release(locks.acquire(name, options)));
            };
            rows.push_back({name, run, true});
        }
    }
    std::list<Stranger> strangers;
    for (const Beside& each : peers) {
        Stranger& added = strangers.emplace_back(with_limit(each.command), server.url());
        rows.push_back({std::string{each.name} + ", alone", [&added](int cycles) { added.run(cycles); }});
    }
    const int cycles = 4 * extent.cycles.cycles;
    for (int run = 0; run < extent.cycles.runs; ++run) {
        for (Row& row : rows) {
            const ServerCost before{server};
            row.run(cycles);
            const ServerCost after{server};
            row.microseconds.add((after.microseconds - before.microseconds) / cycles);
            row.commands.add((after.commands - before.commands) / cycles);
        }
    }
    std::cout << "\nWhat a claim and a release cost the server.\n\n"
                 "| | commands | microseconds | over by hand | bound | |\n|---|---|---|---|---|---|\n";
    for (const Row& row : rows) {
        const double ratio = row.microseconds.ratio_to(rows.front().microseconds);
        std::cout << "| " << row.name << " | " << row.commands.median() << " | " << row.microseconds.median()
                  << " | " << ratio << " | ";
        if (row.has_bound)
            std::cout << bound::server_time_over_by_hand << " | "
                      << judge.judge(ratio <= bound::server_time_over_by_hand);
        std::cout << (row.has_bound ? " |\n" : "| |\n");
    }
}

void print_alone(const Extent& extent, const std::vector<Beside>& peers, Judge& judge) {
    const test::RedisServer server;
    ByHand by_hand{server.url()};
    DistributedLock locks{HiredisConnection{server.url()}, patient};
    const LockOptions options{.wait_timeout = 10s, .limit = places};
    std::vector clients{
        client_of("an ordinary lock by hand", [&] { by_hand.cycle("by hand"); }),
        client_of("kunci, with a guard", [&] { const auto guard = locks.lock("k", options); })};
    const std::size_t first_peer = clients.size();
    std::list<Stranger> strangers;
    for (const Beside& each : peers) {
        Stranger& added = strangers.emplace_back(with_limit(each.command), server.url());
        clients.push_back({each.name, [&added](int cycles) { return added.run(cycles); }});
    }
    std::cout << '\n';
    clients = measure_times(", with a limit", std::move(clients),
                            {extent.cycles.runs, 4 * extent.cycles.cycles}, judge);
    if (peers.empty()) return;
    std::cout << "\n| kunci's time over that of | ratio | bound | |\n|---|---|---|---|\n";
    for (std::size_t i = first_peer; i < clients.size(); ++i) {
        const double ratio = clients[first_peer - 1].runs.ratio_to(clients[i].runs);
        std::cout << "| " << clients[i].name << " | " << ratio << " | " << bound::time_over_peer << " | "
                  << judge.judge(ratio < bound::time_over_peer) << " |\n";
    }
}

/// Returns the longest time from a contender's release to its next turn, of the releases from `begin` on.
Milliseconds longest_wait(const Turns& turns, std::size_t contenders, std::chrono::nanoseconds begin) {
    std::vector<std::chrono::nanoseconds> asked(contenders, begin);
    std::chrono::nanoseconds longest{};
    for (const Turn& each : turns) {
        longest = std::max(longest, each.got - asked[each.contender]);
        asked[each.contender] = std::max(begin, each.gave.value_or(begin));
    }
    return longest;
}

/// Prints the first cells of a row, and returns the turns a second.
double print_contest(const Beside& entrant, const Extent& extent) {
    const test::RedisServer server;
    Contenders contenders{extent.contenders, with_limit(entrant.command), {server.url()}, 2ms};
    const auto begin = monotonic_now();
    contenders.start(begin + extent.time);
    contenders.finish();
    const Turns turns = contenders.turns();
    const Shares shares{turns, extent.contenders, begin, begin + extent.time};
    const double rate = a_second(static_cast<std::size_t>(shares.total()), extent.time);
    std::cout << "| " << entrant.name << " | " << shares.fewest() / shares.most() << " | "
              << longest_wait(turns, extent.contenders, begin).count() << " | "
              << ServerCost{server}.commands / shares.total() << " | " << rate << " | ";
    return rate;
}

void print_contended(const Extent& extent, const std::vector<Beside>& peers, Judge& judge) {
    std::cout << '\n'
              << extent.contenders << " processes and " << places
              << " places.\n\n| | fewest turns over most | longest wait, ms | server's commands for a turn | "
                 "turns a second | over kunci's "
                 "| bound | |\n"
                 "|---|---|---|---|---|---|---|---|\n";
    const double of_kunci =
        print_contest({"kunci", "'" + test::built_file(KUNCI_CONTENDER) + "' --limit"}, extent);
    std::cout << "| | |\n";
    for (const Beside& each : peers) {
        const double ratio = print_contest(each, extent) / of_kunci;
        std::cout << ratio << " | " << bound::time_over_peer << " | "
                  << judge.judge(ratio < bound::time_over_peer) << " |\n";
    }
}

bool measure(bool quick, const Arguments& others) {
    const auto peers = parse_beside(others);
    allow_all_descriptors();
    const Extent extent = quick ? quick_extent() : Extent{};
    Judge judge;
    std::cout << std::fixed << std::setprecision(2) << std::unitbuf;
    print_entries(extent, judge);
    print_gaps(extent);
    print_writers(extent, judge);
    stay_on_one_core();
    print_server_times(extent, judge);
    print_server_costs(extent, peers, judge);
    print_alone(extent, peers, judge);
    print_contended(extent, peers, judge);
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_kinds", usage, {argv + 1, argv + argc}, measure);
}
