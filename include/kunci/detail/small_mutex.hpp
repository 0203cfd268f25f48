#pragma once

#include <atomic>

namespace kunci::detail {

/// A four-byte mutex, for objects that exist in large numbers. (`std::mutex` takes forty bytes.) It makes a
/// system call only under contention. It meets the standard's mutex requirements, so it works with
/// `std::lock_guard`.
///
/// Based on "mutex3" in Drepper: Futexes Are Tricky, 2011.
class SmallMutex {
  public:
    SmallMutex() = default;
    SmallMutex(const SmallMutex&) = delete;
    SmallMutex& operator=(const SmallMutex&) = delete;

    void lock() noexcept {
        if (try_lock()) return;
        while (state_.exchange(contended, std::memory_order_acquire) != unlocked) {
            // Relaxed: the wait only delays the next exchange, which acquires.
            state_.wait(contended, std::memory_order_relaxed);
        }
    }

    [[nodiscard]] bool try_lock() noexcept {
        int expected = unlocked;
        // Relaxed: after a failure, the caller reads nothing that the mutex guards.
        return state_.compare_exchange_strong(expected, locked, std::memory_order_acquire,
                                              std::memory_order_relaxed);
    }

    void unlock() noexcept {
        // A release is not enough. libstdc++'s notify_one() reads a count of waiters, and skips the wake-up if
        // that is zero. Only a sequentially consistent exchange is sure to come before that read.
        if (state_.exchange(unlocked) == contended) state_.notify_one();
    }

  private:
    static constexpr int unlocked = 0;
    static constexpr int locked = 1;
    static constexpr int contended = 2;  // locked, and other threads may be waiting

    std::atomic<int> state_ = unlocked;
};

}  // namespace kunci::detail
