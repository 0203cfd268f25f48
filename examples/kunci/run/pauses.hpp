#pragma once

#include <kunci/clock.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <stop_token>

namespace kunci::command {

/// Waits for `time`. Returns false at once on a stop request.
inline bool pause_for(Duration time, const std::stop_token& stop) {
    Wakeup wakeup;
    const std::stop_callback on_stop{stop, [&] { wakeup.signal(); }};
    wakeup.wait_for(time);
    return !stop.stop_requested();
}

/// When a waiter first looks whether its wait makes sense. No option delays that: most of what it can find is there
/// from the start.
inline constexpr Duration first_look_after = std::chrono::seconds{1};

/// Between the looks for another machine's run. The limit of an hour lets a waiter see its record before that expires.
[[nodiscard]] inline Duration pause_between_looks_for_run(TimeSpan retry_interval) {
    return std::clamp<Duration>(retry_interval.value(), first_look_after, std::chrono::hours{1});
}

/// Between the looks at the holder. A standby may wait for months, and some providers charge for each request.
[[nodiscard]] inline Duration next_pause_between_looks(Duration last, TimeSpan retry_interval) {
    const Duration doubled = std::min(2 * last, Duration{std::chrono::minutes{1}});
    return std::max(doubled, pause_between_looks_for_run(retry_interval));
}

}  // namespace kunci::command
