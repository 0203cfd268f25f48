#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/time.hpp>

#include <concepts>
#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>

namespace kunci {

// Requirements of a Connection
// ----------------------------
// A type C meets the Connection requirements if it is movable and, for an lvalue c of type C, a `const
// Command` lvalue q and a `Deadline` d (an instant of the clock that the lock was given, `SteadyClock` by
// default):
//
//   expression          return type   semantics
//   ------------------  ------------  ----------------------------------------------------------------------
//   c.execute(q, d)     Outcome       Sends q to the one server behind c and waits for its reply until d.
//                                     - A reply of the server, errors included, is a `Reply`; a server error
//                                       is never thrown.
//                                     - Otherwise a `Fault`. `not_sent` only if not one byte of q was handed
//                                       to the operating system; in all doubt `maybe_executed`.
//                                     - Returns by d, or shortly after; connecting, name look-up and waiting
//                                       for other threads count into it. d may have passed already.
//                                     - After a fault no later call may receive the reply to q.
//                                     - q is never sent twice within one call.
//                                     - Thread-safe: called from several threads at once. May throw only
//                                       what allocation throws.
//                                     - q need not outlive the call.
//                                     - A reply should tell its `Outcome::origin()`, by which a Redlock notices that the
//                                       address leads to another server. Otherwise it notices that only after a fault.
//
// Constructing and moving C does not block, and destroying it takes 50 ms at most. Moving is not thread-safe.
//
// A C that also meets the RecallingConnection requirements offers, for a `const Recall` lvalue r:
//
//   c.execute(q, d, r)  Outcome       As above; and if d passes after q was sent whole, r.command() is written behind it
//                                     on the same byte stream, as far as that goes without waiting, before
//                                     the stream is closed. Nobody reads the reply to it. It is never sent
//                                     before d, nor after another fault: the caller may still repeat q then.
//                                     The server thus sees it after q, which no second connection can
//                                     guarantee: a lock that gives up so removes what its late SET creates.
//
// A C that also meets the CancellableConnection requirements offers, for a `const Recall*` p that may be null and a
// `const std::stop_token` lvalue s:
//
//   c.execute(q, d, p,  Outcome       As above, with *p as r. Once a stop is requested through s it returns within
//             s)                      50 ms, in the same way as if d had passed, with a fault of code `cancelled`.
//                                     Without this, a wait that is cancelled lasts until its command has ended.
//
// A C that also meets the SubmittingConnection requirements has a type C::Calls: the commands that one thread has under way at
// once, on any number of connections. Making one takes no arguments and does not block. For an lvalue s of it and a
// `std::uint64_t` t:
//
//   s.submit(c, q, d,   void          Has q executed as c.execute(q, d), but waits for nothing: the outcome comes from
//            t)                       s.next(), with t. q need not outlive the call; c outlives the command. q is sent when
//                                     s.next() waits, or sooner, in one piece with others.
//   s.next(d)           std::optional The next outcome, in whatever order they come. Waits for it until d, and looks once if d
//                        <Completion> has passed. Nothing if none has come, if no command is under way, or if s.wake() was
//                                     called.
//   s.withdraw()        void          What has not been sent never will be; its outcome is `not_sent`. Does not wait.
//   s.withdraw(t)       void          The same for what was submitted with t.
//   s.wake()            void          Ends the present s.next(), or else the next one that would wait. Thread-safe; does not
//                                     throw.
//
// All but wake() is for one thread, and may throw only what allocation throws. Destroying s does not block: nobody waits any
// more for what is under way. What was not sent never will be; the rest may be executed. A forked child has nothing under way.
// `driver::Submitting<C>` does the same for any other C, with a thread that executes one command after the other. Guards of a lock
// on one server behind such a C each have a refresher of their own, so that no lock waits for the refresh of another.
//
// A C that also meets the AddressedConnection requirements offers, thread-safe:
//
//   c.address()         std::string   Where the server is, for messages: "host:port/db", a path. No password.
//                                     Before its first SET, a lock checks by one script that such a server runs scripts.
//
// A C that also meets the ReconnectingConnection requirements offers, thread-safe:
//
//   c.reconnect()       void          Further commands go over a new connection. What is under way still gets its reply.
//                                     Does not block. A Redlock calls it while two of its addresses lead to one server.

template <typename C>
concept Connection = std::movable<C> && requires(C& c, const Command& command, Deadline deadline) {
    { c.execute(command, deadline) } -> std::same_as<Outcome>;
};

template <typename C>
concept RecallingConnection = Connection<C> &&
    requires(C& c, const Command& command, Deadline deadline, const Recall& recall) {
    { c.execute(command, deadline, recall) } -> std::same_as<Outcome>;
};

template <typename C>
concept CancellableConnection = Connection<C> && requires(C& c, const Command& command, Deadline deadline,
                                                          const Recall* recall, const std::stop_token& stop) {
    { c.execute(command, deadline, recall, stop) } -> std::same_as<Outcome>;
};

/// What became of a command that was submitted with that tag.
struct Completion {
    std::uint64_t tag;
    Outcome outcome;
};

template <typename C>
concept SubmittingConnection = Connection<C> && std::default_initializable<typename C::Calls> &&
    requires(C& c, typename C::Calls& calls, const Command& command, Deadline deadline, std::uint64_t tag) {
    calls.submit(c, command, deadline, tag);
    { calls.next(deadline) } -> std::same_as<std::optional<Completion>>;
    calls.withdraw();
    calls.withdraw(tag);
    { calls.wake() }
    noexcept;
};

template <typename C>
concept AddressedConnection = Connection<C> && requires(C& c) {
    { c.address() } -> std::convertible_to<std::string>;
};

template <typename C>
concept ReconnectingConnection = Connection<C> && requires(C& c) {
    c.reconnect();
};

}  // namespace kunci
