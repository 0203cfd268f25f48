#pragma once

#include <kunci/detail/late_reply.hpp>
#include <kunci/time.hpp>

#include <bit>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace kunci::detail {

/// A subset of the nodes of a lock, identified by position. Value type.
class NodeSet {
  public:
    /// Positions must be less than this.
    static constexpr std::size_t capacity = 32;

    /// Returns the set of all positions.
    [[nodiscard]] static NodeSet all() noexcept {
        NodeSet set;
        set.bits_ = ~set.bits_;
        return set;
    }

    [[nodiscard]] static NodeSet of(std::size_t node) noexcept {
        NodeSet set;
        set.add(node);
        return set;
    }

    /// For positions that refer to another order of the nodes.
    [[nodiscard]] NodeSet all_if_any() const noexcept { return empty() ? *this : all(); }

    [[nodiscard]] bool meets(NodeSet other) const noexcept { return (bits_ & other.bits_) != 0; }
    [[nodiscard]] bool has(std::size_t node) const noexcept { return (bits_ >> node & 1U) != 0; }
    void add(std::size_t node) noexcept { bits_ |= std::uint32_t{1} << node; }
    void remove(std::size_t node) noexcept { bits_ &= ~(std::uint32_t{1} << node); }
    [[nodiscard]] bool empty() const noexcept { return bits_ == 0; }
    [[nodiscard]] std::size_t size() const noexcept { return static_cast<std::size_t>(std::popcount(bits_)); }

    friend NodeSet operator|(NodeSet a, NodeSet b) noexcept {
        a.bits_ |= b.bits_;
        return a;
    }
    friend bool operator==(NodeSet, NodeSet) = default;

  private:
    std::uint32_t bits_ = 0;
};

/// What the client knows about a tenure's key on each node. A later release or refresh starts from this.
struct Traces {
    /// Identifies the list of nodes, including its order, that the sets below refer to. 0 for a single node.
    std::uint64_t nodes_id = 0;
    /// Nodes where the key certainly holds our token until `certain_until`.
    NodeSet certain = {};
    TimePoint certain_until = (TimePoint::min)();
    /// Nodes where the key is not ours, as far as their replies show.
    NodeSet absent = {};
    /// Nodes where an unanswered command may still create or extend the key.
    NodeSet in_doubt = {};
    /// The nodes of `in_doubt` where the key may reappear even after a release has deleted it. Either an
    /// acquire is unanswered although the key was ours already, or several acquires are unanswered.
    NodeSet asked_again = {};
    /// Nodes where a release of the token's holder has failed, and may have removed the key.
    NodeSet release_in_doubt = {};
    /// The longest time that the key can live. 0 if unknown.
    Duration ttl{0};
    /// Empty, or a list for each node. See `protocol::LateReplies`.
    std::vector<LateReply::List> late_replies = {};

    /// Returns these traces for the list of nodes `id`. If the nodes or their order differ, the positions
    /// mean nothing: no node is certain or absent, and a doubt about one node applies to all.
    [[nodiscard]] Traces for_nodes(std::uint64_t id) const {
        if (id == nodes_id) return *this;
        return {.nodes_id = id,
                .in_doubt = in_doubt.all_if_any(),
                .asked_again = asked_again.all_if_any(),
                .release_in_doubt = release_in_doubt.all_if_any(),
                .ttl = ttl};
    }
};

/// The state that a `LockToken` carries in addition to its two strings.
struct KnownToken {
    TimePoint valid_until = (TimePoint::min)();  ///< `TimePoint::min()` if unknown.
    TimePoint taken_until = (TimePoint::min)();  ///< The end of `hold_at_least`.
    Traces traces = {};
    Duration first_ttl{0};            ///< The ttl of the acquire. 0 if unknown.
    Duration lock_delay{0};           ///< That of the acquire.
    std::uint64_t fencing_token = 0;  ///< Its `FencingToken::value()`.
    bool is_spent = false;    ///< A release was attempted, so the token must never hold the lock again.
    bool was_queued = false;  ///< The acquire has had a place in the queue of waiters.

    [[nodiscard]] bool knows_validity() const noexcept { return valid_until != (TimePoint::min)(); }

    /// Records a release with a certain result.
    void note_released() noexcept {
        valid_until = (TimePoint::min)();
        traces.release_in_doubt = {};
    }
};

}  // namespace kunci::detail
