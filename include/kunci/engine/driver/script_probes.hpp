#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/validity.hpp>

#include <atomic>
#include <cstddef>

namespace kunci::driver {

/// Tracks which nodes of a client have not yet shown that they can run scripts. Thread-safe.
///
/// Only connections with an address are probed. Others may lead to a test's model server, which counts
/// commands.
class ScriptProbes {
  public:
    explicit ScriptProbes(Transport& transport) : nodes_{transport.nodes()} {
        kunci::detail::NodeSet addressed;
        for (protocol::NodeIndex node = 0; node < nodes_; ++node) {
            if (!transport.address(node).empty()) addressed.add(node);
        }
        unprobed_ = addressed;
    }

    [[nodiscard]] kunci::detail::NodeSet unprobed() const {
        return unprobed_.load(std::memory_order_relaxed);
    }

    /// Records the nodes that an acquire has `left` unprobed. Probing ends once a quorum has passed. No
    /// acquire waits for the probe of a slow node, so that node would otherwise never be asked for a lock.
    void note(kunci::detail::NodeSet left) {
        if (nodes_ - left.size() >= protocol::quorum_of(nodes_)) left = {};
        if (left.size() < unprobed().size()) unprobed_.store(left, std::memory_order_relaxed);
    }

  private:
    const std::size_t nodes_;
    std::atomic<kunci::detail::NodeSet> unprobed_;
};

}  // namespace kunci::driver
