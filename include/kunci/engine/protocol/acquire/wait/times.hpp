#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/acquire/gaps/gap_rules.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

// The times that a wait works out as it goes. `QueuePace` has those of an entry in the queue.

namespace kunci::detail::protocol::wait {

/// By how much restarts may put off a call. One restart can do so twice, because a server tells its age in whole
/// seconds. Only a server that keeps crashing needs more.
[[nodiscard]] inline Duration longest_delay_by_restarts(const RetryPolicy& policy) {
    return std::max(policy.wait_timeout, 4 * restart_grace);
}

/// When a call begins anew that has given a grant back because of a restart grace. `delay`: by how much it was put off
/// before. `was_contended`: a node of a Redlock has refused it.
[[nodiscard]] inline TimePoint after_restart_grace(TimePoint grace_ends_at, Duration delay,
                                                   bool was_contended, TimePoint now) {
    // Calls that came one after another must not meet. So they keep their order, and a quarter of their distance.
    const Duration passed = restart_grace - std::min(saturating_until(now, grace_ends_at), restart_grace);
    const TimePoint at = grace_ends_at + passed / 4;
    return was_contended ? std::min(at, now + std::max(delay, times::shortest_pause_in_grace)) : at;
}

/// The longest pause after so many unknown errors in a row. A provider may count the requests that it refuses.
[[nodiscard]] inline Duration rest_after_unknown_errors(std::size_t count) {
    return times::longest_rest * (1 << (std::clamp<std::size_t>(count, 1, 4) - 1));
}

/// Whether a wait is too short to stand behind others without a try: their next poll may come too late, or they may
/// wait only for a gap.
[[nodiscard]] inline bool tries_first(const RetryPolicy& policy, std::int64_t limit) {
    return (policy.wait_timeout - times::shortest_first_try) / 2 < policy.retry_interval ||
           gaps::must_pass_gap(policy, limit);
}

/// Returns the end of a pause of at most `longest`. The jitter keeps clients out of step.
[[nodiscard]] inline TimePoint after(TimePoint start, Duration longest, Jitter& jitter) {
    return saturating_add(start, longest - jitter.up_to(longest / 2));
}

/// Until when a cancelled caller that need not block awaits the outcomes in flight. They tell what it must release, and
/// so save the follow-up releases. A Redlock waits briefly, because its keys on the other nodes wait too.
[[nodiscard]] inline TimePoint last_outcomes_by(TimePoint cancelled_at, const LeaseTerms& terms) {
    return saturating_add(cancelled_at,
                          terms.nodes > 1 ? times::moment : background_timeout(terms.operation_timeout));
}

/// How long a line expects a poll and a claim to take. Value type.
class StepTime {
  public:
    [[nodiscard]] static Duration estimate(Duration round_trip) {
        return 2 * round_trip + times::step_margin;
    }

    /// Steps that overlap count as one, because one stall delays them all.
    void note(Duration estimate, TimePoint began_at, TimePoint ended_at) {
        fastest_ = std::min(fastest_, estimate);
        if (began_at < noted_at_ && estimate >= last_) return;
        if (std::exchange(noted_at_, ended_at) != TimePoint::min()) before_ = last_;
        last_ = estimate;
    }

    /// A step that the end of a wait has cut off `after` so long shows only that the link may have become slower.
    void note_cut_off(Duration after, TimePoint now) {
        if (estimate(after) > last_) note(std::min(estimate(after), 2 * last_), now, now);
        fastest_ = last_;
    }

    [[nodiscard]] Duration last() const { return last_; }
    /// The smaller of the last two estimates. One slow step must not end the polling long before the wait.
    [[nodiscard]] Duration typical() const { return std::min(last_, before_); }
    /// The same with a margin for jitter. A step that is cut off costs the turn, and the client's connection.
    [[nodiscard]] Duration ample() const {
        return typical() + std::min(typical(), times::moment) + 10 * times::step_margin;
    }
    /// The least that is still possible. Slow steps may have met stalls, and only a further step can show that.
    [[nodiscard]] Duration fastest() const { return std::min(fastest_, typical()); }
    /// That of the fastest step.
    [[nodiscard]] Duration round_trip() const { return (fastest() - times::step_margin) / 2; }

  private:
    Duration fastest_ = Duration::max();  // since a step was cut off
    Duration last_ = times::step_margin;
    Duration before_ = times::shortest_first_try;
    TimePoint noted_at_ = TimePoint::min();
};

}  // namespace kunci::detail::protocol::wait
