#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/requests.hpp>
#include <kunci/engine/protocol/validity.hpp>

#include <atomic>
#include <cstddef>

namespace kunci::driver {

/// Remembers which nodes of a client have yet to show that they run scripts. Thread-safe.
///
/// Only a connection with an address is probed. Others may lead to the model server of a test, which counts the commands.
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

    /// After an acquire that has left these nodes unprobed. A quorum is enough: nobody waits for the probe of a slow node, so that
    /// node would never be asked for a lock.
    void note(kunci::detail::NodeSet left) {
        if (nodes_ - left.size() >= protocol::quorum_of(nodes_)) left = {};
        if (left.size() < unprobed().size()) unprobed_.store(left, std::memory_order_relaxed);
    }

  private:
    const std::size_t nodes_;
    std::atomic<kunci::detail::NodeSet> unprobed_;
};

}  // namespace kunci::driver
