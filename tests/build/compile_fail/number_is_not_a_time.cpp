// A plain 30 could mean seconds or milliseconds, so the compiler must ask for the unit.
// EXPECT: write 30s
// POINTS AT: 30,

#include <kunci/locks.hpp>

#include <chrono>
#include <type_traits>

using namespace std::chrono_literals;

// Generic code must not conclude that a number would do.
static_assert(!std::is_convertible_v<int, kunci::TimeSpan>);
static_assert(!std::is_constructible_v<kunci::TimeSpan, double>);

kunci::LockGuard use(kunci::LockOperations& locks) {
#ifdef REJECT
    return locks.lock("daily-notif", {.ttl = 30, .wait_timeout = 2s});
#else
    return locks.lock("daily-notif", {.ttl = 30s, .wait_timeout = 2s});
#endif
}
