#include "other.hpp"

#include <chrono>

bool takes_the_lock(kunci::LockOperations& locks) {
    return locks.try_acquire("daily-notif", {.ttl = std::chrono::seconds{30}}).has_value();
}
