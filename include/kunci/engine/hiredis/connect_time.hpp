#pragma once

#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <optional>

namespace kunci::hiredis_detail {

/// How long an attempt to connect goes on, though the call that needs it has less time. Otherwise short calls would never get through
/// a handshake.
///
/// It is no longer than it has to be, since an attempt that the network has swallowed keeps the next one waiting. While attempts run out
/// of time it grows, to a quarter of the outage: in an outage that a lease survives, that is no more than a refresh has.
/// One thread at a time.
class ConnectTime {
  public:
    /// When an attempt ends that begins now for a call with this deadline.
    [[nodiscard]] Deadline end(TimePoint now, Deadline of_call) const {
        const Duration outage = cut_off_since_ ? now - *cut_off_since_ : Duration::zero();
        // No lease relies on a server that was never reached.
        const Duration own = took_ ? (std::max)(4 * *took_, outage / 4) : at_first + 2 * outage;
        return (std::max)(of_call, saturating_add(now, (std::min)(own, longest)));
    }

    /// Whether the attempt may have to go on when this call has ended.
    [[nodiscard]] bool outlasts(const Limit& call, TimePoint now) const {
        return end(now, call.deadline()) > call.deadline() || (call.stop() != nullptr && was_cut_off());
    }

    /// Whether the last attempt ran out of time, or was cancelled.
    [[nodiscard]] bool was_cut_off() const noexcept { return cut_off_since_.has_value(); }

    void succeeded(Duration took) noexcept {
        took_ = took;
        cut_off_since_.reset();
    }
    void failed(TimePoint begun, bool cut_off) noexcept {
        cut_off_since_ = cut_off ? std::optional{cut_off_since_.value_or(begun)} : std::nullopt;
    }

  private:
    /// Less than the default `operation_timeout`, so that a usual call connects without a further thread.
    static constexpr Duration at_first = std::chrono::milliseconds{800};
    /// TCP has sent its first packet three times by then.
    static constexpr Duration longest = std::chrono::seconds{4};

    std::optional<Duration> took_;  // the last attempt that succeeded
    std::optional<TimePoint> cut_off_since_;
};

}  // namespace kunci::hiredis_detail
