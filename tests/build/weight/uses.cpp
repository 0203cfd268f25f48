// A file that uses locks which it is given.

#include <kunci/locks.hpp>

#include <chrono>
#include <string>

using namespace std::chrono_literals;

std::string check_out(kunci::LockOperations& locks, int user) {
    try {
        const auto guard = locks.lock("checkout:" + std::to_string(user), {.ttl = 10s, .wait_timeout = 2s});
        return guard.held() ? "done" : "lost";
    } catch (const kunci::LockAcquisitionFailed& busy) {
        return "busy after " + std::to_string(busy.attempts()) + " tries";
    }
}
