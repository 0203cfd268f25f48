#pragma once

#include <kunci/detail/os/system.hpp>

#ifdef KUNCI_OS_LINUX_CALLS
#include <kunci/detail/os/timespec.hpp>

#include <sys/syscall.h>
#include <unistd.h>
#else
#include <kunci/detail/os/sleepers.hpp>
#endif

#include <atomic>
#include <chrono>
#include <cstdint>

namespace kunci::detail::os {

/// A word on which a thread sleeps until another wakes it: futex(2). A condition variable would make the
/// woken thread lock the client's mutex first, and `std::atomic::wait` takes no deadline.
using Futex = std::atomic<std::uint32_t>;
static_assert(sizeof(Futex) == sizeof(std::uint32_t) && Futex::is_always_lock_free);

#ifdef KUNCI_OS_LINUX_CALLS
// Where time_t is wider than long, the system call that takes it has a different name.
#ifdef SYS_futex_time64
inline constexpr long futex_call = sizeof(time_t) > sizeof(long) ? SYS_futex_time64 : SYS_futex;
#else
inline constexpr long futex_call = SYS_futex;
#endif
// The numbers are those of <linux/futex.h>. Alpine's compiler comes without the kernel's headers.
inline constexpr int futex_wait_private = 128;
inline constexpr int futex_wake_private = 129;
#endif

/// Sleeps for at most `longest` if the word equals `value`. May wake spuriously. Is no cancellation point.
inline void sleep_on(const Futex& word, std::uint32_t value, std::chrono::nanoseconds longest) noexcept {
#ifdef KUNCI_OS_LINUX_CALLS
    const timespec time = to_timespec(longest);
    ::syscall(futex_call, &word, futex_wait_private, value, &time, nullptr, 0);
#else
    sleepers_at(&word).sleep_while([&] { return word.load() == value; }, longest);
#endif
}

/// Wakes `count` threads that sleep on the word, or more. Only the address is used, so the word may already be
/// destroyed. The call may then wake a thread that sleeps on a new word at that address. Every sleeper must
/// tolerate that. REQUIRES: the word was changed before.
inline void wake_sleeper(const Futex* word, [[maybe_unused]] int count = 1) noexcept {
#ifdef KUNCI_OS_LINUX_CALLS
    ::syscall(futex_call, word, futex_wake_private, count, nullptr, nullptr, 0);
#else
    sleepers_at(word).wake_all();
#endif
}

inline void wake_all_sleepers(const Futex* word) noexcept {
    wake_sleeper(word, INT32_MAX);
}

}  // namespace kunci::detail::os
