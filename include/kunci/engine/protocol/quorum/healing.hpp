#pragma once

#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/refresh_plan.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/quorum/votes.hpp>
#include <kunci/time.hpp>

// While a quorum holds the lease, the key is created again on a node that lacks it ("healing"). That keeps
// the number of votes from shrinking, and does not extend the lease by itself.

namespace kunci::protocol {

/// Refreshes that are due within this time are sent together, so that the thread wakes once for all nodes.
[[nodiscard]] inline Duration refresh_batch_window(const LeaseTerms& terms) {
    return terms.refresh_interval() / 10;
}

/// Delays the healing of a missing key until it is safe. Call after a reply of `node`, one of `nodes`.
///
/// Another owner of the token may have released the key on all nodes. So a missing key is created again only
/// after a quorum has confirmed that it still has the key. A request that was sent at about the same time as
/// the refused one counts.
inline void ask_the_others_before_healing(LeaseNode& node, LeaseNodes& nodes, RefreshPlan& refreshes,
                                          const LeaseTerms& terms, TimePoint now) {
    if (node.exchange.verb() == Verb::refresh && node.exchange.said(Verdict::Answer::no)) {
        node.missed_at = node.exchange.sent_at() - refresh_batch_window(terms);
        for (LeaseNode& other : nodes) {
            const bool is_to_be_asked = other.due && other.key.is(KeyRecord::KeyState::ours) &&
                                        other.exchange.sent_at() < *node.missed_at;
            if (is_to_be_asked) other.due = now;
        }
    }
    const TimePoint confirmed_at = certain_until(nodes, terms.quorum()) - terms.validity();  // by send time
    for (LeaseNode& each : nodes) {
        if (!each.missed_at) continue;
        each.due.reset();
        if (confirmed_at < *each.missed_at) continue;
        each.missed_at.reset();
        refreshes.plan_next(each, terms, now);
    }
}

}  // namespace kunci::protocol
