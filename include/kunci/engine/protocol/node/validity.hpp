#pragma once

#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>

namespace kunci::protocol {

/// What is subtracted from the TTL besides drift. 1 ms is for the server's clock, which counts whole
/// milliseconds. 1 ms is for servers that expire a key at its last millisecond instead of after it.
inline constexpr Duration granularity = std::chrono::milliseconds{2};

/// How long the client may rely on a lock with this `ttl`: `ttl - ceil(drift_factor * ttl) - 2 ms`. The time
/// counts from before the request was sent. It ends before the key expires, provided that the rates of the
/// client's and the server's clock differ by at most `drift_factor`. Zero or less means that the TTL is too
/// short to use.
[[nodiscard]] inline Duration validity(Duration ttl, double drift_factor) {
    const double exact = static_cast<double>(ttl.count()) * drift_factor;
    auto drift = static_cast<Duration::rep>(exact);
    if (static_cast<double>(drift) < exact) ++drift;
    return ttl - Duration{drift} - granularity;
}

/// How many nodes must agree. Any two quorums share a node. `nodes` is the number of configured nodes,
/// reachable or not.
[[nodiscard]] constexpr std::size_t quorum_of(std::size_t nodes) {
    return nodes / 2 + 1;
}

}  // namespace kunci::protocol
