#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/exchange.hpp>
#include <kunci/engine/protocol/key_record.hpp>
#include <kunci/engine/protocol/verdict.hpp>

#include <cstddef>

namespace kunci::protocol {

/// Chooses the command that asks a node for a lock without a fencing token. It remembers across tries and rounds.
///
/// - A probe goes first to a node that has not shown that it runs scripts. Nobody could refresh or release a lock there.
/// - SET is the first try.
/// - The claim script follows. It recognises our own key, and tells how long the holder's lives.
/// - SET again after the server has refused a command. Redis before 6.0.17 and 6.2.7 checks `min-replicas-to-write` only outside
///   of scripts, so the claim would be granted there.
class AcquireVerbs {
  public:
    explicit AcquireVerbs(kunci::detail::NodeSet unprobed) : unprobed_{unprobed} {}

    /// `first`: no round of this acquire has asked the node for the lock.
    [[nodiscard]] Verb next(std::size_t node, const KeyRecord& key, bool first) const {
        if (key.may_exist()) return Verb::claim;
        if (unprobed_.has(node)) return Verb::probe;
        return first || refusing_.has(node) ? Verb::set : Verb::claim;
    }

    /// After an outcome other than a grant.
    void note(std::size_t node, const Exchange& exchange) {
        if (exchange.verb() == Verb::probe) {
            if (exchange.is_definite()) unprobed_.remove(node);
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
};

}  // namespace kunci::protocol
