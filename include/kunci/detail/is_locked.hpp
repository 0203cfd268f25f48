#pragma once

// For assertions that a mutex is held: KUNCI_ASSERT(is_locked(mutex_)). A mutex does not name its owner, so this
// tells only that some thread holds it. It cannot show that the calling thread does not hold it.

#include <kunci/detail/small_mutex.hpp>

#include <pthread.h>

#include <mutex>

namespace kunci::detail {

/// Returns true if some thread holds `mutex`, and leaves it as it was.
[[nodiscard]] inline bool is_locked(std::mutex& mutex) noexcept {
    // `std::mutex::try_lock` is undefined for the owner, but POSIX defines that this call fails.
    if (::pthread_mutex_trylock(mutex.native_handle()) != 0) return true;
    ::pthread_mutex_unlock(mutex.native_handle());
    return false;
}

[[nodiscard]] inline bool is_locked(SmallMutex& mutex) noexcept {
    if (!mutex.try_lock()) return true;
    mutex.unlock();
    return false;
}

}  // namespace kunci::detail
