#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/node/validity.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace kunci::protocol {

/// The timeout for a reply that the user has not asked for: in the background and in destructors. It is
/// capped because `operation_timeout` may be long or unlimited.
[[nodiscard]] constexpr Duration background_timeout(Duration operation_timeout) {
    return std::min<Duration>(operation_timeout, std::chrono::seconds{5});
}

/// The parameters of a lease. The code that creates them must validate them.
struct LeaseTerms {
    std::size_t nodes = 1;
    /// See `Traces::nodes_id`.
    std::uint64_t nodes_id = 0;
    /// Whole milliseconds, at least one.
    Duration ttl = std::chrono::seconds{30};
    double drift_factor = 0.01;
    /// The longest that one command may take.
    Duration operation_timeout = std::chrono::seconds{1};
    bool auto_refresh = true;
    std::optional<Duration> max_hold = std::nullopt;
    /// The lock stays taken for this long after its grant, even if it is released earlier.
    Duration hold_at_least{0};
    /// Whether the tenure gets a fencing token.
    bool fencing = false;
    /// The client's estimate of the offset from the lease's clock to the nodes' time since 1970. It lets
    /// several nodes agree on a fencing token in one round trip. Nothing else depends on it.
    Duration time_of_day{0};
    /// True if the nodes have never been contacted, or if two of them were found to be one server. Then the
    /// first try waits briefly for all replies, which identify the servers.
    bool first_contact = false;
    /// The nodes that have to show that they run scripts before they are asked for the lock.
    kunci::detail::NodeSet unprobed = {};

    /// The longest that one try to acquire may take. With several nodes, waiting for a quorum that does not
    /// come must not use up much of the lease.
    [[nodiscard]] Duration try_timeout() const {
        if (nodes == 1) return operation_timeout;
        return (std::min)(operation_timeout, std::max<Duration>(ttl / 4, std::chrono::milliseconds{50}));
    }
    [[nodiscard]] std::size_t quorum() const { return quorum_of(nodes); }
    [[nodiscard]] Duration validity() const { return protocol::validity(ttl, drift_factor); }
    /// A refresh is due this long after the last successful one was sent. That is a third of the TTL, or less
    /// if the drift allowance leaves little validity.
    [[nodiscard]] Duration refresh_interval() const { return (std::min)(ttl / 3, validity() / 2); }
    /// Short enough that three more refreshes fit into the lease after one that hangs.
    [[nodiscard]] Duration refresh_timeout() const {
        return (std::min)(background_timeout(operation_timeout), ttl / 6);
    }
    /// Until when a lock that is granted `now` stays taken. `TimePoint::min()` if a release frees it at once.
    [[nodiscard]] TimePoint taken_until(TimePoint now) const {
        return hold_at_least > Duration::zero() ? saturating_add(now, hold_at_least) : (TimePoint::min)();
    }
    /// The longest that a destructor waits for the release. After that, the release continues in the
    /// background.
    [[nodiscard]] Duration destructor_timeout() const {
        return (std::min)(background_timeout(operation_timeout),
                          std::max<Duration>(ttl / 6, std::chrono::seconds{1}));
    }
    [[nodiscard]] Duration refresh_retry_interval() const {
        return std::max<Duration>(ttl / 20, std::chrono::milliseconds{1});
    }
};

}  // namespace kunci::protocol
