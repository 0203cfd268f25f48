#pragma once

#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <chrono>

// How kunci's mutexes read their options and time limits.

namespace kunci::detail {

/// Returns how long `lock()` waits. As with any mutex, the default is no limit.
[[nodiscard]] inline TimeSpan wait_of_mutex(const LockOptions& options) {
    return options.wait_timeout != TimeSpan{} ? options.wait_timeout : TimeSpan::max();
}

/// Returns how long `try_lock_until()` waits, which is 0 if `limit` has passed.
template <typename ClockType, typename D>
[[nodiscard]] TimeSpan wait_until(const std::chrono::time_point<ClockType, D>& limit) {
    const auto now = ClockType::now();
    return limit > now ? TimeSpan{limit - now} : TimeSpan{};
}

/// Whether `options` have neither `shared` nor a `limit` above 1.
[[nodiscard]] inline bool is_exclusive(const LockOptions& options) noexcept {
    return !options.shared && options.limit.value_or(1) == 1;
}

}  // namespace kunci::detail
