// A shared library with hidden symbols, which is given locks and links nothing of kunci.

#include "nesting_library.hpp"

#include <kunci/recursive_mutex.hpp>

#include <mutex>

bool locks_account_again(kunci::LockOperations& locks) {
    kunci::RecursiveMutex mutex{locks, "account"};
    const std::unique_lock nested{mutex, std::try_to_lock};
    return nested.owns_lock() && mutex.held();
}
