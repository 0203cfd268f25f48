#pragma once

#include <kunci/engine/protocol/acquire/fencing_claim.hpp>
#include <kunci/engine/protocol/acquire/try_terms.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/refresh/refresh_plan.hpp>
#include <kunci/engine/token_state/key_on_nodes.hpp>
#include <kunci/time.hpp>

#include <cstdint>

namespace kunci::detail::protocol {

/// Turns the replies of a lease's nodes into the results of the lease. This class does so for one server,
/// whose reply is the result. `QuorumVote` overrides it for a Redlock.
class Vote {
  public:
    Vote() = default;
    Vote(const Vote&) = default;
    Vote& operator=(const Vote&) = default;
    virtual ~Vote() = default;

    /// Until when the lock is certainly ours.
    [[nodiscard]] virtual TimePoint valid_until(const LeaseNodes& nodes) const {
        return nodes.front().key.certain_until();
    }

    /// The result of the try, or `pending`. `phase`: acquiring or resuming. A grant gives `fencing` its token.
    [[nodiscard]] virtual LeaseTry result_of_try(LeaseNodes& nodes, LeasePhase /*phase*/,
                                                 const TryTerms& /*terms*/, FencingClaim& fencing,
                                                 TimePoint /*now*/) {
        const LeaseNode& node = nodes.front();
        if (!node.answered()) return LeaseTry::pending;
        if (node.exchange.said(Verdict::Answer::no)) return LeaseTry::refused;
        if (!node.exchange.said(Verdict::Answer::yes)) return LeaseTry::failed;
        fencing.choose(node.exchange.verdict().number);
        return LeaseTry::granted;
    }

    /// The result of the release, or `pending`.
    [[nodiscard]] virtual LeaseRelease result_of_release(const LeaseNodes& nodes, TimePoint /*now*/) {
        const LeaseNode& node = nodes.front();
        if (!node.answered()) return LeaseRelease::pending;
        if (node.key.is(KeyRecord::KeyState::released)) return LeaseRelease::released;
        return node.lacked_the_key() ? LeaseRelease::not_ours : LeaseRelease::unknown;
    }

    /// Why the last operation did not succeed.
    [[nodiscard]] virtual const Verdict& verdict(const LeaseNodes& nodes) const {
        return nodes.front().exchange.verdict();
    }

    /// Whether the release of this lease may free the lock for other waiters.
    [[nodiscard]] virtual bool may_free_the_lock() const { return true; }

    // ---- one server needs none of these ----------------------------------------------------------------

    /// Called when a try or a release starts. `before`: the phase of the lease until now.
    virtual void begin(LeasePhase /*before*/) {}
    /// Called when a request is sent.
    virtual void note_request(LeasePhase /*phase*/, TimePoint /*now*/) {}
    /// Called with each reply before it counts, and may overrule it. `origin`: see `Outcome::origin`.
    virtual void check_reply(LeaseNode& /*node*/, const LeaseNodes& /*nodes*/, std::uint64_t /*origin*/,
                             TimePoint /*now*/) {}
    /// Called after a reply that belongs to no try and no release, and that the `RefreshPlan` would report. Returns
    /// whether it is worth that.
    [[nodiscard]] virtual bool is_news(LeaseNode& /*node*/, LeasePhase /*phase*/) { return true; }
    /// Called when a node has replied that it lacks the key, which was certain there until `certain_before`.
    virtual void note_missing(LeaseNodes& /*nodes*/, TimePoint /*certain_before*/, TimePoint /*now*/) {}
    /// Called after each reply, if the lease is still held.
    virtual void heal(LeaseNode& /*node*/, KeyChange /*change*/, LeaseNodes& /*nodes*/,
                      RefreshPlan& /*refreshes*/, const LeaseTerms& /*terms*/, TimePoint /*now*/) {}
    /// Called when a try was not granted, the lease is lost, or a release has ended.
    virtual void sum_up(const LeaseNodes& /*nodes*/) noexcept {}
    /// When a pending result must be asked for again, even if no reply comes.
    [[nodiscard]] virtual TimePoint wake_at() const { return TimePoint::max(); }
    /// Refreshes that are due by the returned time are sent now.
    [[nodiscard]] virtual TimePoint refreshes_due_until(TimePoint now) const { return now; }
    /// Whether the acquire has used no other token before.
    [[nodiscard]] virtual bool has_first_token() const { return true; }
    /// Adds to `key_on_nodes` on which nodes the key is certain.
    virtual void add_certainty(KeyOnNodes& /*key_on_nodes*/, const LeaseNodes& /*nodes*/) const {}
    /// How far a node's clock may be from a proposed fencing token, for the node to accept the proposal.
    [[nodiscard]] virtual Duration fencing_tolerance() const { return Duration::zero(); }
};

}  // namespace kunci::detail::protocol
