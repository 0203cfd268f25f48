// A token proves a tenure, a key names a lock; one is never taken for the other.
// EXPECT: no matching function|no matching member function|cannot convert|could not convert

#include <kunci/locks.hpp>

bool use(kunci::LockOperations& locks) {
    const kunci::LockToken token = locks.acquire("daily-notif");
#ifdef REJECT
    return locks.try_acquire(token).has_value();
#else
    return locks.try_acquire("daily-recap").has_value();
#endif
}
