#pragma once

#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>

namespace kunci::detail::protocol {

/// Decides how long the end of a client waits for the releases that nobody awaits. It uses no clock, thread or
/// socket. Not thread-safe.
///
/// Many locks on a distant server need many round trips, so each reply extends the wait. A server that hangs
/// costs one timeout and a short last try, however many locks it has.
class LastWait {
  public:
    /// `timeout`: for one command.
    explicit LastWait(Duration timeout) : timeout_{timeout} {}

    /// Begins the wait, or goes on with it. `replied_at`: when a release last made progress.
    void go_on(TimePoint now, TimePoint replied_at) {
        began_ = std::min(began_, now);
        replied_at_ = std::max(replied_at_, replied_at);
        if (now < ends_at()) last_try_ends_at_ = TimePoint::max();  // the last try has got through
    }
    /// Call when nothing is left to wait for.
    void end() { began_ = last_try_ends_at_ = TimePoint::max(); }

    /// Whether everything that is left must be sent now. Call `begin_last_try` when that is done.
    [[nodiscard]] bool wants_last_try(TimePoint now) const {
        return now >= ends_at() && last_try_ends_at_ == TimePoint::max();
    }
    void begin_last_try(TimePoint now) {
        last_try_ends_at_ = saturating_add(now, times::shortest_last_round);
    }
    [[nodiscard]] bool gives_up(TimePoint now) const { return now >= last_try_ends_at_; }

    [[nodiscard]] TimePoint wake_at(TimePoint now) const {
        if (now < ends_at()) return ends_at();
        return now < last_try_ends_at_ ? last_try_ends_at_ : TimePoint::max();
    }

    /// `TimePoint::max()` unless the wait has begun.
    [[nodiscard]] TimePoint ends_at() const {
        return std::min(saturating_add(std::max(began_, replied_at_), timeout_),
                        saturating_add(began_, times::longest_last_wait));
    }

  private:
    Duration timeout_;
    TimePoint began_ = TimePoint::max();
    TimePoint replied_at_ = TimePoint::min();
    TimePoint last_try_ends_at_ = TimePoint::max();
};

}  // namespace kunci::detail::protocol
