#pragma once

#include <kunci/engine/hiredis/futex.hpp>
#include <kunci/engine/hiredis/socket.hpp>

#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cstdint>

namespace kunci::hiredis_detail {

/// Calls a thread that sleeps in poll(2). Everything is for that thread, except `call()`, which is thread-safe.
class Waker {
  public:
    Waker() = default;
    Waker(const Waker&) = delete;
    Waker& operator=(const Waker&) = delete;
    ~Waker() {
        if (fd_ >= 0) close_descriptor(fd_);
    }

    /// Lets the thread look what there is to do. Returns false if it was not about to sleep, or has been called already.
    bool notify() noexcept {
        const std::uint32_t before = mark_notified(state_);
        // By itself, since the function of the C library is a point where a thread may be cancelled.
        if (before == asleep) ::syscall(SYS_write, fd_.load(), &one, sizeof one);
        return before == about_to_sleep || before == asleep;
    }

    /// From now on it hears who calls.
    void arm() noexcept { state_.store(about_to_sleep); }
    /// From now on it does not.
    void disarm() noexcept { state_.store(awake); }
    /// Before poll(2). Returns false if it has been called since `listen()`.
    [[nodiscard]] bool fall_asleep() noexcept {
        std::uint32_t before = about_to_sleep;
        return state_.compare_exchange_strong(before, asleep);
    }

    /// To be polled for input; -1 if no descriptor is left: then nobody can wake it.
    [[nodiscard]] int fd() noexcept {
        if (fd_ < 0) fd_ = ::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
        return fd_;
    }
    /// After there was input.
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
