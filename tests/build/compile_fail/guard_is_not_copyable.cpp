// Two guards of one tenure would release it twice; a guard is moved.
// EXPECT: deleted.*LockGuard|LockGuard.*deleted

#include <kunci/locks.hpp>

#include <utility>

bool use(kunci::LockOperations& locks) {
    auto guard = locks.lock("daily-notif");
#ifdef REJECT
    auto second = guard;
#else
    auto second = std::move(guard);
#endif
    return second.held();
}
