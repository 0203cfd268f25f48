// What typical uses cost a server: requests, commands and writes. See --help.
#include <kunci/hiredis.hpp>

#include "judge.hpp"
#include "program.hpp"
#include "runs.hpp"
#include "server_cost.hpp"
#include "support/monitor.hpp"
#include "support/redis_server.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <future>
#include <iomanip>
#include <iostream>
#include <mutex>
#include <stop_token>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_cost [--quick]

What a short lock, a busy lock, a leader and a standby cost their server. Requests are what clients send. Commands also
include what the scripts call, as INFO counts them. Writes are the changes that count towards a snapshot. The bounds are
for the commands. It also shows how the gaps of a busy lock lengthen waits. It takes eight minutes, in which it mostly
sleeps. --quick only shows that everything runs.

It starts redis-servers of its own.
)";

/// 500 000 commands in 31 days.
constexpr double free_plan_per_minute = 500'000.0 / (31 * 24 * 60);

struct Cost {
    double requests = 0;
    double commands = 0;
    double writes = 0;
};

/// Returns what happens on `server` during `action()`, divided by the result of `action()`.
Cost cost_of(const test::RedisServer& server, const auto& action) {
    test::Monitor monitor{server};
    const std::size_t writes_before = server.writes();
    const double commands_before = ServerCost{server}.commands;
    const double units = action();
    const double commands = ServerCost{server}.commands - commands_before - 1;  // less the first INFO
    const auto writes = static_cast<double>(server.writes() - writes_before);
    auto requests = monitor.stop();
    std::erase_if(requests, [](const auto& words) { return words.front() == "INFO"; });
    return {static_cast<double>(requests.size()) / units, commands / units, writes / units};
}

/// For each lock.
Cost short_lock(const LockOptions& options) {
    const test::RedisServer server;
    RedisLock locks{server.url()};
    locks.with_lock("k", options, [] {});  // loads the scripts
    return cost_of(server, [&] {
        constexpr int count = 1000;
        for (int i = 0; i < count; ++i) locks.with_lock("k", options, [] {});
        return count;
    });
}

/// For each turn of four clients that hold the lock for `hold`, and ask again at once.
Cost busy_lock(std::chrono::milliseconds hold, int counted_turns) {
    const test::RedisServer server;
    std::atomic<int> turns = 0;
    std::vector<std::jthread> clients(4);
    for (std::jthread& each : clients) {
        each = std::jthread{[&](const std::stop_token& stop) {
            RedisLock locks{server.url()};
            while (!stop.stop_requested()) {
                locks.with_lock("k", {.wait_timeout = 1min}, [hold] { std::this_thread::sleep_for(hold); });
                ++turns;
                turns.notify_one();
            }
        }};
    }
    const auto await_turns = [&turns](int count) {
        const int first = turns;
        for (int seen = first; seen < first + count; seen = turns) turns.wait(seen);
        return turns - first;
    };
    await_turns(std::min(counted_turns, 50));
    return cost_of(server, [&] { return await_turns(counted_turns); });
}

/// Prints how long eight threads wait, which hold one lock for 1 ms and ask again at once.
void print_waits(std::size_t client_count, bool hand_off, bool quick) {
    const test::RedisServer server;
    std::deque<RedisLock> clients;
    while (clients.size() < client_count)
        clients.emplace_back(server.url(), ClientOptions{.hand_off = hand_off});
    const TimePoint end = SteadyClock::now() + (quick ? 100ms : 10s);
    std::mutex mutex;
    std::vector<Duration> waits;
    const auto take_turns = [&](LockOperations& locks) {
        for (TimePoint start = SteadyClock::now(); start < end; start = SteadyClock::now()) {
            const LockGuard guard = locks.lock("k", {.wait_timeout = 1min});
            const std::lock_guard lock{mutex};
            waits.push_back(SteadyClock::now() - start);
            std::this_thread::sleep_for(1ms);
        }
    };
    std::vector<std::jthread> threads;
    while (threads.size() < 8)
        threads.emplace_back(take_turns, std::ref(clients[threads.size() % client_count]));
    threads.clear();
    std::cout << "| " << client_count << " | " << (hand_off ? "true" : "false") << " | "
              << percentile(waits, 50) / 1ms << " | " << percentile(waits, 99) / 1ms << " | "
              << std::ranges::max(waits) / 1ms << " |\n";
}

struct Service {
    std::string name;
    std::size_t instances = 1;
    ClientOptions client = {};
    LockOptions lock = {};
    double bound = 0;
};

/// For each minute in which the leader does nothing.
Cost idle_service(const Service& service, bool quick) {
    const test::RedisServer server;
    std::vector<std::jthread> instances(service.instances);
    for (std::jthread& each : instances) {
        each = std::jthread{[&](const std::stop_token& shutdown) {
            RedisLock locks{server.url(), service.client};
            LockOptions options = service.lock;
            options.cancel = shutdown;
            locks.run_as_leader("leader", options, [](const std::stop_token& step_down) {
                std::mutex mutex;
                std::unique_lock lock{mutex};
                std::condition_variable_any{}.wait(lock, step_down, [] { return false; });
            });
        }};
    }
    std::this_thread::sleep_for(quick ? 100ms : 15s);  // a new standby asks more often
    return cost_of(server, [quick] {
        const std::chrono::milliseconds time = quick ? 100ms : 400s;  // two refreshes with the longest ttl
        std::this_thread::sleep_for(time);
        return std::chrono::duration<double>{time} / 1min;
    });
}

bool measure(bool quick) {
    Judge judge;
    const auto print = [&judge](const std::string& name, const Cost& cost, double bound) {
        std::cout << "| " << name << " | " << cost.requests << " | " << cost.commands << " | " << cost.writes
                  << " | " << bound << ", " << judge.judge(cost.commands <= bound) << " |\n";
    };
    std::cout << std::fixed << std::setprecision(1)
              << "| for each lock | requests | commands | writes | bound |\n|---|---|---|---|---|\n";
    print("a short lock", short_lock({}), 4.4);
    print("with a fencing token", short_lock({.fencing = true}), 9.9);
    print("a reader", short_lock({.shared = true}), 15.4);
    print("a turn of a busy lock", busy_lock(60ms, quick ? 2 : 300), 55.8);
    print("a turn of a hot lock", busy_lock(2ms, quick ? 50 : 2000), 50.6);

    std::cout
        << "\n| clients | hand_off | median wait, ms | 99th percentile | longest |\n|---|---|---|---|---|\n";
    for (const std::size_t clients : {1U, 4U}) {
        for (const bool hand_off : {true, false}) print_waits(clients, hand_off, quick);
    }

    const std::vector<Service> services{
        {.name = "a leader", .bound = 280},
        {.name = "a leader without heartbeat", .client = {.heartbeat = false}, .bound = 28},
        {.name = "a leader and a standby", .instances = 2, .bound = 1160},
        // The options of examples/deployment/free_plan.cpp.
        {.name = "both, for a free plan",
         .instances = 2,
         .client = {.hand_off = false, .heartbeat = false},
         .lock = {.ttl = 10min, .retry_interval = 1min},
         .bound = free_plan_per_minute}};
    std::deque<std::future<Cost>> costs;
    for (const Service& each : services)
        costs.push_back(std::async(std::launch::async, idle_service, each, quick));
    std::cout << "\n| for each minute | requests | commands | writes | bound |\n|---|---|---|---|---|\n"
              << std::flush;
    for (std::size_t i = 0; i < services.size(); ++i)
        print(services[i].name, costs[i].get(), services[i].bound);
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_cost", usage, {argv + 1, argv + argc}, measure);
}
