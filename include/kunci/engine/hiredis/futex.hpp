#pragma once

#include <kunci/time.hpp>

#include <linux/futex.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdint>

namespace kunci::hiredis_detail {

/// A word on which one thread sleeps until another wakes it: futex(2). A condition variable would make the
/// woken thread lock the mutex first, and `std::atomic::wait` takes no deadline.
using Futex = std::atomic<std::uint32_t>;
static_assert(sizeof(Futex) == sizeof(std::uint32_t) && Futex::is_always_lock_free);

// Where time_t is wider than long, the system call that takes it has a different name.
#ifdef SYS_futex_time64
inline constexpr long futex_call = sizeof(time_t) > sizeof(long) ? SYS_futex_time64 : SYS_futex;
#else
inline constexpr long futex_call = SYS_futex;
#endif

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
inline std::uint32_t mark_notified(Futex& state) noexcept {
    std::uint32_t before = state.load();
    while ((before == about_to_sleep || before == asleep) && !state.compare_exchange_weak(before, notified)) {
    }
    return before;
}

/// Sleeps for at most `longest` if the word equals `value`. May wake spuriously.
inline void sleep_on(const Futex& word, std::uint32_t value, Duration longest) noexcept {
    const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(longest);
    const timespec time{static_cast<time_t>(seconds.count()),
                        static_cast<decltype(timespec::tv_nsec)>((longest - seconds).count())};
    ::syscall(futex_call, &word, FUTEX_WAIT_PRIVATE, value, &time, nullptr, 0);
}

/// Wakes the thread that sleeps on the word. Only the address is used, so the word may already be destroyed.
/// The call may then wake a thread that sleeps on a new word at that address. Every sleeper must tolerate
/// that.
inline void wake_sleeper(const Futex* word) noexcept {
    ::syscall(futex_call, word, FUTEX_WAKE_PRIVATE, 1, nullptr, nullptr, 0);
}

}  // namespace kunci::hiredis_detail
