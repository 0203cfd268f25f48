#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>

namespace kunci::protocol {

/// Recognises a client that waits for one lock, tries another in vain, and starts over. Thread-safe.
///
/// Several such clients hand both locks to each other, so that no try succeeds. Random pauses let the queues run
/// empty. Only a client that has just handed over pauses, so the last one goes on.
///
/// The threads of a client may overwrite each other's notes. That costs or saves one pause.
class BackOffs {
  public:
    /// Call when a wait has got its lock. `caller` tells the threads of a blocking client apart.
    void note_grant(std::uint64_t caller, TimePoint now) {
        holder_ = caller;
        const bool has_used_last_grant =
            tries_by_.exchange(saturating_add(now, at_once)) != (TimePoint::min)();
        if (has_used_last_grant) in_a_row_ = 0;
    }

    /// Call when a single try was refused.
    void note_refusal(std::uint64_t caller, TimePoint started, TimePoint now) {
        if (started > tries_by_.load() || caller != holder_) return;
        tries_by_ = (TimePoint::min)();
        // The release of the first lock takes about as long as the try.
        hands_over_by_ = saturating_add(now, 2 * (now - started) + at_once);
    }

    void note_hand_over(TimePoint now) {
        if (now <= hands_over_by_.exchange((TimePoint::min)()))
            starts_over_by_ = saturating_add(now, at_once);
    }

    /// Returns the longest pause before a wait that begins `now`. `std::lock` needs two rounds without one.
    [[nodiscard]] Duration take_pause(TimePoint now) {
        if (now > starts_over_by_.exchange((TimePoint::min)())) return Duration::zero();
        const int in_a_row = (std::min)(in_a_row_ + 1, 6);
        in_a_row_ = in_a_row;
        return in_a_row < 3 ? Duration::zero() : std::chrono::milliseconds{50} * (1 << (in_a_row - 3));
    }

  private:
    static constexpr Duration at_once = std::chrono::milliseconds{2};

    std::atomic<std::uint64_t> holder_{0};  // the caller that got the last grant
    std::atomic<TimePoint> tries_by_{(TimePoint::min)()};
    std::atomic<TimePoint> hands_over_by_{(TimePoint::min)()};
    std::atomic<TimePoint> starts_over_by_{(TimePoint::min)()};
    std::atomic<int> in_a_row_{0};
};

}  // namespace kunci::protocol
