// A periodic job in a service: of three instances, one runs it in each period. And a test of that, without Redis.
#include <kunci/hiredis.hpp>
#include <kunci/run_every.hpp>
#include <kunci/testing.hpp>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <exception>
#include <functional>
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

// [date]
/// Returns true for one caller on each date of UTC. Call it from a timer, as often as you like.
bool is_first_today(kunci::LockOperations& locks) {
    const auto today = std::chrono::floor<std::chrono::days>(std::chrono::system_clock::now());
    const std::string day = std::to_string(today.time_since_epoch().count());
    return locks.try_acquire("invoices:day-" + day, {.ttl = 48h}).has_value();  // never released
}
// [/date]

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

}  // namespace

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    const bool keeps_period = three_instances_take_three_periods_for_four_runs(url);
    const bool passes_test = a_daily_job_runs_four_times_in_three_days();
    kunci::RedisLock locks{url};
    int firsts = 0;
    for (int i = 0; i < 5; ++i) firsts += is_first_today(locks) ? 1 : 0;
    std::printf("keeps the period: %d, passes the test: %d, first today: %d of 5\n", keeps_period,
                passes_test, firsts);
    return keeps_period && passes_test && firsts <= 2 ? 0 : 1;  // 0 if it has run today; 2 at midnight
}
