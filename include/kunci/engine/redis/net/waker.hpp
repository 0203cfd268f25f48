#pragma once

#include <kunci/detail/os/futex.hpp>
#include <kunci/detail/os/wake_descriptor.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstdint>

namespace kunci::detail::redis {

/// A thread's sleep state, as other threads see it.
enum SleepState : std::uint32_t {
    awake,
    about_to_sleep,  // not in the kernel yet, so it needs no wake-up call
    asleep,
    notified,
    settled,  // the outcome that the thread waits for is there
};

/// Changes the state from `about_to_sleep` or `asleep` to `notified`. Returns the previous state. If that is
/// `asleep`, the caller must wake the thread.
inline std::uint32_t mark_notified(os::Futex& state) noexcept {
    std::uint32_t before = state.load();
    while ((before == about_to_sleep || before == asleep) && !state.compare_exchange_weak(before, notified)) {
    }
    return before;
}

/// Wakes a thread that sleeps in poll(2). `notify()` is thread-safe. Only the sleeping thread may call the
/// other members.
class Waker {
  public:
    /// The longest sleep of a thread that cannot be woken. See `fd()`.
    static constexpr Duration longest_sleep_without_descriptor = std::chrono::milliseconds{10};

    /// Wakes the thread so that it checks for work. Returns false if the waker is not armed or was already
    /// notified.
    bool notify() noexcept {
        const std::uint32_t before = mark_notified(state_);
        if (before == asleep) descriptor_.set();
        return before == about_to_sleep || before == asleep;
    }

    /// Starts accepting notifications.
    void arm() noexcept { state_.store(about_to_sleep); }
    /// Stops accepting notifications.
    void disarm() noexcept { state_.store(awake); }
    /// Call it before poll(2). Returns false if a notification has arrived since `arm()`.
    [[nodiscard]] bool fall_asleep() noexcept {
        std::uint32_t before = about_to_sleep;
        return state_.compare_exchange_strong(before, asleep);
    }

    /// The descriptor to poll for input. Returns -1 if no descriptor is available: the thread cannot be woken
    /// then.
    [[nodiscard]] int fd() noexcept { return descriptor_.fd(); }
    /// Resets the descriptor after it was readable.
    void clear() const noexcept { descriptor_.clear(); }
    /// Closes the descriptor in a forked child.
    void leave_to_parent() noexcept { descriptor_.close(); }

  private:
    os::Futex state_{awake};
    os::WakeDescriptor descriptor_;
};

}  // namespace kunci::detail::redis
