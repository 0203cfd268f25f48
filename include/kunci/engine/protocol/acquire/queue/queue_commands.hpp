#pragma once

#include <kunci/engine/protocol/acquire/try_terms.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <string_view>

// Decides which commands of a lease name the keys of the queue. Each such command has a plain form, which is as safe.

namespace kunci::detail::protocol {

/// Whether the release on `node` passes the lock on to the first waiter.
[[nodiscard]] inline bool hands_over(const LeaseNode& node, const LeaseTerms& terms) {
    return terms.hand_off && node.hand_over == LeaseNode::HandOver::possible;
}

/// How a try for a shared lock treats the queue on the node at `index`. Only the node of the queue has gaps.
[[nodiscard]] inline WaitMode wait_mode_on(const LeaseNodes& nodes, NodeIndex index, std::string_view key,
                                           const LeaseTerms& terms, const TryTerms& try_terms) {
    const bool heeds_queue =
        terms.heeds_queue() && hands_over(nodes[index], terms) && LockCommands::has_queue(key);
    if (!heeds_queue) return WaitMode::ignores_queue;
    return index == terms.queue_node ? try_terms.wait_mode
                                     : std::min(try_terms.wait_mode, WaitMode::waits_briefly);
}

/// Call after the outcome of each command. Returns true if the command has named keys of the queue, and is repeated at
/// once in its plain form. The user may lack the right to those keys, and must still be able to lock. And a lock must not
/// stay taken for as long as its slot is being moved.
[[nodiscard]] inline bool falls_back(LeaseNode& node, bool has_named_queue, TimePoint now) {
    const Verdict& said = node.exchange.verdict();
    // An unknown error that the plain form gets too was not about the queue, and may pass.
    const bool is_unknown = said.permanent && said.code == Errc::server_refused;
    if (is_unknown && node.hand_over == LeaseNode::HandOver::refused)
        node.hand_over = LeaseNode::HandOver::suspended;
    if (!has_named_queue || !said.in_reply || !(said.permanent || said.is_slot_moving())) return false;
    node.hand_over = said.permanent ? LeaseNode::HandOver::refused : LeaseNode::HandOver::suspended;
    node.due = now;
    return true;
}

}  // namespace kunci::detail::protocol
