#pragma once

#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/scripts/queue_functions.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <optional>

// What the replies to a lease say about the queue of its lock.

namespace kunci::detail::protocol {

/// Whether a release has passed the lock on to the queue.
struct HandOver {
    bool is_certain = false;
    /// The release of a Redlock often ends before the node of the queue has replied. Others are then likely to wait if
    /// the holder has waited itself, or if that node was taken at first, as it is in a waiter's turn.
    bool is_likely = false;
    /// The node on which the release has given a waiter its turn, or will do so if there is a waiter. The lease has had
    /// its key there, so the next key on that node is no orphan.
    std::optional<NodeIndex> node = std::nullopt;
};

[[nodiscard]] inline HandOver hand_over_of(const Lease& lease) {
    const LeaseNodes& nodes = lease.nodes();
    for (NodeIndex i = 0; i < nodes.size(); ++i) {
        if (nodes[i].exchange.verdict().handed_over)
            return {.is_certain = true, .is_likely = true, .node = i};
    }
    const LeaseTerms& terms = lease.terms();
    const bool has_waited = terms.nodes > 1 && terms.was_queued;
    const LeaseNode& of_queue = nodes[terms.queue_node];
    const bool may_come_later = terms.hand_off && of_queue.had_it_last && !of_queue.answered();
    if (!may_come_later) return {.is_likely = has_waited};
    return {.is_likely = has_waited || of_queue.has_refused, .node = terms.queue_node};
}

/// Whether a node has refused a release that hands over, and then accepted a plain one.
[[nodiscard]] inline bool hand_over_is_forbidden(const Lease& lease) {
    return std::ranges::any_of(lease.nodes(), [](const LeaseNode& node) {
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

}  // namespace kunci::detail::protocol
