// Releasing by the key alone would touch the lock of its current holder.
// EXPECT: no matching function|no matching member function|cannot convert|could not convert

#include <kunci/locks.hpp>

#include <string>

bool use(kunci::LockOperations& locks) {
    const std::string key = "daily-notif";
#ifdef REJECT
    return locks.release(key);
#else
    return locks.release(locks.acquire(key));
#endif
}
