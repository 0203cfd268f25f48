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

/// A word in memory on which one thread sleeps until another wakes it: futex(2). Not a condition variable, since whom it
/// wakes would want the mutex before anything else, and not `std::atomic::wait`, which knows no deadline.
using Futex = std::atomic<std::uint32_t>;
static_assert(sizeof(Futex) == sizeof(std::uint32_t) && Futex::is_always_lock_free);

// Where time_t has outgrown long, the call that takes it has a name of its own.
#ifdef SYS_futex_time64
inline constexpr long futex_call = sizeof(time_t) > sizeof(long) ? SYS_futex_time64 : SYS_futex;
#else
inline constexpr long futex_call = SYS_futex;
#endif

/// How deep a thread sleeps, as others see it.
enum SleepState : std::uint32_t {
    awake,
    about_to_sleep,  // about to fall asleep; it needs no waking
    asleep,
    notified,
    settled,  // what it waited for has come
};

/// Calls a thread if it is dozing or asleep. Returns the state that it was in: whoever finds it asleep has to wake it.
inline std::uint32_t mark_notified(Futex& state) noexcept {
    std::uint32_t before = state.load();
    while ((before == about_to_sleep || before == asleep) && !state.compare_exchange_weak(before, notified)) {
    }
    return before;
}

/// Sleeps if the word has that value, until it is woken or the time is over; it may also return for no reason.
inline void sleep_on(const Futex& word, std::uint32_t value, Duration longest) noexcept {
    const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(longest);
    const timespec time{static_cast<time_t>(seconds.count()),
                        static_cast<decltype(timespec::tv_nsec)>((longest - seconds).count())};
    ::syscall(futex_call, &word, FUTEX_WAIT_PRIVATE, value, &time, nullptr, 0);
}

/// Wakes who sleeps on the word. It is looked at by its address only, so it may have gone already: then nobody is woken,
/// or whoever sleeps on what is there now, and every sleeper must bear with that.
inline void wake_sleeper(const Futex* word) noexcept {
    ::syscall(futex_call, word, FUTEX_WAKE_PRIVATE, 1, nullptr, nullptr, 0);
}

}  // namespace kunci::hiredis_detail
