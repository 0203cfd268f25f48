#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/engine/protocol/lease.hpp>

#include "stress/fuzz/checks.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <set>
#include <utility>
#include <vector>

namespace kunci::fuzz {

namespace protocol = kunci::detail::protocol;

/// A request that has no outcome yet.
struct Flight {
    std::size_t node;
    std::uint64_t id;
    protocol::Verb verb;
    bool asks_queue;
    TimePoint sent_at;
    Deadline deadline;
};

/// What the replies to one token entitle a lease to believe. It reads them without the library's help.
class LeaseLedger {
  public:
    explicit LeaseLedger(const protocol::LeaseTerms& terms)
        : validity_{terms.ttl - terms.ttl / 10 - std::chrono::milliseconds{2}}, nodes_(terms.nodes) {}

    void note_request(const Flight& flight) {
        if (flight.asks_queue) return;
        const bool is_release = flight.verb == Verb::release;
        require(is_release || !has_ended_, "a lost or released token is never used again");
        if (is_release) nodes_[flight.node].certain_until = TimePoint::min();
        has_sent_release_ |= is_release;
    }

    void note_outcome(const Flight& flight, const Outcome& outcome) {
        if (flight.asks_queue || !outcome.has_reply()) return;
        Node& node = nodes_[flight.node];
        const Reply& reply = outcome.reply();
        if (grants(flight.verb, reply)) {
            node.certain_until = std::max(node.certain_until, flight.sent_at + validity_);
        } else if (refuses(flight.verb, reply)) {
            node.certain_until = TimePoint::min();
        }
        node.was_granted_last = grants(flight.verb, reply);
        if (flight.verb == Verb::number) node.numbers.insert(reply.integer());
        if (node.was_granted_last && reply.elements().size() > 2)
            node.numbers.insert(reply.elements()[2].integer());
    }

    /// Call after each event.
    void check(const protocol::Lease& lease) {
        const Phase phase = lease.phase();
        require(lease.valid_until() <= certain_until(), "a lease is valid only while a quorum's grants last");
        require(phase != Phase::held || !has_ended_, "a lost or released lease is never held again");
        has_ended_ |= phase == Phase::lost || phase == Phase::releasing || phase == Phase::over;
        if (phase == Phase::releasing || phase == Phase::over) check_release(lease);
        if (std::ranges::any_of(nodes_, &Node::was_granted_last))
            require(lease.may_hold_a_key(), "a key that was granted is not forgotten");
        require(!lease.verdict().detail.view().contains(lease.token()), "a verdict hides the token");
    }

    /// Call when the lease has been granted.
    void check_fencing(const protocol::Lease& lease) const {
        const auto number = static_cast<std::int64_t>(lease.fencing_token().value_or(0));
        const auto has_it = [&](const Node& node) { return node.numbers.contains(number); };
        require(number > 0, "a lock with fencing has a fencing token");
        require(std::cmp_greater(std::ranges::count_if(nodes_, has_it), nodes_.size() / 2),
                "a quorum has reported the fencing token");
    }

  private:
    using Verb = protocol::Verb;
    using Phase = protocol::LeasePhase;

    struct Node {
        TimePoint certain_until = TimePoint::min();
        bool was_granted_last = false;
        std::set<std::int64_t> numbers;
    };

    [[nodiscard]] static bool begins_with(const Reply& reply, std::int64_t first) {
        return reply.elements().size() >= 2 && reply.elements()[0] == Reply::integer(first);
    }

    [[nodiscard]] static bool grants(Verb verb, const Reply& reply) {
        if (verb == Verb::set) return reply == Reply::status("OK");
        if (verb == Verb::claim) return begins_with(reply, 1);
        return verb == Verb::refresh && reply.is(Reply::Kind::integer) && reply.integer() != -2;
    }

    [[nodiscard]] static bool refuses(Verb verb, const Reply& reply) {
        if (verb == Verb::set) return reply.is(Reply::Kind::nil);
        if (verb == Verb::claim) return begins_with(reply, 0);
        return verb == Verb::refresh && reply == Reply::integer(-2);
    }

    /// The latest time that more than half of the nodes vouch for.
    [[nodiscard]] TimePoint certain_until() const {
        TimePoint latest = TimePoint::min();
        for (const Node& one : nodes_) {
            const auto agrees = [&](const Node& other) { return other.certain_until >= one.certain_until; };
            if (std::cmp_greater(std::ranges::count_if(nodes_, agrees), nodes_.size() / 2))
                latest = std::max(latest, one.certain_until);
        }
        return latest;
    }

    void check_release(const protocol::Lease& lease) const {
        const bool is_pending = lease.release_state() == protocol::LeaseRelease::pending;
        require(is_pending == (lease.phase() == Phase::releasing), "a release has a result when it is over");
        require(lease.release_state() != protocol::LeaseRelease::released || has_sent_release_,
                "a lock is released only by a release");
    }

    Duration validity_;  // for the default drift of 10 %
    std::vector<Node> nodes_;
    bool has_ended_ = false;
    bool has_sent_release_ = false;
};

}  // namespace kunci::fuzz
