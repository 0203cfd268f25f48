// A lock on the master that Redis Sentinel names. The master dies in the middle, and the lock is kept.
// Usage: sentinel <url>
// tests/support/launchers/with_sentinel starts the servers, and kills the master.
#include <kunci/hiredis.hpp>

#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <string>

using namespace std::chrono_literals;

int main(int argc, char** argv) {
    const std::string url = argc > 1 ? argv[1] : "redis+sentinel://127.0.0.1/mymaster";
    const char* variable = std::getenv("KUNCI_SENTINEL_PASSWORD");  // NOLINT(concurrency-mt-unsafe)
    const std::string password = variable != nullptr ? variable : "";
    // [sentinel]
    // "redis+sentinel://app:secret@s1,s2,s3/mymaster": user and password are for the master
    kunci::RedisLock locks{url, {.sentinel_password = password, .acknowledged_by = 1}};
    auto guard = locks.lock("payment:42", {.ttl = 100s, .wait_timeout = 40s});  // both outlast a failover
    // [/sentinel]
    std::printf("payment:42 is locked; stop the master, and press Enter\n");
    std::fflush(stdout);
    std::getchar();

    const auto next = locks.lock("payment:43", {.wait_timeout = 40s});  // waits for the new master
    const bool released = guard.release();  // true only if the new master has the lock
    std::printf("on the new master: payment:43 locked: %d, payment:42 still ours: %d\n", next.held(),
                released);
    return next.held() && released ? 0 : 1;
}
