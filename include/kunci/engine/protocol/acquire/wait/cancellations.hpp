#pragma once

#include <kunci/time.hpp>

#include <cstddef>
#include <utility>

namespace kunci::detail::protocol {

/// Recognises an overloaded line whose callers are cancelled by timers, which the line cannot see. Value type.
///
/// The oldest caller is then always the next to go. If it got each turn, nearly every claim would be cancelled on its
/// way, and nobody would use the lock. So the line passes over those who came just after the last one that was
/// cancelled. It does that from the second lost step on, for as long as somebody is cancelled between any two grants.
class Cancellations {
  public:
    /// `called_at`: when the cancelled call began.
    void note(TimePoint called_at, bool was_in_step) {
        last_called_at_ = called_at;
        ++since_grant_;
        if (was_in_step) ++lost_steps_;
    }

    void note_grant() {
        if (std::exchange(since_grant_, 0U) == 0) lost_steps_ = 0;
    }

    /// Returns the earliest call that is likely to last for `time`. A call that is older than a cancelled one has no
    /// such timer, or that would have fired.
    [[nodiscard]] TimePoint earliest_to_last(TimePoint oldest_call, Duration time) const {
        return lost_steps_ < 2 || oldest_call < last_called_at_ ? oldest_call : last_called_at_ + time;
    }

  private:
    TimePoint last_called_at_;
    std::size_t since_grant_ = 0;
    std::size_t lost_steps_ = 0;
};

}  // namespace kunci::detail::protocol
