#pragma once

#include <kunci/detail/algo.hpp>
#include <kunci/engine/protocol/acquire/fencing_claim.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/quorum/votes.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

// Makes the nodes of a lease agree on one fencing token.
//
// All nodes get the same proposal, so they usually agree in one round trip. A number becomes the fencing
// token as soon as a quorum has it for this tenure. If no quorum has the same number, the nodes with a lower
// one are asked to accept the largest. **A node accepts a number only while its lock key holds our token.**
//
// Therefore fencing tokens rise in the order in which the lock was held. The quorums of two tenures share a
// node, and that node has accepted both numbers. It accepted the later tenure's number while it held the
// lock for that tenure, so after the earlier number.
//
// An exhaustive search showed that weaker schemes fail. Tokens repeat or fall if the largest number is used
// as it is, or if it is written back to nodes that do not hold the lock.
// `tests/stress/simulation/fencing_search.cpp` runs that search on this code.

namespace kunci::detail::protocol {

/// Call after a reply to a try. `state` is the result of the vote on the lock itself. Returns false if a
/// quorum has granted the lock but does not agree on the number yet. Then the nodes with a lower number are
/// due at once.
[[nodiscard]] inline bool agree_on_number(FencingClaim& claim, LeaseNodes& nodes, std::size_t quorum,
                                          LeaseTry state, TimePoint now) {
    std::uint64_t number = claim.token().value_or(0);
    const bool is_second_round = number != 0;
    if (state != LeaseTry::granted && !(is_second_round && state == LeaseTry::pending)) return true;
    const auto has_it = [&](const LeaseNode& node) {
        return node.voted_yes() && node.exchange.verdict().number == number;
    };
    if (algo::count_if(nodes, has_it) >= quorum) return true;
    for (const LeaseNode& node : nodes) {
        if (node.voted_yes()) number = std::max(number, node.exchange.verdict().number);
    }
    claim.choose(number);
    if (algo::count_if(nodes, has_it) >= quorum) return true;
    for (LeaseNode& node : nodes) {
        if (node.voted_yes() && !has_it(node)) node.reopen(now);
    }
    return false;
}

}  // namespace kunci::detail::protocol
