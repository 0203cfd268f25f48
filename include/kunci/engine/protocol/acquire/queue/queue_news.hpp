#pragma once

#include <kunci/engine/protocol/acquire/queue/channel.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <optional>

// What the lines and the subscription of a client tell each other.

namespace kunci::detail::protocol {

/// From the subscription to all lines.
struct QueueNews {
    Channel channel;
    /// 0 while the client does not listen. Otherwise it grows with each new subscription, before which messages may
    /// have been lost.
    std::uint64_t session = 0;
    /// The node from whose queue the client hears, or else the first.
    NodeIndex node = 0;
};

/// From a line to the subscription.
struct QueueTrouble {
    /// The session in which the line has polled.
    std::uint64_t session = 0;
    /// If set, the entry has left the queue after this time, and no message has said so. If empty, the poll
    /// has failed.
    std::optional<TimePoint> unheard_since = std::nullopt;
    /// The node of that poll, if it has timed out.
    std::optional<NodeIndex> silent_node = std::nullopt;
    /// Whether the other nodes have then answered as quickly as usual. If not, all may have stalled together.
    bool were_others_prompt = false;
};

}  // namespace kunci::detail::protocol
