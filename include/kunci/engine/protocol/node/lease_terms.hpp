#pragma once

#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

// The parameters of a lease and of the wait for it, and the times that follow from them.

namespace kunci::detail::protocol {

/// How long the client may rely on a lock with this `ttl`: `ttl - ceil(drift_factor * ttl) - 2 ms`. The time
/// counts from before the request was sent. It ends before the key expires, provided that the rates of the
/// client's and the server's clock differ by at most `drift_factor`. Zero or less means that the TTL is too
/// short to use.
[[nodiscard]] inline Duration validity(Duration ttl, double drift_factor) {
    const double exact = static_cast<double>(ttl.count()) * drift_factor;
    auto drift = static_cast<Duration::rep>(exact);
    if (static_cast<double>(drift) < exact) ++drift;
    return ttl - Duration{drift} - times::granularity;
}

/// How many nodes must agree. Any two quorums share a node. `nodes` is the number of configured nodes,
/// reachable or not.
[[nodiscard]] constexpr std::size_t quorum_of(std::size_t nodes) {
    return nodes / 2 + 1;
}

/// The timeout for a reply that the user has not asked for: in the background and in destructors.
[[nodiscard]] constexpr Duration background_timeout(Duration operation_timeout) {
    return std::min(operation_timeout, times::longest_background_timeout);
}

/// The parameters of a lease. The code that creates them must validate them.
struct LeaseTerms {
    std::size_t nodes = 1;
    /// See `KeyOnNodes::nodes_id`.
    std::uint64_t nodes_id = 0;
    /// Whole milliseconds, at least one.
    Duration ttl = std::chrono::seconds{30};
    double drift_factor = default_drift_factor;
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
    /// first try waits briefly for all replies, which identify the servers. One server ignores it.
    bool first_contact = false;
    /// The nodes that have to show that they run scripts before they are asked for the lock.
    NodeSet unprobed = {};
    /// Whether the client takes part in the queue of waiters: it waits there, and its release hands over.
    bool hand_off = false;
    /// Whether the lease's token has had a position in that queue. In a Redlock, only if it had to wait there. Its release
    /// then expects a plan of gaps on the server, and takes a missing plan for an expired one.
    bool was_queued = false;
    /// Whether only an answered `ClaimAhead` can still make the key. Follow-up releases end with that claim.
    bool has_only_claimed_ahead = false;
    /// Whether the client would take part, but has no subscription. It does so once it has had a position as a `Poller`.
    bool lacks_messages = false;
    /// False for a refresh that must not shorten the key, because the tenure may have had another ttl.
    bool has_one_ttl = true;
    /// Whether the client's only server has granted it a shared lock. That server then needs no more tests.
    bool has_shared = false;
    /// The node that is thought to have the queue.
    std::uint8_t queue_node = 0;
    /// How many may hold the lock together, or `no_limit`. Only for an acquire: after that, the token says it.
    std::int64_t limit = 1;
    /// How much longer than `ttl` the key lives. Whole milliseconds.
    Duration lock_delay{0};
    /// How much longer than the key its fencing counter lives. Whole milliseconds.
    Duration fencing_retention = times::default_fencing_retention;

    /// Whether this is a shared acquire that lets those in the queue go first.
    [[nodiscard]] bool heeds_queue() const { return limit > 1 && hand_off; }
    /// The TTL on the server. The lease and its refreshes follow `ttl`.
    [[nodiscard]] Duration key_ttl() const { return ttl + lock_delay; }

    /// The longest that one try to acquire may take. With several nodes, waiting for a quorum that does not
    /// come must not use up much of the lease.
    [[nodiscard]] Duration try_timeout() const {
        if (nodes == 1) return operation_timeout;
        return std::min(operation_timeout, std::max(ttl / 4, times::shortest_quorum_try));
    }
    [[nodiscard]] std::size_t quorum() const { return quorum_of(nodes); }
    [[nodiscard]] Duration validity() const { return protocol::validity(ttl, drift_factor); }
    /// A refresh is due this long after the last successful one was sent. That is a third of the TTL, or less
    /// if the drift allowance leaves little validity.
    [[nodiscard]] Duration refresh_interval() const { return std::min(ttl / 3, validity() / 2); }
    /// Short enough that three more refreshes fit into the lease after one that hangs.
    [[nodiscard]] Duration refresh_timeout() const {
        return std::min(background_timeout(operation_timeout), ttl / 6);
    }
    /// Until when a lock that is granted `now` stays taken. `TimePoint::min()` if a release frees it at once.
    [[nodiscard]] TimePoint taken_until(TimePoint now) const {
        return hold_at_least > Duration::zero() ? saturating_add(now, hold_at_least) : TimePoint::min();
    }
    /// The longest that a destructor waits for the release. After that, the release continues in the
    /// background.
    [[nodiscard]] Duration destructor_timeout() const {
        return std::min(background_timeout(operation_timeout),
                        std::max(ttl / 6, times::shortest_destructor_timeout));
    }
    [[nodiscard]] Duration refresh_retry_interval() const {
        return std::max(ttl / 20, times::shortest_refresh_retry);
    }
};

/// When one try to acquire a lock ends at the latest.
struct TryLimit {
    Deadline deadline;
    bool is_last;         ///< No other try follows if the deadline passes.
    bool ends_with_wait;  ///< The end of the wait has shortened the try.
};

/// How long and how often to try to acquire a lock.
struct RetryPolicy {
    TimePoint started;
    /// 0: try once.
    Duration wait_timeout{0};
    /// The longest pause between two tries.
    Duration retry_interval = std::chrono::milliseconds{50};
    /// The wait is only for the servers. It ends as soon as they say that the lock is taken.
    bool ends_at_refusal = false;

    [[nodiscard]] bool once() const { return wait_timeout == Duration::zero(); }
    [[nodiscard]] bool waits_for_holder() const { return !once() && !ends_at_refusal; }
    [[nodiscard]] bool is_unlimited() const { return !once() && ends_at() == TimePoint::max(); }

    /// When the wait ends. `TimePoint::max()` if `once()`: then only the timeout of each try applies.
    [[nodiscard]] TimePoint ends_at() const {
        return once() ? TimePoint::max() : saturating_add(started, wait_timeout);
    }

    /// When the wait ends for a first try that has `begun` then.
    [[nodiscard]] TimePoint end_of_first_try(TimePoint begun) const {
        return std::max(ends_at(), saturating_add(begun, times::shortest_first_try));
    }

    /// The limit of a try that starts `now`. `timeout`: see `LeaseTerms::try_timeout`. `by_wait`: when the wait
    /// ends for this try.
    [[nodiscard]] TryLimit limit_of_try(TimePoint now, Duration timeout, Deadline by_wait) const {
        const Deadline by_timeout = saturating_add(now, timeout);
        return {std::min(by_timeout, by_wait), once() || by_wait <= by_timeout, by_wait < by_timeout};
    }
};

}  // namespace kunci::detail::protocol
