// One lock on five independent servers. Two of them fail in the middle, and the work goes on.
// Usage: redlock <url>...
// tests/support/launchers/with_five_servers starts the servers, and stops two.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <mutex>
#include <stop_token>
#include <string>
#include <vector>

using namespace std::chrono_literals;

namespace {

/// Stands for work of some length, which ends early when the lock is lost.
void work(kunci::Duration length, const std::stop_token& lost) {
    std::mutex mutex;
    std::condition_variable_any changed;
    std::unique_lock lock{mutex};
    changed.wait_for(lock, lost, length, [] { return false; });
}

}  // namespace

int main(int argc, char** argv) {
    const std::vector<std::string> urls(argv + 1, argv + argc);
    const kunci::TimeSpan longest_key_life = 0s;  // only because these servers have just been started
    // [redlock]
    // An odd number of servers. A restarted server may have lost its locks, so it must wait before it votes.
    kunci::Redlock locks{urls, {.min_uptime = longest_key_life}};
    auto guard = locks.lock("payment:42", {.ttl = 5s, .wait_timeout = 2s});
    // [/redlock]
    std::printf("payment:42 is locked; stop two servers, and press Enter\n");
    std::fflush(stdout);
    std::getchar();

    work(guard.remaining(), guard.stop_token());  // without the others' refreshes the lock would end with it
    const bool held = guard.held();
    const bool released = guard.release();
    const bool again = locks.try_with_lock("payment:42", {}, [] {});
    std::printf("with two servers less: still held: %d, released: %d, locked again: %d\n", held, released,
                again);
    return held && released && again ? 0 : 1;
}
