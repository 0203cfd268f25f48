#pragma once

#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <vector>

namespace kunci::detail::protocol {

/// Says which node of a Redlock has the queue, for a caller that has not subscribed. That is the working node with
/// the lowest address, as in `SubscriptionPlan`. Thread-safe.
class QueueNode {
  public:
    explicit QueueNode(const Addresses& addresses) : nodes_{nodes_by_address(addresses)} {}

    [[nodiscard]] NodeIndex at(TimePoint now) const {
        const NodeSet failing = failing_at(now);
        const auto found = std::ranges::find_if(nodes_, [&](NodeIndex node) { return !failing.has(node); });
        return found != nodes_.end() ? *found : nodes_.front();
    }

    /// Call when that node has given no vote to a try that was sent `at`.
    void note_failure(NodeIndex node, TimePoint at) {
        NodeSet failing = failing_at(at);
        if (failing.empty()) until_.store(saturating_add(at, pause), std::memory_order_relaxed);
        failing.add(node);
        failing_.store(failing, std::memory_order_relaxed);
    }

  private:
    // A node that hangs delays the readers of a client once in this time.
    static constexpr Duration pause = std::chrono::seconds{10};

    [[nodiscard]] NodeSet failing_at(TimePoint now) const {
        if (now >= until_.load(std::memory_order_relaxed)) return {};
        return failing_.load(std::memory_order_relaxed);
    }

    const std::vector<NodeIndex> nodes_;
    // Relaxed: an old value costs a wait for a node that hangs, or lets one reader pass the queue.
    std::atomic<NodeSet> failing_{};
    std::atomic<TimePoint> until_{TimePoint::min()};
};

}  // namespace kunci::detail::protocol
