#pragma once

#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <cstddef>

namespace kunci::detail::protocol {

/// Tracks which nodes do not reply. A node is silent if a request got no reply in time, or if many requests
/// got none for a while. A silent node gets only one request per pause, so it costs little however much there
/// is to send. Its first reply makes it a normal node again. Not thread-safe.
class SilentNodes {
  public:
    /// A node is also paused after this many requests without a reply. It may be silent, or just busy. See
    /// `return_room`.
    static constexpr std::size_t most_without_answer = 64;

    /// `pause` is the time between two requests to a paused node.
    explicit SilentNodes(Duration pause) : pause_{pause} {}

    void note_request(NodeIndex node, TimePoint now) {
        if (behind_.has(node) && now >= end_of_pause(node)) silent_.add(node);
        nodes_[node].unanswered_since = std::min(nodes_[node].unanswered_since, now);
        nodes_[node].asked_at = now;
        std::size_t& room = nodes_[node].room;
        if (room != 0) --room;
        if (room == 0) behind_.add(node);
    }
    /// Call with the reply to each request, before `note_answer`. The replies of a far node come together. If they made
    /// room for `most_without_answer` requests only, that node would get no more in each round trip.
    void return_room(NodeIndex node) { ++nodes_[node].room; }
    void note_answer(NodeIndex node, TimePoint now) {
        nodes_[node].answered_at = now;
        nodes_[node].unanswered_since = TimePoint::max();
        nodes_[node].room = std::max(nodes_[node].room, most_without_answer);
        behind_.remove(node);
        silent_.remove(node);
    }
    /// Records that the request sent at `asked_at` got no reply. Ignored if the node has replied since then.
    void note_silence(NodeIndex node, TimePoint asked_at) {
        if (asked_at >= nodes_[node].answered_at) silent_.add(node);
    }

    /// Returns the silent nodes.
    [[nodiscard]] NodeSet all() const { return silent_; }

    /// Whether `node` is silent, and its first request since its last reply is at least `time` old.
    [[nodiscard]] bool is_silent_for(NodeIndex node, Duration time, TimePoint now) const {
        return silent_.has(node) && saturating_until(nodes_[node].unanswered_since, now) >= time;
    }

    /// Returns the nodes that must get no request now.
    [[nodiscard]] NodeSet paused(TimePoint now) const {
        NodeSet paused;
        for_each_paused(now, [&](NodeIndex node) { paused.add(node); });
        return paused;
    }

    /// Returns the earliest time at which a node that is paused at `now` may get a request.
    [[nodiscard]] TimePoint next_request_at(TimePoint now) const {
        TimePoint next = TimePoint::max();
        for_each_paused(now, [&](NodeIndex node) { next = std::min(next, end_of_pause(node)); });
        return next;
    }

  private:
    struct Node {
        TimePoint asked_at = TimePoint::min();
        TimePoint answered_at = TimePoint::min();
        TimePoint unanswered_since = TimePoint::max();
        std::size_t room = most_without_answer;  // how many more requests may go without a reply
    };

    template <typename Visit>
    void for_each_paused(TimePoint now, Visit visit) const {
        if (silent_.empty() && behind_.empty()) return;
        for (NodeIndex node = 0; node < nodes_.size(); ++node) {
            if ((silent_.has(node) || behind_.has(node)) && now < end_of_pause(node)) visit(node);
        }
    }
    [[nodiscard]] TimePoint end_of_pause(NodeIndex node) const {
        return saturating_add(nodes_[node].asked_at, pause_);
    }

    Duration pause_;
    NodeSet silent_;
    NodeSet behind_;  // nodes with too many unanswered requests
    std::array<Node, NodeSet::capacity> nodes_;
};

}  // namespace kunci::detail::protocol
