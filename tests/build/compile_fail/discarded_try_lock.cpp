// A lock that nobody keeps is released at once, which is never what was meant.
// EXPECT: ignoring return value

#include <kunci/locks.hpp>

bool use(kunci::LockOperations& locks) {
#ifdef REJECT
    locks.try_lock("daily-notif");
#else
    return locks.try_lock("daily-notif").was_free();
#endif
}
