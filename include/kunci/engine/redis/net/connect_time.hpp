#pragma once

#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>

namespace kunci::detail::redis {

/// Decides how long an attempt to connect may run, even beyond the deadline of the call that needs it.
/// Otherwise calls with short deadlines would never complete a handshake. Not thread-safe.
///
/// The time is kept short, because an attempt whose packets were dropped delays the next one. While attempts
/// keep timing out, it grows to a quarter of the outage so far. In an outage that a lease survives, that is
/// no longer than the time a refresh has.
class ConnectTime {
  public:
    /// Returns the deadline of an attempt that starts at `now` for a call with the deadline `of_call`.
    [[nodiscard]] Deadline end(TimePoint now, Deadline of_call) const {
        const Duration outage = cut_off_since_ ? now - *cut_off_since_ : Duration::zero();
        // If the server was never reached, no lease depends on it, so the time may grow faster.
        const Duration own = took_ ? (std::max)(4 * *took_, outage / 4) : at_first + 2 * outage;
        return (std::max)(of_call, saturating_add(now, (std::min)(own, longest)));
    }

    /// Whether the attempt may have to continue after this call has ended.
    [[nodiscard]] bool outlasts(const Limit& call, TimePoint now) const {
        return end(now, call.deadline()) > call.deadline() || (call.stop() != nullptr && was_cut_off());
    }

    /// Whether the last attempt timed out or was cancelled.
    [[nodiscard]] bool was_cut_off() const noexcept { return cut_off_since_.has_value(); }

    void succeeded(Duration took) noexcept {
        took_ = took;
        cut_off_since_.reset();
    }
    void failed(TimePoint begun, bool cut_off) noexcept {
        cut_off_since_ = cut_off ? std::optional{cut_off_since_.value_or(begun)} : std::nullopt;
    }

  private:
    /// Less than the default `operation_timeout`, so that a typical call connects without a helper thread.
    static constexpr Duration at_first = std::chrono::milliseconds{800};
    /// TCP has sent its SYN three times by then.
    static constexpr Duration longest = std::chrono::seconds{4};

    std::optional<Duration> took_;  // the duration of the last successful attempt
    std::optional<TimePoint> cut_off_since_;
};

}  // namespace kunci::detail::redis
