#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/quorum/votes.hpp>

#include <algorithm>
#include <cstddef>

namespace kunci::protocol {

/// What a tenure may have left on its nodes: keys with its token, and commands that may still create or
/// extend such a key. A view: it is valid until the lease is moved or destroyed.
class Remains {
  public:
    Remains(const LeaseNodes& nodes, const LeaseTerms& terms) : nodes_{nodes}, terms_{terms} {}

    /// Whether a key with our token may exist on some node, now or later.
    [[nodiscard]] bool may_hold_a_key() const { return std::ranges::any_of(nodes_, may_exist); }

    /// Whether so many nodes may have our key that no other client can get the lock. Always true with one
    /// node.
    [[nodiscard]] bool may_lock_others_out() const {
        return nodes_.size() == 1 || count_nodes(nodes_, may_exist) > nodes_.size() - terms_.quorum();
    }

    /// Whether everything left is on `nodes`, and cannot lock other clients out.
    [[nodiscard]] bool are_only_on(kunci::detail::NodeSet nodes) const {
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            if (!nodes.has(i) && !nodes_[i].is_clean() && nodes_[i].key.touched()) return false;
        }
        return !may_lock_others_out();
    }

    /// Whether an unanswered command may still create or extend the key. If so, a tenure that has ended must
    /// be released repeatedly, until that command is settled or no longer matters.
    [[nodiscard]] bool may_revive() const { return std::ranges::any_of(nodes_, &LeaseNode::may_revive); }

    /// A summary for code that continues the tenure with only its token.
    [[nodiscard]] kunci::detail::Traces traces() const {
        if (nodes_.size() > 1) return traces_on_many();
        kunci::detail::Traces traces{.ttl = terms_.ttl};
        nodes_.front().leave_traces(traces, 0);
        return traces;
    }

  private:
    /// `Traces` has one `certain_until` for all nodes. Nodes that were asked at about the same time share the
    /// earliest of their times. A node with a much earlier time does not count as certain.
    [[nodiscard]] kunci::detail::Traces traces_on_many() const {
        const TimePoint valid_until = certain_until(nodes_, terms_.quorum());
        const TimePoint earliest = saturating_add(valid_until, -terms_.validity() / 16);
        kunci::detail::Traces traces{
            .nodes_id = terms_.nodes_id, .certain_until = valid_until, .ttl = terms_.ttl};
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            nodes_[i].leave_traces(traces, i);
            const TimePoint until = nodes_[i].key.certain_until();
            if (until == (TimePoint::min)() || until < earliest) continue;
            traces.certain.add(i);
            traces.certain_until = (std::min)(traces.certain_until, until);
        }
        return traces;
    }

    [[nodiscard]] static bool may_exist(const LeaseNode& node) { return node.key.may_exist(); }

    const LeaseNodes& nodes_;
    const LeaseTerms& terms_;
};

}  // namespace kunci::protocol
