#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/from_url.hpp>
#include <kunci/engine/factory.hpp>
#include <kunci/engine/interface/connections.hpp>
#include <kunci/impl/any_options.hpp>
#include <kunci/lock_operations.hpp>

#include <concepts>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kunci {

/// A lock client for several independent Redis servers, which keeps working while a minority is down. Its
/// functions are those of `LockOperations`.
///
///     kunci::Redlock locks{{"redis://a", "redis://b", "redis://c"}};
///     auto guard = locks.lock("payment:42", {.ttl = 10s, .wait_timeout = 2s});
///
/// A lock is held while a quorum certainly has it. A quorum is more than half of the configured servers.
/// Requests go to all servers at once, and a call does not wait for a server that cannot change the result.
/// The algorithm is from "Distributed Locks with Redis" in the Redis documentation. kunci tracks the lease
/// separately for each server.
///
/// The servers must be independent: no replicas, and no cluster. A server that restarts without its data must
/// not vote until each key that it had would have expired: after the longest `ttl` plus `lock_delay`, or
/// `hold_at_least` if that is longer. Set `HiredisOptions::min_uptime` for that.
///
/// Each server has one vote, even if several addresses lead to it. The client identifies a server with INFO
/// on each new connection, if the user may send that command. While two addresses are known to lead to one
/// server, acquires fail with `Errc::misconfigured`. They recover by themselves once the addresses lead to
/// different servers.
///
/// All programs must use the same servers. The page examples/guide/redlock.md explains how to replace one, and
/// when several servers are worth their cost.
///
/// Thread-safe. Forking and destruction work as with `DistributedLock`.
template <Connection C>
class Redlock : public LockOperations {
  public:
    /// Creates a client that owns one connection to each server. Sends nothing, so the servers need not be
    /// up. Throws `std::invalid_argument` unless the number of servers is odd and from 3 to 31. Also throws
    /// it if two servers have the same address, or if an option is invalid.
    explicit Redlock(std::vector<C> servers, ClientOptions options = ClientOptions())
        : Redlock{std::move(servers), SystemClock::instance(), std::move(options)} {}

    /// Creates a client, and constructs one connection from each URL. Throws like the first constructor, and
    /// also anything that the connection's constructor throws.
    explicit Redlock(const std::vector<std::string>& urls, ClientOptions options = ClientOptions())
        requires std::constructible_from<C, const std::string&>
        : Redlock{std::vector<C>(urls.begin(), urls.end()), std::move(options)} {}

    /// The same, with options for each connection. They have the type `C::Options`, such as `HiredisOptions`.
    ///
    ///     kunci::Redlock locks{urls, {.min_uptime = 30s}};
    template <detail::OptionsFor<C> Options = detail::OptionsOf<C>::Type>
    Redlock(const std::vector<std::string>& urls, const Options& connection,
            ClientOptions options = ClientOptions())
        : Redlock{detail::connections_to<C>(urls, connection), std::move(options)} {}

    /// Creates a client that uses `clock`, for tests. The clock must outlive the client and its guards.
    Redlock(std::vector<C> servers, Clock& clock, ClientOptions options = ClientOptions())
        : LockOperations{detail::make_engine(
              detail::make_quorum(detail::make_transport<detail::Connections<C>>(std::move(servers)), clock),
              clock, std::move(options))} {}

    /// Takes over another client, which can then only be destroyed or assigned to.
    Redlock(Redlock&&) noexcept = default;
    /// Drops this client as the destructor would, and takes over another one.
    Redlock& operator=(Redlock&&) noexcept = default;

    /// \private
    template <typename = void>
    KUNCI_REFUSED_OPTIONS Redlock(detail::Exactly<std::vector<std::string>>, detail::AnyOptions,
                                  detail::AnyOptions = {});
};

}  // namespace kunci
