#pragma once

#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/queue_reply.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

namespace kunci::detail::protocol {

/// Answers the questions of a `Line` that waits for a Redlock. With one server, no answer changes anything. Value type.
///
/// The queue sees only one node. That has three consequences:
/// - That node may hang while a quorum works. So a poll gets little time, and a try of all nodes follows its failure.
/// - An orphan there, which is a key that nobody holds, may keep the queue from moving, though a quorum is free. So the
///   first waiter also tries all nodes. It asks the queue first, or it would take a free lock in place of a gap.
/// - A turn may come before the release has reached the other nodes. So the waiter keeps its keys for a few more tries.
///   Otherwise the turn would go from waiter to waiter, and fail for each. But a new holder may have won those nodes. It
///   needs the node of the queue too, to outlast the loss of another node. So the waiter soon frees that node.
class QuorumWait {
  public:
    explicit QuorumWait(const LeaseTerms& terms) : nodes_{terms.nodes}, limit_{terms.limit} {}

    /// Whether a try can succeed without the node of the queue. Only a subscription says which node that is.
    [[nodiscard]] bool has_other_nodes() const { return nodes_ > 1; }

    /// The longest that a poll may take. It leaves half of `time_left` to a try, which finds out whether the node of the
    /// queue hangs. But a caller that `has_result` does not give up a poll for that while it may merely be a little late.
    [[nodiscard]] Duration poll_timeout(Duration time_for_poll, Duration time_left, bool has_result) const {
        if (!has_other_nodes()) return Duration::max();
        const Duration shortest = has_result ? std::max(times::moment, 2 * time_for_poll) : Duration::zero();
        return std::clamp(time_left / 2, shortest, std::max(times::quorum_poll_timeout, 2 * time_for_poll));
    }

    /// Call with each reply that leaves the waiter in the queue. Returns whether a try of all nodes must confirm it.
    [[nodiscard]] bool wants_try(const QueueReply& reply, TimePoint now) {
        const std::int64_t holder = reply.outlook < QueueReply::between_holders ? reply.holder : 0;
        if (std::exchange(holder_, holder) != holder) {
            // A reader that waits for a group would take the other nodes in the gap that follows.
            const bool may_be_emptying = limit_ > 1 && holder == holder_of_other_type;
            due_at_ =
                saturating_add(now, may_be_emptying ? times::group_empties_in : times::holder_claims_in);
            pause_ = Duration::zero();
        }
        return has_other_nodes() && reply.ahead == 0 && reply.was_queued && holder != 0 && now >= due_at_ &&
               reply.holder_ttl.value_or(times::expiry_worth_awaiting) >= times::expiry_worth_awaiting;
    }

    /// A digest of the token on the node of the queue.
    [[nodiscard]] std::int64_t holder() const { return holder_; }

    /// Call when such a try has failed. Those tries get rarer while they show that the key is no orphan, if they
    /// leave keys to give back (`is_costly`), or if that holder `notifies` at its release.
    void note_try(bool holder_has_quorum, bool is_costly, bool notifies, TimePoint now) {
        const Duration longest = is_costly ? times::longest_orphan_pause
                                           : static_cast<int>(nodes_) * times::orphan_pause_for_each_node;
        const bool gets_rarer = holder_has_quorum && (is_costly || notifies);
        pause_ =
            gets_rarer ? std::clamp(2 * pause_, times::shortest_orphan_pause, longest) : Duration::zero();
        due_at_ = saturating_add(now, pause_);
        // That holder has the node of the queue now. So the next turn comes from its release, and is worth keeping.
        if (holder_has_quorum) keeps_turn_until_.reset();
    }

    /// Whether the key on the node of the queue may be an orphan, whose end sends no message.
    [[nodiscard]] bool suspects_orphan() const { return has_other_nodes() && pause_ == Duration::zero(); }

    /// Call when only other nodes have refused the claim of a turn, after `round_trip`. Returns the pause before the next
    /// try, if the turn is kept. That ends when a holder on those nodes would claim the node of the queue. A line keeps
    /// only one turn for each holder.
    [[nodiscard]] std::optional<Duration> keep_turn(Duration round_trip, Duration retry_interval,
                                                    TimePoint now) {
        if (!keeps_turn_until_) {
            keeps_turn_until_ = now + times::first_claim_pause + round_trip;
            pause_in_turn_ = times::first_pause_in_turn;
        }
        if (now >= *keeps_turn_until_) return std::nullopt;
        const Duration pause = std::min({pause_in_turn_, retry_interval, *keeps_turn_until_ - now});
        pause_in_turn_ = 2 * pause;
        return pause;
    }

    /// Call when a turn is not kept. Returns the longest pause before the next poll. No message reaches a waiter outside
    /// the queue, and the holder may release soon.
    [[nodiscard]] Duration pause_after_turn(Duration retry_interval) {
        const Duration pause = std::min(pause_after_turn_, retry_interval);
        pause_after_turn_ = std::min(2 * pause, times::longest_pause_after_turn);
        return pause;
    }

  private:
    std::size_t nodes_;
    std::int64_t limit_;
    std::int64_t holder_ = 0;  // 0 in a gap or a reservation
    Duration pause_{0};
    TimePoint due_at_;
    std::optional<TimePoint> keeps_turn_until_;
    Duration pause_after_turn_ = times::moment;
    Duration pause_in_turn_{0};
};

}  // namespace kunci::detail::protocol
