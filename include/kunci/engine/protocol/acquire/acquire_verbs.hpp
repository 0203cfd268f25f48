#pragma once

#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/acquire/try_terms.hpp>
#include <kunci/engine/protocol/node/exchange.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>

#include <cstddef>

namespace kunci::detail::protocol {

/// Chooses the command that acquires a lock without a fencing token on a node. Its state lasts across tries
/// and rounds.
///
/// - A probe goes first to a node that has not shown that it runs scripts. Without scripts, a lock there
///   could be neither refreshed nor released.
/// - SET is the first try.
/// - The claim script follows. It recognises our own key, and returns the remaining TTL of another holder's
///   key.
/// - SET is used again after the server has rejected a command. Redis before 6.0.17 and 6.2.7 checks
///   `min-replicas-to-write` only outside scripts, so it would grant the claim.
class AcquireVerbs {
  public:
    explicit AcquireVerbs(NodeSet unprobed) : unprobed_{unprobed} {}

    /// `first`: no round of this acquire has asked the node for the lock.
    [[nodiscard]] Verb next(std::size_t node, const KeyRecord& key, const TryTerms& terms, bool first) const {
        if (key.may_exist()) return Verb::claim;
        if (unprobed_.has(node)) return Verb::probe;
        const bool needs_holder = terms.handed_over_on == node;  // see `TryTerms::own_orphans`
        const bool needs_claim =
            !first || terms.may_be_reserved || terms.shows_intent || has_met_group_ || needs_holder;
        return needs_claim && !refusing_.has(node) ? Verb::claim : Verb::set;
    }

    /// Whether a fenced acquire begins with a probe, too.
    [[nodiscard]] bool looks_for_gap(std::size_t node, const TryTerms& terms) const {
        return terms.leaves_gaps && !terms.may_be_reserved && unprobed_.has(node);
    }

    /// Records an outcome other than a grant.
    void note(std::size_t node, const Exchange& exchange) {
        if (exchange.verb() == Verb::probe) {
            if (exchange.is_definite()) unprobed_.remove(node);
            has_met_group_ |= exchange.verdict().holder == holder_of_other_type;
        } else if (exchange.is_definite()) {
            refusing_.remove(node);
        } else if (exchange.said(Verdict::Answer::failed) && exchange.verdict().in_reply) {
            refusing_.add(node);
        }
    }

    /// Probing ends once a quorum has passed, which lacks up to `can_miss` nodes. No try waits for the probe of a far
    /// node, so that node would otherwise never be asked for the lock.
    void end_try(std::size_t can_miss) {
        if (unprobed_.size() <= can_miss) unprobed_ = {};
    }

    [[nodiscard]] NodeSet unprobed() const { return unprobed_; }

  private:
    NodeSet unprobed_;
    NodeSet refusing_;
    bool has_met_group_ = false;  // by a probe; the writer then shows its intent
};

}  // namespace kunci::detail::protocol
