// The smallest program that takes a lock. Start it twice at once: one process gets the lock.
// [hello]
#include <kunci/hiredis.hpp>

#include <iostream>
#include <thread>

using namespace std::chrono_literals;

int main() {
    kunci::RedisLock locks{"redis://127.0.0.1:6379"};
    const auto guard = locks.try_lock("report", {.ttl = 30s});  // empty if another process has the lock
    std::cout << (guard ? "got the lock" : "busy") << std::endl;
    if (guard) std::this_thread::sleep_for(2s);  // your work; the lock is refreshed in the background
}  // the guard releases the lock here, also after an exception
// [/hello]
