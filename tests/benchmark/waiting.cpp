// What waiting costs, and what it costs that everybody gets a turn. See --help.
#include <kunci/distributed_mutex.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "crowd.hpp"
#include "gaps.hpp"
#include "judge.hpp"
#include "own_cpu_time.hpp"
#include "program.hpp"
#include "server.hpp"
#include "support/child_process.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "take_turns.hpp"
#include "turns.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <iomanip>
#include <iostream>
#include <mutex>
#include <numeric>
#include <stdexcept>
#include <string_view>
#include <thread>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_waiting [--quick]

What waiting costs. Each client is a thread with connections of its own. The tables show:

1. The share of the turns that gaps cost. In a gap, the queue leaves the lock to clients that do not queue.
2. The transfers between two accounts under std::scoped_lock, with hand-off and with polling.
3. The turns in a short queue and in a long one, and the clients' processor time for each.
4. The writes that a waiter causes on the server while the lock stays with its holder.

The result is 1 if a bound is missed; on a busy machine that may be the machine. --quick only shows that
everything runs.

It starts redis-servers of its own, and needs about 7000 threads and as many descriptors.
)";

namespace bound {
constexpr double percent_for_gaps = 6;
constexpr double hand_off_over_polling = 1;
constexpr double on_loopback =
    0.75;  // there a client that polls keeps the locks to itself, with no hand-over
constexpr double long_queue_over_short = 0.8;
constexpr double writes_a_second = 1;
}  // namespace bound

constexpr auto hold = 2ms;
constexpr auto work_of_transfer = 10ms;

struct Scale {
    std::size_t clients = 12;
    std::size_t short_queue = 128;
    std::size_t long_queue = 1280;
    std::chrono::milliseconds time_for_gaps = 8s;
    std::chrono::milliseconds time_for_transfers = 4s;
    std::chrono::milliseconds time_for_queue = 6s;
};

constexpr Scale quick_scale{2, 2, 4, 40ms, 40ms, 40ms};

void print_gaps(const Scale& scale, Judge& judge) {
    const test::RedisServer server;
    std::mutex mutex;
    Turns turns;
    const auto take_turn = [&](LockOperations& locks, std::size_t number, const LockOptions& how) {
        const auto guard = locks.lock("turns", how);
        const auto got = monotonic_now();
        std::this_thread::sleep_for(hold);
        const std::lock_guard lock{mutex};
        turns.push_back({number, got, monotonic_now()});
    };
    Crowd crowd{scale.clients, server.url(), patient, take_turn};
    std::this_thread::sleep_for(scale.time_for_gaps);
    crowd.end();
    const Gaps gaps = gaps_in(turns);
    std::cout << "Gaps.\n\n| turns | gaps | length, ms | period, ms | cost, % of the turns | bound | |\n"
                 "|---|---|---|---|---|---|---|\n| "
              << turns.size() << " | " << gaps.count << " | " << gaps.length.count() << " | "
              << gaps.period.count() << " | " << gaps.percent() << " | " << bound::percent_for_gaps << " | "
              << judge.judge(gaps.count >= 2 && gaps.percent() <= bound::percent_for_gaps) << " |\n";
}

struct Transfers {
    double rate = 0;
    std::size_t fewest = 0;  ///< Of one client. Polling is fast where one client keeps the locks to itself.
};

Transfers count_transfers(const Scale& scale, std::chrono::milliseconds round_trip, bool hand_off) {
    const test::RedisServer server;
    test::Relay relay{server.port()};
    relay.delay(test::Relay::Way::both, round_trip / 2, round_trip / 2);
    ClientOptions options = patient;
    options.hand_off = hand_off;
    std::vector<std::atomic<std::size_t>> transfers_of(scale.clients);
    const auto transfer = [&](LockOperations& locks, std::size_t number, const LockOptions& how) {
        DistributedMutex from{locks, number % 2 == 0 ? "account:1" : "account:2", how};
        DistributedMutex to{locks, number % 2 == 0 ? "account:2" : "account:1", how};
        const std::scoped_lock both{from, to};
        std::this_thread::sleep_for(work_of_transfer);
        ++transfers_of[number];
    };
    const auto begin = monotonic_now();
    Crowd crowd{scale.clients, round_trip > 0ms ? relay.url() : server.url(), options, transfer};
    std::this_thread::sleep_for(scale.time_for_transfers);
    const std::vector<std::size_t> counts(transfers_of.begin(), transfers_of.end());
    const double rate = a_second(std::reduce(counts.begin(), counts.end()), monotonic_now() - begin);
    crowd.end();
    return {rate, std::ranges::min(counts)};
}

void print_transfers(const Scale& scale, Judge& judge) {
    std::cout << "\nTransfers a second.\n\n| delay of a round trip, ms | hand-off | fewest of a client | "
                 "polling | fewest of a client | ratio | bound | |\n"
                 "|---|---|---|---|---|---|---|---|\n";
    for (const auto round_trip : {2ms, 0ms}) {
        const Transfers queueing = count_transfers(scale, round_trip, true);
        const Transfers polling = count_transfers(scale, round_trip, false);
        const double ratio = queueing.rate / polling.rate;
        const double least = round_trip > 0ms ? bound::hand_off_over_polling : bound::on_loopback;
        std::cout << "| " << round_trip.count() << " | " << queueing.rate << " | " << queueing.fewest << " | "
                  << polling.rate << " | " << polling.fewest << " | " << ratio << " | " << least << " | "
                  << judge.judge(ratio >= least) << " |\n";
    }
}

/// Prints the first cells of a row, and returns the turns a second.
double print_queue(std::size_t clients, std::chrono::milliseconds time) {
    const test::RedisServer server;
    const OwnCpuTime cpu;
    std::vector<std::size_t> turns_of(clients);
    std::atomic<std::size_t> served = 0;
    std::atomic<std::size_t> turns = 0;
    const auto take_turn = [&](LockOperations& locks, std::size_t number, const LockOptions& how) {
        const auto guard = locks.lock("turns", how);
        std::this_thread::sleep_for(hold);
        if (++turns_of[number] == 1) ++served;
        ++turns;
    };
    Crowd crowd{clients, server.url(), patient, take_turn};
    // With its first turn, a client has all its connections and threads.
    if (!test::poll_until([&] { return served == clients; }, 1min)) {
        crowd.end();
        throw std::runtime_error("some clients get no turn");
    }
    const auto cpu_before = cpu.now();
    const auto begin = monotonic_now();
    turns = 0;
    std::this_thread::sleep_for(time);
    const std::size_t counted = turns;
    const double rate = a_second(counted, monotonic_now() - begin);
    const double cpu_ms = (cpu.now() - cpu_before) / std::chrono::duration<double>{1ms};
    crowd.end();
    std::cout << "| " << clients << " | " << rate << " | " << cpu_ms / static_cast<double>(counted) << " | ";
    return rate;
}

void print_queues(const Scale& scale, Judge& judge) {
    std::cout << "\nThe length of the queue.\n\n"
                 "| clients | turns a second | processor time for each, ms | ratio of turns | bound | |\n"
                 "|---|---|---|---|---|---|\n";
    const double with_few = print_queue(scale.short_queue, scale.time_for_queue);
    std::cout << "| | |\n";
    const double ratio = print_queue(scale.long_queue, scale.time_for_queue) / with_few;
    std::cout << ratio << " | " << bound::long_queue_over_short << " | "
              << judge.judge(ratio >= bound::long_queue_over_short) << " |\n";
}

/// A client that waits for a lock whose holder sends nothing.
class Standby {
  public:
    void begin_count() {
        writes_before_ = server_.writes();
        begin_ = monotonic_now();
    }

    void print(Judge& judge) {
        const auto time = monotonic_now() - begin_;
        const double rate = a_second(server_.writes() - writes_before_, time);
        waiter_.end();
        std::cout << "\nAn idle waiter.\n\n| seconds | writes a second | bound | |\n|---|---|---|---|\n| "
                  << time / 1s << " | " << rate << " | " << bound::writes_a_second << " | "
                  << judge.judge(rate <= bound::writes_a_second) << " |\n";
    }

  private:
    static void wait(LockOperations& locks, std::size_t /*number*/, const LockOptions& how) {
        const auto guard = locks.lock("leader", how);
    }

    const test::RedisServer server_;
    DistributedLock<HiredisConnection> leader_{HiredisConnection{server_.url()}, patient};
    const LockToken token_ = leader_.acquire("leader", {.ttl = 1h});
    Crowd waiter_{1, server_.url(), patient, wait};
    std::size_t writes_before_ = 0;
    std::chrono::nanoseconds begin_{};
};

bool measure(bool quick) {
    allow_all_descriptors();
    widen_futex_table();
    const Scale scale = quick ? quick_scale : Scale{};
    Judge judge;
    std::cout << std::fixed << std::setprecision(2) << std::unitbuf;
    // Its writes are seconds apart, so it waits beside all else. Those of its arrival do not count.
    Standby standby;
    print_gaps(scale, judge);
    standby.begin_count();
    print_transfers(scale, judge);
    print_queues(scale, judge);
    standby.print(judge);
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_waiting", usage, {argv + 1, argv + argc}, measure);
}
