#pragma once

#include <kunci/detail/late_reply.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <vector>

namespace kunci::detail {

/// What the client knows about a tenure's key on each node. A later release or refresh starts from this.
struct KeyOnNodes {
    /// Identifies the list of nodes, including its order, that the sets below refer to. 0 for a single node.
    std::uint64_t nodes_id = 0;
    /// Nodes whose last reply has said that the key is ours.
    NodeSet confirmed = {};
    /// Nodes where the key certainly holds our token until `certain_until`.
    NodeSet certain = {};
    TimePoint certain_until = TimePoint::min();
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

    /// Returns this knowledge for the list of nodes `id`. If the nodes or their order differ, the positions
    /// mean nothing: no node is confirmed, certain or absent, and a doubt about one node applies to all.
    [[nodiscard]] KeyOnNodes for_nodes(std::uint64_t id) const {
        if (id == nodes_id) return *this;
        return {.nodes_id = id,
                .in_doubt = in_doubt.all_if_any(),
                .asked_again = asked_again.all_if_any(),
                .release_in_doubt = release_in_doubt.all_if_any(),
                .ttl = ttl};
    }
};

}  // namespace kunci::detail
