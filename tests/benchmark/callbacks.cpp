// What a crowd of waiting calls costs the callback client. See --help.
#include <kunci/callback.hpp>
#include <kunci/hiredis.hpp>

#include "judge.hpp"
#include "program.hpp"
#include "server.hpp"
#include "support/answer.hpp"
#include "support/process_facts.hpp"
#include "times.hpp"

#include <chrono>
#include <cstddef>
#include <iomanip>
#include <iostream>
#include <latch>
#include <stdexcept>
#include <string_view>

namespace kunci::benchmark {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view usage = R"(usage: kunci_benchmark_callbacks [--quick]

What 10 000 calls of a CallbackLockClient cost that wait for one lock, which another client holds. Then that one
releases, and the calls get the lock one after the other.

A cycle takes and releases an unrelated lock through the same client, each time until the callback has run. Its time is
the median of 1000 cycles: before the calls begin, while they wait, and while they are served. While they wait, it may
take three times its usual time, and the process may have no more threads than with one call. There are five rounds.

It starts a redis-server of its own, or uses the one that KUNCI_REDIS_URL names. The result is 1 if a bound is missed;
on a busy machine that may be the machine. --quick only shows that everything runs.
)";

template <typename Value>
Value result_of(const test::Answer<Value>& answer) {
    answer.error().rethrow();
    return answer.take();
}

/// Returns the median, in microseconds.
double time_unrelated_lock(CallbackLockClient& locks, int cycles) {
    TimesInUs times;
    for (int i = 0; i < cycles; ++i) {
        const auto stopwatch = times.start();
        const test::Answer<CallbackLockGuard> locked;
        locks.lock("unrelated", {}, locked);
        const test::Answer<bool> released;
        result_of(locked).release(released);
        if (!result_of(released)) throw std::runtime_error("the lock was not ours");
    }
    return times.p50();
}

struct Round {
    double usual;  ///< The time of a cycle before any call waits.
    double while_waiting;
    double while_served;
    std::size_t threads_for_one;
    std::size_t threads_for_all;
    double serving_all;  ///< In milliseconds, from the release on.
};

Round run_round(CallbackLockClient& locks, RedisLock& holder, std::ptrdiff_t waiters, int cycles) {
    Round round{};
    LockToken held = holder.acquire("crowded", {.ttl = 10min, .wait_timeout = 1min});
    round.usual = time_unrelated_lock(locks, cycles);

    std::latch served{waiters};
    const auto wait = [&] {
        locks.lock("crowded", {.wait_timeout = 10min},
                   [&](const CallbackError& error, const CallbackLockGuard&) {
                       error.rethrow();
                       served.count_down();
                   });
    };
    wait();
    time_unrelated_lock(locks, cycles);  // meanwhile the subscription connects, which takes a thread
    round.threads_for_one = test::threads_of_this_process();
    for (std::ptrdiff_t i = 1; i < waiters; ++i) wait();
    round.while_waiting = time_unrelated_lock(locks, cycles);
    round.threads_for_all = test::threads_of_this_process();

    TimesInMs serving;
    serving.measure([&] {
        if (!holder.release(held)) throw std::runtime_error("the lock was not ours");
        round.while_served = time_unrelated_lock(locks, cycles);
        served.wait();
    });
    round.serving_all = serving.p50();
    return round;
}

bool measure(bool quick) {
    const Server server;
    RedisLock holder{HiredisConnection{server.url()}, patient};
    CallbackLockClient locks{HiredisConnection{server.url()}, patient};
    const std::ptrdiff_t waiters = quick ? 50 : 10'000;
    Judge judge;
    std::cout << std::fixed << std::setprecision(0) << waiters << " calls wait for one lock.\n\n"
              << "| cycle, us | while they wait | while they are served | threads for one | for all | all "
                 "served, ms | |\n"
              << "|---|---|---|---|---|---|---|\n";
    for (int i = 0; i < (quick ? 1 : 5); ++i) {
        const Round round = run_round(locks, holder, waiters, quick ? 20 : 1000);
        const bool is_kept =
            round.while_waiting <= 3 * round.usual && round.threads_for_all <= round.threads_for_one;
        std::cout << "| " << round.usual << " | " << round.while_waiting << " | " << round.while_served
                  << " | " << round.threads_for_one << " | " << round.threads_for_all << " | "
                  << round.serving_all << " | " << judge.judge(is_kept) << " |\n";
    }
    return judge.all_kept();
}

}  // namespace
}  // namespace kunci::benchmark

int main(int argc, char** argv) {
    using namespace kunci::benchmark;
    return run_program("kunci_benchmark_callbacks", usage, {argv + 1, argv + argc}, measure);
}
