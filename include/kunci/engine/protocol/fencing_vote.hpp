#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/engine/protocol/lease_node.hpp>
#include <kunci/engine/protocol/lease_states.hpp>
#include <kunci/engine/protocol/lease_terms.hpp>
#include <kunci/engine/protocol/requests.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/engine/protocol/votes.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/scripts/script.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace kunci::protocol {

/// How the nodes of a lease come to one fencing token for it.
///
/// A node that grants the lock gives it a number that is larger than every one it has given, or accepted, before. A number is
/// the token as soon as a quorum has it for this tenure. If they have given different ones, those with a lower one are asked
/// again, to accept the largest; **they do so only while they hold the lock for us**.
///
/// So the tokens rise in the order in which the lock was held: the quorums of two tenures share a node, which has accepted
/// both numbers, the later one while it held the lock for the later tenure. That no less will do was found by exhaustive
/// search: with the largest number given, or one that is written back without holding the lock, tokens repeat or fall. A test
/// does that search with this code (`tests/simulation/fencing_search.cpp`).
class FencingVote {
  public:
    /// `time_of_day`: see LeaseTerms.
    explicit FencingVote(Duration time_of_day) : time_of_day_{time_of_day} {}

    /// A try begins.
    void begin() {
        number_ = 0;
        proposal_.reset();
    }

    /// Before a node is asked: all are proposed the time at which the first one is, so that they agree at once.
    void propose(TimePoint now) {
        if (!proposal_) proposal_ = (now.time_since_epoch() + time_of_day_) / std::chrono::microseconds{1};
    }

    /// What a node is asked. REQUIRES: a number has been proposed.
    [[nodiscard]] Command claim(const LockCommands& commands, scripts::Form form,
                                const LeaseTerms& terms) const {
        // What has been given already holds for every node, also for one that has lost the key meanwhile.
        if (number_ != 0) return commands.fenced_claim(form, terms.ttl, number_, std::nullopt);
        // A client's wrong clock must not carry a number far ahead of the nodes' time, since it is remembered. One node alone
        // follows its own clock.
        const Duration most_off = std::chrono::milliseconds{terms.nodes > 1 ? 500 : 0};
        return commands.fenced_claim(form, terms.ttl, *proposal_, most_off);
    }

    /// After an answer: the next proposal goes by the nodes' clock, and not by one of this machine that may be hours off.
    void learn_time(const Verdict& verdict, TimePoint now) {
        if (verdict.time_of_day) time_of_day_ = *verdict.time_of_day - now.time_since_epoch();
    }
    [[nodiscard]] Duration time_of_day() const { return time_of_day_; }

    /// After an answer to a try: `state` is what the nodes say of the lock itself. Returns false if a quorum has granted it and
    /// does not agree on the number yet; who has to be asked again is due at once.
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

    /// While a try is under way: the number that the nodes are to accept; empty if none has given one yet.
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
