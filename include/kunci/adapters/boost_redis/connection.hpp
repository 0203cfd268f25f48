#pragma once

#include <boost/version.hpp>

// An older Boost.Redis closes the application's connection when a request is cancelled.
#if BOOST_VERSION < 109000
#error \
    "kunci/boost_redis.hpp needs Boost 1.90 or newer; with an older one, use kunci/boost_asio.hpp and hiredis"
#else

#include <kunci/adapters/boost_redis/exchange.hpp>
#include <kunci/connection/async_connection.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/time.hpp>

#include <boost/redis/connection.hpp>

#include <functional>
#include <memory>
#include <stdexcept>
#include <utility>

namespace kunci {

/// Lets an asynchronous lock client share the application's `boost::redis::connection`. It is an
/// `AsyncConnection`.
///
///     kunci::AsyncDistributedLock locks{connection->get_executor(), kunci::BoostRedisConnection{connection}};
///
/// Give the lock client the connection's executor, because the connection is not thread-safe. If several threads
/// run the event loop, that executor must be a strand.
///
/// The application calls `async_run()`, and cancels the connection after the locks are released. kunci never
/// closes the connection, and cancels only its own requests. Sharing has these consequences:
/// - The connection must speak RESP3, which is its default, and stay in one database.
/// - A blocking command such as BLPOP delays the refreshes behind it, and may cost a lock.
/// - A transaction must be one request. Otherwise a command of kunci may end up inside it.
/// - Boost.Redis tells only its logger why it cannot connect. An acquire then fails with
///   `Errc::not_sent_in_time`, or with `Errc::connection_lost` if the password is wrong.
/// - Boost.Redis does not tell when it has reconnected. So replies have no `Outcome::origin()`.
/// - Waiters get no messages, and poll for their turn.
class BoostRedisConnection {
  public:
    /// See `HeartbeatConnection`.
    static constexpr bool allows_heartbeat = true;

    /// Shares the ownership of `connection`, which need not run yet. Throws `std::invalid_argument` if it is null.
    explicit BoostRedisConnection(std::shared_ptr<boost::redis::connection> connection)
        : connection_{std::move(connection)} {
        if (!connection_) throw std::invalid_argument("kunci: BoostRedisConnection needs a connection");
    }

    /// Sends `command` at most once, and calls `done` as `AsyncConnection` describes. While there is no
    /// connection to the server, the command waits for one until `deadline`. A reply has the form that it would
    /// have in RESP2. Call this function on the connection's executor.
    void send(const Command& command, Deadline deadline, std::function<void(Outcome)> done) {
        detail::boost_redis::Exchange::start(connection_, command, deadline, std::move(done));
    }

  private:
    std::shared_ptr<boost::redis::connection> connection_;
};

static_assert(AsyncConnection<BoostRedisConnection>);

}  // namespace kunci

#endif  // BOOST_VERSION
