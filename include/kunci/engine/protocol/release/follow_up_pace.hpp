#pragma once

#include <kunci/time.hpp>

#include <algorithm>

namespace kunci::detail::protocol {

/// Limits the share of the connection that follow-up releases take. Such a release is sent again after
/// its reply, in case an earlier command arrives late. Follow-ups are only a precaution, and callers share
/// the connection.
class FollowUpPace {
  public:
    /// `longest_pause`: the most that one follow-up release delays the next.
    explicit FollowUpPace(Duration longest_pause) : longest_pause_{longest_pause} {}

    /// No follow-up release is sent before this time.
    [[nodiscard]] TimePoint pauses_until() const { return pauses_until_; }

    /// Records the outcome of the follow-up release that was sent at `sent_at`.
    void note_follow_up(TimePoint sent_at, TimePoint now) {
        // Follow-up releases that overlap must not count the same time twice.
        const Duration took = now - std::max(sent_at, last_ended_);
        const Duration pause = std::min(pause_per_follow_up * took, longest_pause_);
        pauses_until_ = saturating_add(std::max(pauses_until_, now), pause);
        last_ended_ = now;
    }

  private:
    /// After a follow-up release, the others pause for this multiple of the time that it took.
    static constexpr int pause_per_follow_up = 4;

    Duration longest_pause_;
    TimePoint pauses_until_ = TimePoint::min();
    TimePoint last_ended_ = TimePoint::min();
};

}  // namespace kunci::detail::protocol
