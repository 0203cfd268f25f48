#pragma once

#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/validity.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace kunci::protocol {

/// The longest that one answer is waited for where nobody has asked for it: in the background, and by destructors. An
/// `operation_timeout` may be longer, or without limit.
[[nodiscard]] constexpr Duration patience_of(Duration operation_timeout) {
    return std::min<Duration>(operation_timeout, std::chrono::seconds{5});
}

/// What a lease is run by. Whoever makes it has checked it.
struct LeaseTerms {
    std::size_t nodes = 1;
    /// As `Traces::nodes_id`.
    std::uint64_t nodes_id = 0;
    /// Whole milliseconds, at least one.
    Duration ttl = std::chrono::seconds{30};
    double drift_factor = 0.01;
    /// The longest that one command may take.
    Duration operation_timeout = std::chrono::seconds{1};
    bool auto_refresh = true;
    std::optional<Duration> max_hold = std::nullopt;
    /// The lock stays taken for so long from its grant, though it may be released before.
    Duration hold_at_least{0};
    /// Whether the tenure gets a fencing token.
    bool fencing = false;
    /// What has to be added to an instant of the lease's clock for the nodes' time since 1970, as far as the client knows it. It
    /// lets several nodes agree on a fencing token at once, and nothing else depends on it.
    Duration time_of_day{0};
    /// The nodes have never been asked for anything, or two were one server: the first answers tell who they are.
    bool first_contact = false;
    /// The nodes that have to show that they run scripts before they are asked for the lock.
    kunci::detail::NodeSet unprobed = {};

    /// The longest that one try to acquire may take. A quorum that cannot be had is not worth much of the lease.
    [[nodiscard]] Duration try_timeout() const {
        if (nodes == 1) return operation_timeout;
        return (std::min)(operation_timeout, std::max<Duration>(ttl / 4, std::chrono::milliseconds{50}));
    }
    [[nodiscard]] std::size_t quorum() const { return quorum_of(nodes); }
    [[nodiscard]] Duration validity() const { return protocol::validity(ttl, drift_factor); }
    /// A refresh is due this long after the last successful one was sent; sooner where the clocks' allowance
    /// leaves little of the TTL.
    [[nodiscard]] Duration refresh_interval() const { return (std::min)(ttl / 3, validity() / 2); }
    /// Short enough that after a first refresh that hangs three more fit into the lease.
    [[nodiscard]] Duration refresh_timeout() const {
        return (std::min)(patience_of(operation_timeout), ttl / 6);
    }
    /// The longest that a destructor waits for the release. The background goes on.
    [[nodiscard]] Duration farewell_timeout() const {
        return (std::min)(patience_of(operation_timeout),
                          std::max<Duration>(ttl / 6, std::chrono::seconds{1}));
    }
    [[nodiscard]] Duration refresh_retry_interval() const {
        return std::max<Duration>(ttl / 20, std::chrono::milliseconds{1});
    }
};

}  // namespace kunci::protocol
