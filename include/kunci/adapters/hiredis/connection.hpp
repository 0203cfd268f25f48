#pragma once

#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/mode.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>

namespace kunci {

/// A connection to one Redis server, with hiredis as the reader of its replies.
///
/// It connects at its first use, and again when the connection was lost, with a growing pause (10 to 250 ms)
/// between attempts that fail, for all threads together; a connection that never answers a command counts as
/// one. Every new connection is authenticated and set to its database first. One that owes an answer for much longer than it
/// takes to connect is given up for a new one, as soon as somebody has waited in vain.
///
/// An attempt to connect goes on for the next calls when its own call has too little time: on a thread of its own, for 0.8 s at
/// first, later for four times as long as the last one took, and for up to 4 s while attempts run out of time.
///
/// A network may forget a connection that is idle, and swallow without a word what is sent on it then. So TCP
/// probes it each 30 s; and a command that finds it idle for a second or more waits for its answer for half of its
/// time only, if the other half is enough to connect again. Then it ends as `maybe_executed`, with
/// `Errc::connection_lost`, and its repetition has a new connection. From then on, 100 ms count as idle.
///
/// Every `execute()` keeps its deadline, whatever name server, network and server do. Raises no SIGPIPE; no
/// program started by the process inherits its descriptor. After fork() the child closes its copy at the first
/// use and makes a connection of its own.
///
/// Thread-safe but for moving and destroying. Concurrent calls share the connection: their commands go out together,
/// urgent ones first, and none waits for the reply to another. A call that ends at its deadline takes nothing from the
/// others. A moved-from connection can only be destroyed or assigned to. Meets Connection, RecallingConnection,
/// CancellableConnection, SubmittingConnection, AddressedConnection and ReconnectingConnection.
class HiredisConnection {
  public:
    /// `url` as `parse_redis_url()` reads it. Does not block and does not care whether the server is there.
    /// Throws `std::invalid_argument`, without the password, if the URL, an option or a file that it names is of no
    /// use, or if the URL asks for TLS and the program was built without OpenSSL.
    KUNCI_INLINE explicit HiredisConnection(std::string_view url, const HiredisOptions& options = {});
    KUNCI_INLINE HiredisConnection(HiredisConnection&& other) noexcept;
    KUNCI_INLINE HiredisConnection& operator=(HiredisConnection&& other) noexcept;
    KUNCI_INLINE ~HiredisConnection();

    /// Sends the command and waits for the reply until the deadline. A `not_sent` fault is of the group
    /// `Errc::unreachable`, or, where the server refused the connection, of `not_permitted` (password, ACL),
    /// `misconfigured` (no such database; no Redis at all) or `server_refused`. Throws `std::bad_alloc` only.
    [[nodiscard]] KUNCI_INLINE Outcome execute(const Command& command, Deadline deadline);

    /// The same; if the deadline passes after the command went out whole, `recall` is written behind it.
    [[nodiscard]] KUNCI_INLINE Outcome execute(const Command& command, Deadline deadline,
                                               const Recall& recall);

    /// The same, where `recall` may be null; ends within 50 ms of a request to stop, as if the deadline had passed, with
    /// `Errc::cancelled`.
    [[nodiscard]] KUNCI_INLINE Outcome execute(const Command& command, Deadline deadline,
                                               const Recall* recall, const std::stop_token& stop);

    /// Many commands of one thread at once, to any number of servers, as the SubmittingConnection requirements say. It waits
    /// for all of them together; a thread of its own connects where that is needed, and ends when that is done.
    class Calls {
      public:
        KUNCI_INLINE Calls();
        Calls(const Calls&) = delete;
        Calls& operator=(const Calls&) = delete;
        KUNCI_INLINE ~Calls();

        KUNCI_INLINE void submit(HiredisConnection& connection, const Command& command, Deadline deadline,
                                 std::uint64_t tag);
        [[nodiscard]] KUNCI_INLINE std::optional<Completion> next(Deadline until);
        KUNCI_INLINE void withdraw(std::optional<std::uint64_t> tag = std::nullopt);
        KUNCI_INLINE void wake() noexcept;

      private:
        struct State;
        std::unique_ptr<State> state_;
    };

    /// "host:port/db", or the path of the Unix socket: for messages, never with a password.
    [[nodiscard]] KUNCI_INLINE std::string address() const;

    /// Further commands go over a new connection, for which the name is looked up again. What is under way still gets its reply.
    KUNCI_INLINE void reconnect();

  private:
    struct State;
    std::unique_ptr<State> state_;
};

static_assert(Connection<HiredisConnection>);
static_assert(RecallingConnection<HiredisConnection>);
static_assert(CancellableConnection<HiredisConnection>);
static_assert(SubmittingConnection<HiredisConnection>);
static_assert(ReconnectingConnection<HiredisConnection>);

template <Connection C>
class DistributedLock;  // in distributed_lock.hpp, which hiredis.hpp includes

/// Locks on one Redis server, with hiredis. Unlike a bare `DistributedLock`, this name also works for a member of a class.
///
///     kunci::RedisLock locks{"redis://127.0.0.1:6379/0"};
using RedisLock = DistributedLock<HiredisConnection>;

}  // namespace kunci

#ifndef KUNCI_COMPILED
#include <kunci/engine/hiredis/definitions.hpp>
#endif
