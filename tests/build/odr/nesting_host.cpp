// A shared library has its own copy of all that is hidden. It must still know which locks its thread holds.

#include <kunci/kunci.hpp>
#include <kunci/recursive_mutex.hpp>
#include <kunci/testing.hpp>

#include "nesting_library.hpp"

#include <mutex>

int main() {  // NOLINT(bugprone-exception-escape): that fails the test
    const kunci::testing::InMemoryServer server{kunci::SystemClock::instance()};
    kunci::DistributedLock locks{server.connect()};
    kunci::RecursiveMutex account{locks, "account"};
    const std::lock_guard outermost{account};
    return locks_account_again(locks) ? 0 : 1;
}
