#pragma once

#include <kunci/engine/redis/cluster/slot_table.hpp>

#include <cstdint>

namespace kunci::detail::redis {

class Cluster;

/// Where one command goes in a cluster, and how often it has been sent on.
struct Redirection {
    Cluster* through = nullptr;  ///< Null if the server is no cluster.
    std::uint16_t slot = 0;
    cluster::Place place = cluster::nowhere;  ///< Where the command goes next, or has gone last.
    std::uint8_t hops = 0;
    bool is_asking = false;     ///< ASKING must go before the command.
    bool is_withdrawn = false;  ///< The command must not be sent again.
};

}  // namespace kunci::detail::redis
