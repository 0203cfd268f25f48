#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/timespec.hpp>

#include <pthread.h>
#include <time.h>

#include <algorithm>
#include <chrono>
#include <mutex>

namespace kunci::detail::os {

/// A `std::condition_variable` whose timeouts ignore the wall clock. The standard one waits on that clock if its
/// library was built without pthread_cond_clockwait(3): for musl, or for an old glibc as by conda-forge. A step back
/// of an hour would then stop all refreshes for an hour.
class ConditionVariable {
  public:
    using Lock = std::unique_lock<std::mutex>;

    ConditionVariable() noexcept {
#ifndef __APPLE__
        pthread_condattr_t attributes;
        ::pthread_condattr_init(&attributes);
        ::pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
        ::pthread_cond_init(&condition_, &attributes);
        ::pthread_condattr_destroy(&attributes);
#endif
    }
    ConditionVariable(const ConditionVariable&) = delete;
    ConditionVariable& operator=(const ConditionVariable&) = delete;
    ~ConditionVariable() { ::pthread_cond_destroy(&condition_); }

    void notify_one() noexcept { ::pthread_cond_signal(&condition_); }
    void notify_all() noexcept { ::pthread_cond_broadcast(&condition_); }

    // No wait is noexcept, since each is a cancellation point.
    void wait(Lock& lock) { ::pthread_cond_wait(&condition_, mutex_of(lock)); }

    template <typename Predicate>
    void wait(Lock& lock, Predicate holds) {
        while (!holds()) wait(lock);
    }

    /// Waits until it is notified, for at most `longest`. May return early.
    void wait_for(Lock& lock, std::chrono::nanoseconds longest) {
        longest = std::clamp<std::chrono::nanoseconds>(longest, {}, std::chrono::hours{24});  // no overflow
#ifdef __APPLE__
        const timespec time = to_timespec(longest);
        ::pthread_cond_timedwait_relative_np(&condition_, mutex_of(lock), &time);
#else  // where std::chrono::steady_clock is CLOCK_MONOTONIC
        const timespec end = to_timespec(std::chrono::steady_clock::now().time_since_epoch() + longest);
        ::pthread_cond_timedwait(&condition_, mutex_of(lock), &end);
#endif
    }

    /// Returns false if `longest` passes before the predicate holds.
    template <typename Predicate>
    bool wait_for(Lock& lock, std::chrono::nanoseconds longest, Predicate holds) {
        const auto begun = std::chrono::steady_clock::now();
        while (!holds()) {
            const auto passed = std::chrono::steady_clock::now() - begun;
            if (passed >= longest) return false;
            wait_for(lock, longest - passed);
        }
        return true;
    }

  private:
    [[nodiscard]] static pthread_mutex_t* mutex_of(Lock& lock) {
        KUNCI_ASSERT(lock.owns_lock());
        return lock.mutex()->native_handle();
    }

    pthread_cond_t condition_ = PTHREAD_COND_INITIALIZER;
};

}  // namespace kunci::detail::os
