#pragma once

#include <kunci/time.hpp>

#include <cstddef>
#include <optional>

namespace kunci::comparison {

enum class Mode {
    calm,                  ///< Blocking clients, simulated servers, and no fault.
    stall_then_restart,    ///< As `calm`, with these two faults.
    partition_then_flush,  ///< As `calm`, with these two faults.
    event_loop,            ///< As `calm`, with the engine of the asynchronous clients.
    real_redis,            ///< As `calm`, with real servers.
};

struct HoldTimes {
    Duration shortest;
    Duration longest;
};

/// What a workload runs under.
struct Conditions {
    std::size_t servers;
    Duration round_trip;
    HoldTimes hold_times;
    Mode mode;
    /// The round trip to the one server of a Redlock that is further away, if there is such a server.
    std::optional<Duration> far_round_trip = std::nullopt;

    [[nodiscard]] bool has_faults() const {
        return mode == Mode::stall_then_restart || mode == Mode::partition_then_flush;
    }
};

}  // namespace kunci::comparison
