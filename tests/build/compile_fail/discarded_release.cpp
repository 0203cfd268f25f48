// Whether the lock was still ours at its release is an answer that somebody should look at.
// EXPECT: ignoring return value

#include <kunci/locks.hpp>

bool use(kunci::LockOperations& locks) {
    const kunci::LockToken token = locks.acquire("daily-notif");
#ifdef REJECT
    locks.release(token);
#else
    return locks.release(token);
#endif
}
