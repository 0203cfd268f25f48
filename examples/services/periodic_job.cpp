// Periodic jobs in a service of three instances: one at an interval, with a test that needs no Redis, and one on the clock.
#include <kunci/hiredis.hpp>
#include <kunci/run_every.hpp>
#include <kunci/testing.hpp>

#include "on_the_clock.hpp"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <exception>
#include <functional>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

using namespace std::chrono_literals;

namespace {

using Send = std::function<void(const std::stop_token&)>;

// [every]
/// Each instance of the service calls this on a thread of its own. It returns when `shutdown` stops.
void send_digests(const std::stop_token& shutdown, kunci::LockOperations& locks, kunci::TimeSpan period,
                  const Send& send) {
    kunci::run_every(locks, "digest", period, {.cancel = shutdown}, [&](const std::stop_token& stop) {
        try {
            send(stop);  // `stop` stops at the shutdown, or if the lock is lost
        } catch (const std::exception& error) {
            std::fprintf(stderr, "no digest this time: %s\n", error.what());
        }
    });
}
// [/every]

// [timer]
/// Each instance calls this on a thread of its own. It returns when `shutdown` stops.
void send_invoices_at_night(const std::stop_token& shutdown, kunci::LockOperations& locks,
                            const std::function<bool(const std::stop_token&)>& send) {
    on_the_clock::Job job{.key = "invoices", .period = 24h, .offset = 2h + 30min, .work = send};
    std::mutex mutex;
    std::unique_lock lock{mutex};
    std::condition_variable_any timer;
    do {
        try {
            on_the_clock::run_if_due(locks, job, {.cancel = shutdown});
        } catch (const std::exception& error) {  // of the work, or Redis is down
            std::fprintf(stderr, "the invoices may be late: %s\n", error.what());
        }
    } while (!timer.wait_for(lock, shutdown, 1min, [&] { return shutdown.stop_requested(); }));
}
// [/timer]

bool three_instances_take_three_periods_for_four_runs(const std::string& url) {
    std::atomic<int> runs = 0;
    const auto begin = std::chrono::steady_clock::now();
    std::vector<std::jthread> instances(3);
    for (std::jthread& each : instances) {
        each = std::jthread{[&](const std::stop_token& shutdown) {
            kunci::RedisLock locks{url};
            send_digests(shutdown, locks, 200ms, [&](const std::stop_token&) {
                ++runs;
                runs.notify_one();
            });
        }};
    }
    for (int seen = 0; seen < 4; seen = runs) runs.wait(seen);
    return std::chrono::steady_clock::now() - begin >= 3 * 199ms;  // the server counts whole milliseconds
}

bool a_daily_job_runs_four_times_in_three_days() {
    // [test]
    kunci::testing::ManualClock clock;
    kunci::testing::InMemoryServer server{clock};
    kunci::DistributedLock locks{server.connect(), clock};
    std::atomic<int> runs = 0;
    const std::jthread service{[&](const std::stop_token& shutdown) {
        send_digests(shutdown, locks, 24h, [&](const std::stop_token&) { ++runs; });
    }};
    const bool has_started = clock.await_waiters("digest");  // the first run is over
    return has_started && clock.advance_in_steps(72h) && runs == 4;
    // [/test]
}

bool a_run_on_the_clock_is_repeated_after_a_shutdown() {
    kunci::testing::InMemoryServer server;
    kunci::DistributedLock locks{server.connect()};
    int runs = 0;
    for (int deploy = 0; deploy < 2; ++deploy) {
        std::stop_source shutdown;
        send_invoices_at_night(shutdown.get_token(), locks, [&](const std::stop_token& stop) {
            ++runs;
            shutdown.request_stop();
            return !stop.stop_requested();
        });
    }
    return runs == 2;
}

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    const bool keeps_period = three_instances_take_three_periods_for_four_runs(url);
    const bool passes_test = a_daily_job_runs_four_times_in_three_days();
    const bool repeats = a_run_on_the_clock_is_repeated_after_a_shutdown();
    std::printf("keeps the period: %d, passes the test: %d, repeats a run: %d\n", keeps_period, passes_test,
                repeats);
    return keeps_period && passes_test && repeats ? 0 : 1;
}
