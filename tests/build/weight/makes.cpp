// A file that connects, makes the locks and takes one.

#include <kunci/hiredis.hpp>

#include <chrono>

using namespace std::chrono_literals;

bool is_my_turn(const char* url) {
    kunci::DistributedLock locks{kunci::HiredisConnection{url}};
    const auto guard = locks.try_lock("daily-notif", {.ttl = 30s, .hold_at_least = 10s});
    return guard && !guard->stop_token().stop_requested();
}
