#pragma once

#include <kunci/time.hpp>

#include <cstdint>
#include <string_view>

namespace kunci::detail::protocol {

/// Why a `Line` takes its next step. `Line::next_step` ranks the reasons, and `PollPlan::plan` has the time of each poll.
enum class Reason : std::uint8_t {
    // No step is due:
    nothing_planned,
    step_in_flight,
    // A step is due at once:
    turn,         ///< The server has reserved the lock for the line.
    free_permit,  ///< The line expects a permit to be free. See `FreePermits`.
    // A step was due earlier, and has had to wait:
    caller_is_away,  ///< An older member is in the observer, and has not come back in time.
    own_gap_ends,    ///< See `OwnGaps`.
    // `PollPlan` has planned a step. Because of a caller:
    new_caller,             ///< One has come, and the last result is old or it goes first.
    awaiting_subscription,  ///< The same in a new line of a Redlock, whose try could pass the queue.
    entry_expires,          ///< One has come whose wait outlasts the entry.
    step_abandoned,         ///< One has left during its step.
    notify_flag_differs,    ///< The next one needs an entry with another token.
    wait_ends,              ///< The first one is about to give up, and a message may have been lost.
    // Because of news:
    near_front,         ///< The server says that few are ahead now.
    first_in_queue,     ///< It says that nobody is, so the line must learn when the holder's key expires.
    gap_began,          ///< It says that the line is first, and gets its turn by a poll after the gap.
    subscribed,         ///< The line can join the queue now, or may have missed a message.
    subscription_lost,  ///< No message will come.
    own_release,        ///< This client has released the lock, and no message will say so.
    // Because of the last step:
    shared_grant,        ///< A caller has got a permit, and the others need a position in the queue.
    own_grant,           ///< A caller has got the lock. If it releases soon, the next one needs no queue.
    own_gap_missed,      ///< The same, but later, because the last such poll has spoilt a gap. See `OwnGaps`.
    refused,             ///< A try was refused, so the line joins the queue.
    holder_ttl_unknown,  ///< That refusal has not said when the holder's key expires.
    turn_failed,         ///< See `QuorumWait::pause_after_turn`.
    split_vote,          ///< See `SplitVotes`.
    failure,             ///< The step had no result.
    caller_failed,  ///< That has ended the wait of one caller, or has sent it on alone. The next one is due.
    pace,           ///< Nothing special. See `QueuePace`.
    holder_notifies,  ///< The same, but rarely, since the holder's release will send a message.
    holder_expires,   ///< The holder's key, a reservation or a gap ends.
};

/// For the trace of a simulation.
[[nodiscard]] constexpr std::string_view name_of(Reason reason) {
    switch (reason) {
        case Reason::nothing_planned:
            return "nothing_planned";
        case Reason::step_in_flight:
            return "step_in_flight";
        case Reason::turn:
            return "turn";
        case Reason::free_permit:
            return "free_permit";
        case Reason::caller_is_away:
            return "caller_is_away";
        case Reason::own_gap_ends:
            return "own_gap_ends";
        case Reason::new_caller:
            return "new_caller";
        case Reason::awaiting_subscription:
            return "awaiting_subscription";
        case Reason::entry_expires:
            return "entry_expires";
        case Reason::step_abandoned:
            return "step_abandoned";
        case Reason::notify_flag_differs:
            return "notify_flag_differs";
        case Reason::wait_ends:
            return "wait_ends";
        case Reason::near_front:
            return "near_front";
        case Reason::first_in_queue:
            return "first_in_queue";
        case Reason::gap_began:
            return "gap_began";
        case Reason::subscribed:
            return "subscribed";
        case Reason::subscription_lost:
            return "subscription_lost";
        case Reason::own_release:
            return "own_release";
        case Reason::shared_grant:
            return "shared_grant";
        case Reason::own_grant:
            return "own_grant";
        case Reason::own_gap_missed:
            return "own_gap_missed";
        case Reason::refused:
            return "refused";
        case Reason::holder_ttl_unknown:
            return "holder_ttl_unknown";
        case Reason::turn_failed:
            return "turn_failed";
        case Reason::split_vote:
            return "split_vote";
        case Reason::failure:
            return "failure";
        case Reason::caller_failed:
            return "caller_failed";
        case Reason::pace:
            return "pace";
        case Reason::holder_notifies:
            return "holder_notifies";
        case Reason::holder_expires:
            return "holder_expires";
    }
    return {};
}

/// When a line acts next, and why.
struct NextStep {
    TimePoint at = TimePoint::max();
    Reason reason = Reason::nothing_planned;
};

/// Of two at the same time, it returns `one`.
[[nodiscard]] inline NextStep earlier_of(const NextStep& one, const NextStep& other) {
    return other.at < one.at ? other : one;
}
[[nodiscard]] inline NextStep later_of(const NextStep& one, const NextStep& other) {
    return other.at > one.at ? other : one;
}

}  // namespace kunci::detail::protocol
