#pragma once

#include <kunci/engine/hiredis/futex.hpp>
#include <kunci/engine/hiredis/socket.hpp>
#include <kunci/time.hpp>

#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdint>

namespace kunci::hiredis_detail {

/// Wakes a thread that sleeps in poll(2), through an eventfd. `notify()` is thread-safe. Only the sleeping
/// thread may call the other members.
class Waker {
  public:
    /// The longest sleep of a thread that cannot be woken. See `fd()`.
    static constexpr Duration longest_sleep_without_descriptor = std::chrono::milliseconds{10};

    Waker() = default;
    Waker(const Waker&) = delete;
    Waker& operator=(const Waker&) = delete;
    ~Waker() {
        if (fd_ >= 0) close_descriptor(fd_);
    }

    /// Wakes the thread so that it checks for work. Returns false if the waker is not armed or was already
    /// notified.
    bool notify() noexcept {
        const std::uint32_t before = mark_notified(state_);
        // A raw system call, because the C library's write() is a cancellation point.
        if (before == asleep) ::syscall(SYS_write, fd_.load(), &one, sizeof one);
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
    [[nodiscard]] int fd() noexcept {
        if (fd_ < 0) fd_ = ::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
        return fd_;
    }
    /// Resets the descriptor after it was readable.
    void clear() const noexcept {
        std::uint64_t calls = 0;
        ::syscall(SYS_read, fd_.load(), &calls, sizeof calls);
    }

  private:
    static constexpr std::uint64_t one = 1;

    Futex state_{awake};
    std::atomic<int> fd_{-1};
};

}  // namespace kunci::hiredis_detail
