// What many locks cost that one client holds at once. See --help.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "judge.hpp"
#include "lives.hpp"
#include "own_cpu_time.hpp"
#include "program.hpp"
#include "support/process_facts.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"

#include <malloc.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <iomanip>
#include <iostream>
#include <list>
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
    R"(usage: kunci_benchmark_held [--quick]

What it costs to hold many locks at once, each by a guard that keeps it alive: 100 000 of them for 2 minutes with a TTL of
30 s, and 10 000 for 30 s with a TTL of 10 s over a link of 1 ms there and back. None may be lost.

On the direct link also: how many threads that takes (3); how much resident memory each lock (less than 400 bytes); and how much
processor time of the process each refresh while nothing else is done (at most 10 us), counted by the server. The result is
1 if a bound is missed. --quick only shows that everything runs.

Last, the server hangs while 100 000 locks are held and the observer takes 1 ms for each loss: how many threads the client
then has at most (50), and how long after the end of its lease the latest stop token stops (250 ms).

It starts redis-servers of its own.
)";

struct Scale {
    std::size_t locks;
    TimeSpan ttl;
    std::chrono::seconds time;  ///< For which all are held.
};

/// How many the server has seen so far. Each refresh sets the time to live of one key, by whatever script.
double refreshes(const test::RedisServer& server) {
    return static_cast<double>(server.executed("pexpire"));
}

struct Costs {
    std::size_t lost = 0;
    double threads = 0;       ///< Of the client.
    double bytes = 0;         ///< Resident, of each lock.
    double refreshes = 0;     ///< While nothing else was done.
    double microseconds = 0;  ///< Of processor time, of each refresh.
};

Costs hold(const test::RedisServer& server, const std::string& url, const Scale& scale) {
    const OwnCpuTime cpu_time;
    const auto threads_before = static_cast<double>(test::threads_of_this_process());
    ClientOptions options = patient;
    options.label.clear();  // so that the memory does not depend on the name of the host
    DistributedLock locks{HiredisConnection{url}, options};
    std::vector<LockGuard> guards{};
    guards.push_back(locks.lock("first", {.ttl = scale.ttl}));  // what the client has once is not counted
    ::malloc_trim(0);
    const auto bytes_before = static_cast<double>(test::resident_bytes());
    guards.reserve(scale.locks + 1);
    while (guards.size() <= scale.locks)
        guards.push_back(locks.lock("stock:" + std::to_string(100'000 + guards.size()), {.ttl = scale.ttl}));

    const double refreshes_before = refreshes(server);
    const auto cpu_before = cpu_time.now();
    std::this_thread::sleep_for(scale.time);
    const std::chrono::duration<double, std::micro> cpu = cpu_time.now() - cpu_before;
    Costs costs{.refreshes = refreshes(server) - refreshes_before};
    costs.microseconds = cpu.count() / std::max(costs.refreshes, 1.0);
    costs.threads = static_cast<double>(test::threads_of_this_process()) - threads_before;
    costs.bytes =
        (static_cast<double>(test::resident_bytes()) - bytes_before) / static_cast<double>(scale.locks);
    costs.lost = static_cast<std::size_t>(std::ranges::count(guards, false, &LockGuard::held));
    return costs;
}

void measure_direct(const Scale& scale, Judge& judge) {
    const test::RedisServer server;
    const Costs costs = hold(server, server.url(), scale);
    std::cout << scale.locks << " locks held for " << scale.time.count() << " s, " << costs.refreshes
              << " refreshes.\n\n"
              << "| | | bound | |\n|---|---|---|---|\n"
              << "| locks lost | " << costs.lost << " | 0 | " << judge.judge(costs.lost == 0) << " |\n"
              << "| threads: refresher, loss timer, callback executor | " << costs.threads << " | 3 | "
              << judge.judge(costs.threads <= 3) << " |\n"
              << "| resident bytes, each lock | " << costs.bytes << " | 400 | "
              << judge.judge(costs.bytes < 400) << " |\n"
              << "| processor time, each refresh | " << std::setprecision(1) << costs.microseconds
              << " us | 10 us | " << judge.judge(costs.microseconds <= 10) << " |\n"
              << std::setprecision(0) << std::flush;
}

void measure_distant(const Scale& scale, Judge& judge) {
    const test::RedisServer server;
    test::Relay link{server.port()};
    link.delay(test::Relay::Way::to_server, 1ms, 1ms);
    const Costs costs = hold(server, link.url(), scale);
    std::cout << "\nOver a link of 1 ms there and back, " << scale.locks << " locks held for "
              << scale.time.count() << " s: " << costs.lost << " lost, " << judge.judge(costs.lost == 0)
              << ".\n";
}

/// Takes its time for a loss, one at a time, as a logger does.
struct SlowObserver final : Observer {
    void on_event(const Event& event) override {
        if (!event.is_loss() || !is_slow) return;
        const std::lock_guard lock{mutex};
        std::this_thread::sleep_for(1ms);
    }

    std::mutex mutex;
    std::atomic<bool> is_slow{true};
};

void measure_losses(std::size_t count, TimeSpan ttl, Judge& judge) {
    test::RedisServer server;
    SlowObserver observer;
    const std::size_t threads_before = test::threads_of_this_process();
    RedisLock locks{server.url(), {.operation_timeout = patient.operation_timeout, .observer = &observer}};
    std::vector<LockGuard> guards;
    std::vector<Duration> delays(count);
    std::atomic<std::size_t> stopped{0};
    std::list<std::stop_callback<std::function<void()>>> callbacks;
    guards.reserve(count);
    for (std::size_t i = 0; i < count; ++i) {
        guards.push_back(locks.lock("stock:" + std::to_string(i), {.ttl = ttl}));
        callbacks.emplace_back(guards[i].stop_token(), [&, i] {
            delays[i] = locks.now() - guards[i].valid_until();
            ++stopped;
        });
    }
    server.pause();
    std::size_t threads = 0;
    for (; stopped < count; std::this_thread::sleep_for(5ms))
        threads = std::max(threads, test::threads_of_this_process() - threads_before);
    observer.is_slow = false;
    server.resume();
    const std::chrono::duration<double, std::milli> latest = std::ranges::max(delays);
    std::cout << "\n"
              << count << " locks lost, with an observer that takes 1 ms for each.\n\n"
              << "| | | bound | |\n|---|---|---|---|\n"
              << "| threads, at most | " << threads << " | 50 | " << judge.judge(threads <= 50) << " |\n"
              << "| the latest stop token, after its lease | " << latest.count() << " ms | 250 ms | "
              << judge.judge(latest <= 250ms) << " |\n";
}

bool measure(bool quick) {
    Judge judge;
    std::cout << std::fixed << std::setprecision(0);
    measure_direct(quick ? Scale{50, 30s, 1s} : Scale{100'000, 30s, 120s}, judge);
    measure_distant(quick ? Scale{50, 30s, 1s} : Scale{10'000, 10s, 30s}, judge);
    measure_losses(quick ? 50 : 100'000, quick ? 2s : 15s, judge);
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_held", usage, {argv + 1, argv + argc}, measure);
}
