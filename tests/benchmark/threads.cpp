// What threads lose or win by sharing one connection. See --help.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "by_hand.hpp"
#include "program.hpp"
#include "runs.hpp"
#include "server.hpp"

#include <algorithm>
#include <atomic>
#include <barrier>
#include <chrono>
#include <cstddef>
#include <functional>
#include <initializer_list>
#include <iomanip>
#include <iostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;
using Locks = DistributedLock<HiredisConnection>;

constexpr std::string_view usage =
    R"(usage: kunci_benchmark_threads [--quick]

How many locks a second are taken and given back by 1 to 64 threads, each with a key of its own: by hand with
hiredis and with kunci through a connection each, and through one connection that all of them share. The runs take turns,
and ratios are medians of what each came to, measured by the one by hand that went before it. Fairness is the fewest locks of
a thread for the most of one. There are no bounds. --quick only shows that everything runs.

It starts a redis-server of its own, or asks the one that KUNCI_REDIS_URL names.
)";

struct Scale {
    int rounds = 5;
    std::chrono::milliseconds time = 500ms;  ///< Of each run.
};

struct Run {
    double each_second = 0;
    double fairness = 0;  ///< The fewest cycles of a thread for the most of one.
};

/// Lets so many threads repeat `cycle(thread)` for that time.
Run run(std::size_t threads, std::chrono::milliseconds time,
        const std::function<void(std::size_t thread)>& cycle) {
    std::vector<long> cycles(threads);
    std::atomic<bool> over = false;
    std::barrier start{static_cast<std::ptrdiff_t>(threads) + 1};
    std::vector<std::jthread> crew;
    for (std::size_t t = 0; t < threads; ++t) {
        crew.emplace_back([&, t] {
            cycle(t);  // connects
            start.arrive_and_wait();
            long count = 0;
            for (; !over; ++count) cycle(t);
            cycles[t] = count;
        });
    }
    start.arrive_and_wait();
    const auto begun = std::chrono::steady_clock::now();
    std::this_thread::sleep_for(time);
    over = true;
    crew.clear();
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begun;
    long total = 0;
    for (const long count : cycles) total += count;
    const auto [fewest, most] = std::ranges::minmax(cycles);
    return {static_cast<double>(total) / took.count(),
            static_cast<double>(fewest) / static_cast<double>(std::max(most, 1L))};
}

/// A way for threads to take locks and give them back.
struct Way {
    std::string_view name;
    std::function<void(std::size_t thread)> cycle;
    Runs each_second = {};
    Runs fairness = {};

    void add(const Run& run) {
        each_second.add(run.each_second);
        fairness.add(run.fairness);
    }
};

/// What the ways have in common: a key for each thread.
class Crowd {
  public:
    static constexpr std::size_t most = 64;

    explicit Crowd(const std::string& url) : shared_{HiredisConnection{url}, patient} {
        while (apart_.size() < most) {
            apart_.emplace_back(HiredisConnection{url}, patient);
            by_hand_.emplace_back(url);
        }
    }

    /// The first is what the others are measured by.
    [[nodiscard]] std::vector<Way> ways() {
        return {{"by hand", [this](std::size_t thread) { by_hand_[thread].cycle(key(thread)); }},
                {"one connection each", [this](std::size_t thread) { cycle(apart_[thread], thread); }},
                {"one for all", [this](std::size_t thread) { cycle(shared_, thread); }}};
    }

  private:
    // A busy machine makes it slow, not wrong.
    static inline const ClientOptions patient{.operation_timeout = 1min};

    static std::string key(std::size_t thread) { return "kunci-benchmark-" + std::to_string(thread); }
    static void cycle(Locks& locks, std::size_t thread) {
        auto token = locks.acquire(key(thread), {.ttl = 30s});
        if (!locks.release(token)) throw std::runtime_error(key(thread) + " was not ours");
    }

    Locks shared_;
    std::vector<Locks> apart_;
    std::vector<ByHand> by_hand_;
};

void print(std::size_t threads, const std::vector<Way>& ways) {
    for (const Way& each : ways) {
        std::cout << "| " << threads << " | " << each.name << " | " << std::setprecision(0)
                  << each.each_second << " | " << std::setprecision(2)
                  << each.each_second.ratio_to(ways.front().each_second) << " | " << each.fairness.median()
                  << " |\n"
                  << std::flush;
    }
}

void measure(const std::string& url, const Scale& scale) {
    Crowd crowd{url};
    std::cout << "| threads | | locks/s: median | min | max | to by hand | fairness |\n"
                 "|---|---|---|---|---|---|---|\n"
              << std::fixed;
    for (const std::size_t threads : std::initializer_list<std::size_t>{1, 2, 4, 8, 16, Crowd::most}) {
        auto ways = crowd.ways();
        for (int round = 0; round < scale.rounds; ++round) {
            for (Way& each : ways) each.add(run(threads, scale.time, each.cycle));
        }
        print(threads, ways);
    }
}

bool measure(bool quick) {
    const Scale scale = quick ? Scale{.rounds = 1, .time = 50ms} : Scale{};
    measure(Server{}.url(), scale);
    return true;  // it has no bounds
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_threads", usage, {argv + 1, argv + argc},
                       [](bool quick) { return measure(quick); });
}
