#pragma once

#include <time.h>

namespace kunci::detail::os {

/// The monotonic clock that keeps running while the machine is suspended.
#ifdef __APPLE__
// CLOCK_UPTIME_RAW stops during a suspension. CLOCK_MONOTONIC counts only whole microseconds.
inline constexpr clockid_t lease_clock = CLOCK_MONOTONIC_RAW;
#else
// On Linux, both CLOCK_MONOTONIC and CLOCK_MONOTONIC_RAW stop during a suspension.
inline constexpr clockid_t lease_clock = CLOCK_BOOTTIME;
#endif

}  // namespace kunci::detail::os
