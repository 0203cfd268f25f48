#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/acquire/queue/queue_entry.hpp>
#include <kunci/engine/protocol/acquire/queue/queue_pace.hpp>
#include <kunci/engine/protocol/acquire/wait/caller_order.hpp>
#include <kunci/engine/protocol/acquire/wait/line_result.hpp>
#include <kunci/engine/protocol/acquire/wait/next_step.hpp>
#include <kunci/engine/protocol/acquire/wait/times.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/quorum/quorum_wait.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace kunci::detail::protocol {

/// Says when a `Line` polls next. The line names each reason as it arises, and the earliest one counts. A step that begins
/// clears the plan, and its result makes the next one. Not thread-safe.
class PollPlan {
  public:
    /// The parts of the line that the times depend on. They must outlive the plan.
    struct Facts {
        const QueueEntry& entry;
        const QuorumWait& quorum;
        const CallerOrder& order;
        const LineResult& result;
        const wait::StepTime& step_time;
    };

    PollPlan(const Facts& line, std::uint64_t seed) : line_{line}, jitter_{seed} {}

    /// `deadline`: of the member that would poll.
    [[nodiscard]] NextStep next(TimePoint deadline) const {
        // The first in the queue polls once more before its wait ends, if it has long relied on a message.
        const TimePoint last_chance = saturating_add(deadline, -2 * line_.step_time.ample());
        const bool needs_it = will_be_notified() && line_.entry.pace.position == 0 &&
                              saturating_add(line_.result.at(), retry_interval()) < last_chance;
        return needs_it ? earlier_of(planned_, {last_chance, Reason::wait_ends}) : planned_;
    }

    /// For a reason that has arisen `now`.
    void plan(Reason reason, TimePoint now) {
        switch (reason) {
            case Reason::new_caller:
            case Reason::step_abandoned:
            case Reason::notify_flag_differs:
            case Reason::gap_began:
            case Reason::subscribed:
            case Reason::own_release:
            case Reason::shared_grant:
            case Reason::refused:
            case Reason::caller_failed:
                return plan_at({now, reason});
            case Reason::awaiting_subscription:
            case Reason::first_in_queue:
            case Reason::subscription_lost:
            case Reason::holder_ttl_unknown:
                return plan_at({soon_after(now), reason});
            case Reason::own_grant:
            case Reason::own_gap_missed:
                plan_at({soon_after(now + pause_after_grant(reason)), reason});
                return plan_expiry(line_.result.report().verdict(), now);
            case Reason::near_front:
                return plan_at({wait::after(now, times::longest_pause_near_front, jitter_), reason});
            case Reason::entry_expires:
                return plan_at({now + saturating_until(now, line_.order.latest_deadline()) / 2, reason});
            case Reason::pace:  // counts from the last result
                plan_at(next_by_pace());
                return plan_expiry(line_.result.report().verdict(), line_.result.at());
            default:
                KUNCI_ASSERT(false);  // it is no poll, or its time comes from a step
        }
    }

    /// For the reasons whose times come from the step that has ended.
    void plan_at(const NextStep& poll) { planned_ = earlier_of(planned_, poll); }

    /// Plans a poll for when the holder's key expires, by a refusal that came `at`.
    void plan_expiry(const Verdict& refusal, TimePoint at) {
        if (!refusal.holder_ttl) return;
        const QueueEntry& entry = line_.entry;
        // Redis expires a key only after its last millisecond, so add one.
        const Duration margin = std::chrono::milliseconds{1} +
                                (entry.is_queued() ? entry.pace.head_start_of_others() : Duration::zero());
        plan_at({saturating_add(saturating_add(at, *refusal.holder_ttl), margin), Reason::holder_expires});
    }

    void clear() { planned_ = {}; }

    /// Call when a poll begins. Its `ttl` and retry interval set how long the server keeps the entry and a reservation.
    /// So they bound the pause until the next poll, even if the members that asked for them leave.
    void keep_terms_of_entry(Duration ttl) {
        ttl_of_entry_ = ttl;
        interval_of_entry_ = retry_interval();
    }

  private:
    [[nodiscard]] Duration retry_interval() const { return line_.order.retry_interval(); }

    /// That is 25 to 50 ms later, by default.
    [[nodiscard]] TimePoint soon_after(TimePoint start) {
        return wait::after(start, std::min(retry_interval(), times::moment), jitter_);
    }

    /// After a round trip, a release could have ended. After the longer pause, so has any release that a poll after the
    /// shorter pause could cross.
    [[nodiscard]] Duration pause_after_grant(Reason reason) const {
        const Duration step = line_.step_time.typical();
        return reason == Reason::own_gap_missed ? times::moment + 2 * step : step / 2;
    }

    [[nodiscard]] bool will_be_notified() const {
        const QueueEntry& entry = line_.entry;
        return entry.is_queued() && entry.listens() && entry.pace.holder_notifies &&
               (entry.pace.position > 0 || !line_.quorum.suspects_orphan());
    }

    [[nodiscard]] NextStep next_by_pace() {
        const QueueEntry& entry = line_.entry;
        Duration pause = retry_interval();
        if (entry.is_queued()) {
            pause = std::min(pause, interval_of_entry_);
            pause =
                entry.barging.shortened(entry.listens() ? entry.pace.pause_of_listener(pause)
                                                        : entry.pace.pause_of_poller(pause, ttl_of_entry_));
        }
        const NextStep usual{wait::after(line_.result.at(), pause, jitter_), Reason::pace};
        if (!will_be_notified()) return usual;
        return later_of(usual,
                        {line_.result.at() + QueuePace::quiet_pause(jitter_), Reason::holder_notifies});
    }

    const Facts line_;
    Jitter jitter_;
    NextStep planned_;
    Duration ttl_of_entry_{0};
    Duration interval_of_entry_{0};
};

}  // namespace kunci::detail::protocol
