#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/connections.hpp>
#include <kunci/detail/factory.hpp>
#include <kunci/lock_operations.hpp>

#include <concepts>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kunci {

/// Locks on several independent Redis servers, of which a minority may be down: what `DistributedLock` is for one.
///
///     kunci::Redlock<kunci::HiredisConnection> locks{{"redis://a", "redis://b", "redis://c"}};
///     auto guard = locks.lock("payment:42", {.ttl = 10s, .wait_timeout = 2s});
///
/// A lock is held while a quorum, more than half of all that were given, certainly has it. All are asked at once, and nobody
/// waits for a server that the result does not depend on. Source of the algorithm: Redis's documentation, "Distributed Locks
/// with Redis"; with validity counted for each server, as `protocol::Lease` tells.
///
/// The servers must have nothing to do with each other: no replicas, no cluster. One that has restarted without its data must
/// not vote before the longest TTL has passed: `HiredisOptions::min_uptime`. README.md tells when this is worth it.
///
/// A server has one vote, however many of the addresses lead to it: it is asked who it is at each connect, if the user may send
/// INFO. While two addresses are known to lead to one server, acquires fail with `Errc::misconfigured`; that ends by itself when
/// the names are put right. All programs must name the same servers; README.md tells how to replace one.
///
/// Thread-safe, and otherwise as `DistributedLock`.
template <Connection C>
class Redlock : public LockOperations {
  public:
    /// An odd number of at least three servers. Throws `std::invalid_argument` if it is another, if two have the same
    /// address, or if an option makes no sense. Sends nothing, and does not care whether they are there.
    explicit Redlock(std::vector<C> servers, ClientOptions options = {})
        : Redlock{std::move(servers), SystemClock::instance(), std::move(options)} {}

    /// The same, from what each connection is made of.
    explicit Redlock(const std::vector<std::string>& urls,
                     ClientOptions options = {}) requires std::constructible_from<C, const std::string&>
        : Redlock{std::vector<C>(urls.begin(), urls.end()), std::move(options)} {}

    /// On another clock, which outlives this and every guard: for tests.
    Redlock(std::vector<C> servers, Clock& clock, ClientOptions options = {})
        : LockOperations{detail::make_engine(
              detail::make_quorum(detail::make_transport<detail::Connections<C>>(std::move(servers)), clock),
              clock, std::move(options))} {}

    Redlock(Redlock&&) noexcept = default;
    Redlock& operator=(Redlock&&) noexcept = default;
};

}  // namespace kunci
