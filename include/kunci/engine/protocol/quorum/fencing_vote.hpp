#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/quorum/votes.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/scripts/script.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace kunci::protocol {

/// Makes the nodes of a lease agree on one fencing token.
///
/// A node that grants the lock returns a number larger than any that it has returned or accepted for an
/// earlier tenure. A number becomes the fencing token as soon as a quorum has it for this tenure. If no
/// quorum has the same number, the nodes with a lower one are asked to accept the largest. **A node accepts a
/// number only while its lock key holds our token.**
///
/// Therefore fencing tokens rise in the order in which the lock was held. The quorums of two tenures share a
/// node, and that node has accepted both numbers. It accepted the later tenure's number while it held the
/// lock for that tenure, so after the earlier number.
///
/// An exhaustive search showed that weaker schemes fail. Tokens repeat or fall if the largest number is used
/// as it is, or if it is written back to nodes that do not hold the lock.
/// `tests/simulation/fencing_search.cpp` runs that search on this code.
class FencingVote {
  public:
    /// `time_of_day`: see LeaseTerms.
    explicit FencingVote(Duration time_of_day) : time_of_day_{time_of_day} {}

    /// Resets the vote for a new try.
    void begin() {
        number_ = 0;
        proposal_.reset();
    }

    /// Call before each request. The time of the first request is proposed to all nodes, so that they usually
    /// agree in one round trip.
    void propose(TimePoint now) {
        if (!proposal_) proposal_ = (now.time_since_epoch() + time_of_day_) / std::chrono::microseconds{1};
    }

    /// The claim to send to a node. REQUIRES: `propose` was called.
    [[nodiscard]] Command claim(const LockCommands& commands, scripts::Form form,
                                const LeaseTerms& terms) const {
        // Once a number is chosen, every node gets it, even a node that has lost the key meanwhile.
        if (number_ != 0) return commands.fenced_claim(form, terms.ttl, number_, std::nullopt);
        // The nodes store the number, so a wrong client clock must not push it far ahead of their time. A
        // single node uses only its own clock.
        const Duration most_off = std::chrono::milliseconds{terms.nodes > 1 ? 500 : 0};
        return commands.fenced_claim(form, terms.ttl, *proposal_, most_off);
    }

    /// Call after a reply. Bases later proposals on the node's clock, because this machine's may be hours
    /// off.
    void learn_time(const Verdict& verdict, TimePoint now) {
        if (verdict.time_of_day) time_of_day_ = *verdict.time_of_day - now.time_since_epoch();
    }
    [[nodiscard]] Duration time_of_day() const { return time_of_day_; }

    /// Call after a reply to a try. `state` is the result of the vote on the lock itself. Returns false if a
    /// quorum has granted the lock but does not agree on the number yet. Then the nodes with a lower number
    /// are due at once.
    [[nodiscard]] bool settle(LeaseNodes& nodes, std::size_t quorum, LeaseTry state, TimePoint now) {
        const bool is_second_round = number_ != 0;
        if (state != LeaseTry::granted && !(is_second_round && state == LeaseTry::pending)) return true;
        const auto has_it = [&](const LeaseNode& node) {
            return has_granted(node) && node.exchange.verdict().number == number_;
        };
        if (count_nodes(nodes, has_it) >= quorum) return true;
        for (const LeaseNode& node : nodes) {
            if (has_granted(node)) number_ = (std::max)(number_, node.exchange.verdict().number);
        }
        if (count_nodes(nodes, has_it) >= quorum) return true;
        for (LeaseNode& node : nodes) {
            if (has_granted(node) && !has_it(node)) node.reopen(now);
        }
        return false;
    }

    /// The fencing token, once the try is granted. Before that, the number that the nodes are asked to
    /// accept. Empty until a quorum has granted the lock.
    [[nodiscard]] FencingToken token() const { return FencingToken{number_}; }

  private:
    [[nodiscard]] static bool has_granted(const LeaseNode& node) {
        return node.answered() && node.exchange.said(Verdict::Answer::yes);
    }

    std::uint64_t number_ = 0;
    std::optional<std::int64_t> proposal_;
    Duration time_of_day_;
};

}  // namespace kunci::protocol
