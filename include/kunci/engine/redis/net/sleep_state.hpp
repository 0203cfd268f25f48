#pragma once

#include <kunci/detail/os/futex.hpp>

#include <cstdint>

namespace kunci::detail::redis {

using detail::os::Futex;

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

}  // namespace kunci::detail::redis
