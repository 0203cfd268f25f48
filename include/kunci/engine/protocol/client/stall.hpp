#pragma once

#include <kunci/time.hpp>

#include <chrono>
#include <string>

namespace kunci::detail::protocol {

/// A time in which an event loop did not run its locks, although they were due. Value type.
struct Stall {
    Duration length{0};
    TimePoint ended_at = TimePoint::min();

    /// Whether it has used up much of the time in which a lease with this `ttl` must be refreshed.
    [[nodiscard]] bool endangers(Duration ttl) const { return length > ttl / 6; }
    /// Whether it may be the reason why such a lease ended at `end`.
    [[nodiscard]] bool explains_loss(Duration ttl, TimePoint end) const {
        return endangers(ttl) && saturating_add(ended_at, ttl / 6) >= end;
    }

    [[nodiscard]] std::string words() const {
        return "the event loop was blocked for " + std::to_string(length / std::chrono::milliseconds{1}) +
               " ms";
    }
};

}  // namespace kunci::detail::protocol
