#pragma once

#include <kunci/client_options.hpp>
#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/connections.hpp>
#include <kunci/detail/factory.hpp>
#include <kunci/lock_operations.hpp>

#include <concepts>
#include <memory>
#include <string_view>
#include <utility>

namespace kunci {

namespace detail {

/// A text that makes a `C`, but does not convert to one by itself: that would fit two constructors of `DistributedLock`.
template <typename Url, typename C>
concept UrlFor = std::convertible_to<const Url&, std::string_view> &&
    std::constructible_from<C, const Url&> && !std::convertible_to<const Url&, C>;

}  // namespace detail

/// Locks on one Redis server, behind any `Connection`: the main type of this library.
///
///     kunci::DistributedLock locks{kunci::HiredisConnection{"redis://127.0.0.1:6379/0"}};
///     if (auto guard = locks.try_lock("daily-notif", {.ttl = 30s})) { ... }
///
/// As a member of a class it needs its full type. With hiredis that is `kunci::RedisLock locks{"redis://127.0.0.1:6379/0"};`.
///
/// Make one and share it by reference: it is thread-safe, serves any number of keys, keeps no state for a key
/// that nobody waits for, and lets its threads wait for one together. A forked child may go on using it: it then has a connection and threads of its own, and none of the
/// parent's locks. Constructing it sends nothing. Guards may outlive it. Destroying it takes at most two
/// `operation_timeout`s or 10 s, and that only if a clean-up is still under way: it has one more try, and what comes to the
/// server later than that (an acquire without an answer that was still on its way) lives for one TTL.
/// See `LockOperations` for what it does, and README.md for what a lock can promise.
template <Connection C>
class DistributedLock : public LockOperations {
  public:
    /// Throws `std::invalid_argument` if an option makes no sense.
    explicit DistributedLock(C connection, ClientOptions options = {})
        : DistributedLock{std::move(connection), SystemClock::instance(), std::move(options)} {}

    /// The same, from the URL that the connection is made of. Also throws what making the connection throws.
    template <detail::UrlFor<C> Url>
    explicit DistributedLock(const Url& url, ClientOptions options = {})
        : DistributedLock{C(url), std::move(options)} {}

    /// As the first, on another clock, which outlives this and every guard: for tests.
    DistributedLock(C connection, Clock& clock, ClientOptions options = {})
        : LockOperations{
              detail::make_engine(detail::make_transport<detail::SingleNode<C>>(std::move(connection)), clock,
                                  std::move(options))} {}

    DistributedLock(DistributedLock&&) noexcept = default;
    DistributedLock& operator=(DistributedLock&&) noexcept = default;
};

}  // namespace kunci
