#pragma once

#include <kunci/scripts/queue_functions.hpp>
#include <kunci/scripts/script.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <optional>

namespace kunci::protocol {

/// The gaps that a `Line` leaves by itself, while its members pass the lock on without the server's queue. Value type.
///
/// With short tenures, a line that has no rival never joins the queue, so the server leaves no gap. A client that only
/// tries would have to meet the instant between a release and the next claim.
class OwnGaps {
  public:
    /// `TimePoint::min()` unless a gap has begun, and no step has followed its end.
    [[nodiscard]] TimePoint ends_at() const { return ends_at_; }

    /// Call when a release of this client has found nobody in the queue. The first one only starts the clock, so that
    /// brief contention never pays for a gap.
    void note_release(TimePoint now) {
        if (due_at_ && now < *due_at_) return;
        if (due_at_) ends_at_ = saturating_add(now, length);
        due_at_ = saturating_add(now, period);
    }

    void note_step(TimePoint now) {
        if (now >= ends_at_) ends_at_ = (TimePoint::min)();
    }

  private:
    static constexpr Duration length =
        std::chrono::milliseconds{scripts::constant(scripts::gap_constants, "GAP_MS")};
    static constexpr Duration period =
        std::chrono::milliseconds{scripts::constant(scripts::gap_functions, "GAP_PERIOD_MS")};

    std::optional<TimePoint> due_at_;
    TimePoint ends_at_ = (TimePoint::min)();
};

}  // namespace kunci::protocol
