#pragma once

#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/queue/channel.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <optional>

// What a waiter and the subscription of its client tell each other.

namespace kunci::protocol {

/// From the subscription to a waiter.
struct QueueNews {
    /// The node from whose queue the client hears, if any.
    std::optional<NodeIndex> node = std::nullopt;
    /// Grows with each new subscription. Messages may have been lost before it.
    std::uint64_t session = 0;
    WaiterName name = {};
    // The messages since the last news:
    bool is_turn = false;   ///< The lock is reserved for the waiter.
    bool is_first = false;  ///< The waiter is first in the queue.
    bool is_gap = false;    ///< Its turn comes after the gap that has begun.
    bool is_near = false;   ///< The waiter has come near the front.

    void add(const QueueMessage& message) {
        is_turn |= message.word == "turn";
        is_gap |= message.word == "gap";
        is_first |= is_gap || message.word == "first";
        is_near |= message.word == "near";
    }
};

/// From a waiter to the subscription.
struct QueueTrouble {
    /// The session in which the waiter has polled.
    std::uint64_t session = 0;
    /// If set, the waiter has left the queue after this time, and no message has said so. If empty, the poll
    /// has failed.
    std::optional<TimePoint> unheard_since = std::nullopt;
};

}  // namespace kunci::protocol
