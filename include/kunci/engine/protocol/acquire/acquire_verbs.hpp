#pragma once

#include <kunci/engine/protocol/node/exchange.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/impl/traces.hpp>

#include <cstddef>

namespace kunci::protocol {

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
    explicit AcquireVerbs(kunci::detail::NodeSet unprobed) : unprobed_{unprobed} {}

    /// `first`: no round of this acquire has asked the node for the lock.
    [[nodiscard]] Verb next(std::size_t node, const KeyRecord& key, bool first) const {
        if (key.may_exist()) return Verb::claim;
        if (unprobed_.has(node)) return Verb::probe;
        return (first && !is_reserved_ && !shows_intent_) || refusing_.has(node) ? Verb::set : Verb::claim;
    }

    /// Call when the lock may be reserved for this waiter. SET would be refused then.
    void note_reservation() { is_reserved_ = true; }
    [[nodiscard]] bool may_be_reserved() const { return is_reserved_; }

    /// Call if readers may hold the lock. A claim asks them for a gap, and SET would leave no trace.
    void show_writer_intent() { shows_intent_ = true; }

    /// Call if the caller can wait in the queue. A probe that finds a gap then counts as a refusal. Otherwise
    /// short-lived processes that follow each other would take every gap.
    void leave_gaps_to_others() { leaves_gaps_ = true; }
    [[nodiscard]] bool leaves_gaps() const { return leaves_gaps_; }
    /// Whether a fenced acquire begins with a probe, too.
    [[nodiscard]] bool looks_for_gap(std::size_t node) const {
        return leaves_gaps_ && !is_reserved_ && unprobed_.has(node);
    }

    /// Records an outcome other than a grant.
    void note(std::size_t node, const Exchange& exchange) {
        if (exchange.verb() == Verb::probe) {
            if (exchange.is_definite()) unprobed_.remove(node);
            if (exchange.verdict().holder == holder_of_other_type) show_writer_intent();
        } else if (exchange.is_definite()) {
            refusing_.remove(node);
        } else if (exchange.said(Verdict::Answer::failed) && exchange.verdict().in_reply) {
            refusing_.add(node);
        }
    }

    [[nodiscard]] kunci::detail::NodeSet unprobed() const { return unprobed_; }

  private:
    kunci::detail::NodeSet unprobed_;
    kunci::detail::NodeSet refusing_;
    bool is_reserved_ = false;
    bool shows_intent_ = false;
    bool leaves_gaps_ = false;
};

}  // namespace kunci::protocol
