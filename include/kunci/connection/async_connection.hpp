#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/time.hpp>

#include <concepts>
#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci {

/// A connection that has its own place in the event loop. Implement it to run an asynchronous lock client over
/// any Redis client that can send a command and call back.
///
/// The type must be movable, and have this member function:
///
///     void send(const Command& command, Deadline deadline, std::function<void(Outcome)> done);
///
/// `send()` follows the rules of `Connection::execute()`, with these differences:
/// - It does not wait. It calls `done` exactly once, on the lock client's executor, by the deadline or shortly
///   after. It never calls `done` from inside `send()`.
/// - `done` may call `send()` and run the application's handlers. So call it with no mutex held, and not from
///   another function of the connection. Destroying `done` may destroy the connection.
/// - If the event loop is destroyed first, it destroys `done` without calling it.
/// - It need not be thread-safe. It is called on the lock client's executor, and calls do not overlap.
///
/// It may have `address()` and `reconnect()`, as `AddressedConnection` and `ReconnectingConnection` describe
/// them. Neither may block. It may be a `HeartbeatConnection`. Waiters poll over such a connection: see
/// `ClientOptions::hand_off`.
template <typename C>
concept AsyncConnection = std::movable<C> && requires(C& c, const Command& command, Deadline deadline,
                                                      std::function<void(Outcome)> done) {
    c.send(command, deadline, std::move(done));
};

/// A file descriptor that a `PollableConnection` lets an event loop wait for.
struct Descriptor {
    /// Identifies the open file among those of one poller. The number `fd` may be reused for another.
    std::uint64_t id = 0;
    int fd = -1;               ///< Valid until the next call to the poller, if input or room is wanted.
    bool wants_input = false;  ///< The poller waits until it can read.
    bool wants_room = false;   ///< The poller waits until it can write.
    bool has_input = false;    ///< Set by the event loop. An error or a hang-up counts, too.
    bool has_room = false;     ///< Set by the event loop.
};

/// A `Connection` that can work inside somebody else's event loop, such as `HiredisConnection`.
///
/// The type has a nested class `Poller`:
///
///     explicit Poller(C& connection);
///     void submit(const Command& command, Deadline deadline, std::uint64_t tag);
///     void withdraw(std::uint64_t tag);
///     Deadline poll(std::vector<Descriptor>& descriptors);
///     std::optional<Completion> next();
///     void subscribe(std::string_view channel, Deadline deadline);
///     void unsubscribe() noexcept;
///     std::optional<Outcome> next_message();
///
/// Its functions must follow these rules:
/// - None of them blocks, and calls do not overlap. Nobody else uses `connection`, which outlives the poller.
/// - `submit()` and `withdraw()` are those of `SubmittingConnection`. The outcome of a withdrawn command is
///   ready at once.
/// - `poll()` reads and writes what it can, and ends the commands that are late. It gets the descriptors of its
///   last call, with what the event loop has found. It replaces them with all that are open now.
/// - The event loop calls `poll()` again when a descriptor has what is wanted, at the returned time, and after
///   it has submitted or subscribed. It may pause while no command is in flight.
/// - `next()` returns an outcome that is ready, if there is one.
/// - `subscribe()` opens a second connection, and sends SUBSCRIBE. It replaces an earlier subscription.
/// - `next_message()` first returns a reply that confirms the subscription, and then each message as a string
///   reply. A fault ends the subscription. After `unsubscribe()` it returns nothing.
///
/// The poller may also have `bool take_failover()`, which replaces the listeners of `FailoverConnection`. It
/// returns true once after each switch to another server. A switch must also make a descriptor ready.
///
/// It may have `extra_time_to_subscribe()`, as in `SubscribingConnection`.
///
/// It may have `void note_end_of_loop() noexcept`, which is called when the event loop is being destroyed. The last
/// releases follow, but the application's objects may be gone.
///
/// The poller is made at the client's first operation. A child that is forked after that neither uses nor destroys
/// the poller and the connection.
template <typename C>
concept PollableConnection =
    Connection<C> && std::constructible_from<typename C::Poller, C&> &&
    requires(C::Poller& poller, const Command& command, Deadline deadline, std::uint64_t tag,
             std::vector<Descriptor>& descriptors, std::string_view channel) {
        poller.submit(command, deadline, tag);
        poller.withdraw(tag);
        { poller.poll(descriptors) } -> std::same_as<Deadline>;
        { poller.next() } -> std::same_as<std::optional<Completion>>;
        poller.subscribe(channel, deadline);
        { poller.unsubscribe() } noexcept;
        { poller.next_message() } -> std::same_as<std::optional<Outcome>>;
    };

/// A connection that an asynchronous lock client accepts.
template <typename C>
concept EventLoopConnection = AsyncConnection<C> || PollableConnection<C>;

}  // namespace kunci
