#pragma once

#include <kunci/detail/algo.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/scripts/queue_functions.hpp>
#include <kunci/time.hpp>

#include <optional>

// What the replies to a lease say about the queue of its lock.

namespace kunci::protocol {

/// Whether the release has passed the lock on to the queue.
[[nodiscard]] inline bool has_handed_over(const Lease& lease) {
    return algo::any_of(lease.nodes(),
                        [](const LeaseNode& node) { return node.exchange.verdict().handed_over; });
}

/// The release of a Redlock ends with its quorum, often before the node of the queue has replied.
[[nodiscard]] inline bool may_have_handed_over(const Lease& lease) {
    return has_handed_over(lease) || (lease.terms().nodes > 1 && lease.terms().was_queued);
}

/// Whether a node has refused a release that hands over, and then accepted a plain one.
[[nodiscard]] inline bool hand_over_is_forbidden(const Lease& lease) {
    return algo::any_of(lease.nodes(), [](const LeaseNode& node) {
        return node.hand_over == LeaseNode::HandOver::refused && node.exchange.is_definite();
    });
}

/// When the last try was sent to the node of the queue, if that node has given no vote.
[[nodiscard]] inline std::optional<TimePoint> failure_of_queue_node(const Lease& lease) {
    const LeaseNode& node = lease.nodes()[lease.terms().queue_node];
    const bool is_decided = lease.try_state() == LeaseTry::granted && lease.terms().heeds_queue();
    if (!is_decided || node.voted_yes() || node.voted_no()) return std::nullopt;
    return node.exchange.sent_at();
}

/// Whether the release only takes a waiter out of the queue. The queue itself then tells the next waiter.
[[nodiscard]] inline bool only_leaves_queue(const Lease& lease) {
    return scripts::is_name_of_waiter(lease.token());
}

}  // namespace kunci::protocol
