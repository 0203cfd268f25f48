// A job is fired on three servers at once; exactly one runs it, the others skip at once.
#include <kunci/hiredis.hpp>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <latch>
#include <stop_token>
#include <thread>
#include <vector>

using namespace std::chrono_literals;

namespace {

// Keeps the three servers of this example together, so that none comes when the job is over already.
std::latch everybody_tried{3};

/// Stands for hours of work, which end early when the lock is lost.
void send_notifications(const std::stop_token& lost) {
    everybody_tried.arrive_and_wait();
    for (int i = 0; i < 100 && !lost.stop_requested(); ++i) std::this_thread::yield();
}

// [daily_job]
/// Returns false if another server runs the job, or did so just now. Throws kunci::LeaseLost after a loss.
bool daily_job(kunci::LockOperations& locks) {
    return locks.try_with_lock("daily-notif", {.ttl = 30s, .hold_at_least = 10s},
                               [](const std::stop_token& lost) {
                                   send_notifications(lost);  // `lost` stops if the lock is lost
                               });
}
// [/daily_job]

}  // namespace

int main(int argc, char** argv) {
    const char* url = argc > 1 ? argv[1] : "redis://127.0.0.1:6379/0";
    std::atomic<int> ran = 0;
    std::atomic<int> skipped = 0;
    {
        std::vector<std::jthread> servers;
        for (int i = 0; i < 3; ++i) {
            servers.emplace_back([&] {
                kunci::RedisLock locks{url};
                if (daily_job(locks)) {
                    ++ran;
                } else {
                    ++skipped;
                    everybody_tried.count_down();
                }
            });
        }
    }
    std::printf("%d of 3 servers ran it, %d skipped it\n", ran.load(), skipped.load());
    return ran == 1 && skipped == 2 ? 0 : 1;
}
