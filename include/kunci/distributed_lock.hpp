#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/from_url.hpp>
#include <kunci/engine/factory.hpp>
#include <kunci/engine/interface/connections.hpp>
#include <kunci/impl/any_options.hpp>
#include <kunci/lock_operations.hpp>

#include <memory>
#include <utility>

namespace kunci {

/// A lock client for one Redis server, over any `Connection`. This is the main type of the library. Its
/// functions are those of `LockOperations`.
///
///     kunci::RedisLock locks{"redis://127.0.0.1:6379/0"};
///     if (auto guard = locks.try_lock("daily-notif", {.ttl = 30s})) { ... }
///
/// `RedisLock` is this class with the connection that comes with kunci.
///
/// Create one client and share it by reference. It is thread-safe and serves any number of keys. Threads that
/// wait for the same key share one position in its queue. The client keeps no state for a key that is not in use.
///
/// A forked child may keep using the client. The child gets its own connection and threads, and holds none of
/// the parent's locks.
///
/// Guards may outlive the client. The destructor waits for running callbacks, as `~LockOperations()` does.
/// Otherwise it blocks only if a background release is unfinished. That release gets one last attempt, which
/// takes at most two `ClientOptions::operation_timeout`s, and never more than 10 s. If an unanswered acquire
/// reaches the server after that, its key lives for one TTL.
///
/// The page examples/guide/reference/promises.md describes what a lock promises.
template <Connection C>
class DistributedLock : public LockOperations {
  public:
    /// Creates a client that owns `connection`. Sends nothing to the server. Throws `std::invalid_argument`
    /// if an option is invalid.
    explicit DistributedLock(C connection, ClientOptions options = ClientOptions())
        : DistributedLock{std::move(connection), SystemClock::instance(), std::move(options)} {}

    /// Creates a client, and constructs its connection from the string `url`. Throws `std::invalid_argument`
    /// if an option is invalid, and anything that the connection's constructor throws.
    template <detail::UrlFor<C> Url>
    explicit DistributedLock(const Url& url, ClientOptions options = ClientOptions())
        : DistributedLock{C(url), std::move(options)} {}

    /// The same, with options for the connection. They have the type `C::Options`, such as `HiredisOptions`.
    ///
    ///     kunci::RedisLock locks{url, {.tls_ca_file = "ca.pem"}, {.key_prefix = "shop:"}};
    template <detail::UrlFor<C> Url, detail::OptionsFor<C> Options = detail::OptionsOf<C>::Type>
    DistributedLock(const Url& url, const Options& connection, ClientOptions options = ClientOptions())
        : DistributedLock{C(url, connection), std::move(options)} {}

    /// Creates a client that uses `clock`, for tests. The clock must outlive the client and its guards.
    DistributedLock(C connection, Clock& clock, ClientOptions options = ClientOptions())
        : LockOperations{
              detail::make_engine(detail::make_transport<detail::SingleNode<C>>(std::move(connection)), clock,
                                  std::move(options))} {}

    /// Takes over another client, which can then only be destroyed or assigned to.
    DistributedLock(DistributedLock&&) noexcept = default;
    /// Drops this client as the destructor would, and takes over another one.
    DistributedLock& operator=(DistributedLock&&) noexcept = default;

    /// \private
    template <typename Same = C, typename = Same::Options>
    KUNCI_REFUSED_OPTIONS DistributedLock(const detail::OneUrl&, detail::AnyOptions, detail::AnyOptions = {});
    /// \private
    template <typename = void>
    KUNCI_REFUSED_OPTIONS DistributedLock(detail::Exactly<C>, detail::AnyOptions);
};

}  // namespace kunci
