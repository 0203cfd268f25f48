#pragma once

#include <kunci/time.hpp>

#include <chrono>
#include <optional>

namespace kunci::detail::protocol {

/// Judges whether timeouts are a reason to leave the node of a Redlock's queue. Value type.
///
/// A client stays through a few short stalls. Only some clients meet those, and they would have a queue of their own.
class PollTimeouts {
  public:
    /// For a node that the client has left before. A first timeout soon after `now` is enough.
    [[nodiscard]] static PollTimeouts after_return(TimePoint now) {
        PollTimeouts timeouts;
        timeouts.recur_since_ = now - longest_recurrence;
        timeouts.last_at_ = now;
        return timeouts;
    }

    /// `at`: when a poll has had a reply. A message does not count, since a node that is far too slow sends those too.
    void note_answer(TimePoint at) {
        if (silent_since_ && at >= *silent_since_) silent_since_.reset();
    }

    /// Returns true if the client must leave. `were_others_prompt`: see `QueueTrouble`.
    [[nodiscard]] bool note_timeout(bool were_others_prompt, TimePoint now) {
        if (!silent_since_) silent_since_ = now;
        if (now - *silent_since_ >= longest_silence) return true;
        if (!were_others_prompt) return false;  // the node may only be the last to end a stall of all
        if (now > saturating_add(last_at_, time_to_recover)) recur_since_ = now;
        last_at_ = now;
        return now - recur_since_ >= longest_recurrence;
    }

  private:
    static constexpr Duration longest_silence = std::chrono::seconds{1};
    // A node that answers between its stalls is left if they go on for this long,
    static constexpr Duration longest_recurrence = std::chrono::seconds{4};
    // without a break of this length. A client meets only those stalls in which it happens to poll.
    static constexpr Duration time_to_recover = std::chrono::seconds{10};

    std::optional<TimePoint> silent_since_;  // the first timeout that no reply has followed
    TimePoint recur_since_;
    TimePoint last_at_ = TimePoint::min();
};

}  // namespace kunci::detail::protocol
