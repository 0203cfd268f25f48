#pragma once

#include <kunci/time.hpp>

#include <chrono>
#include <optional>
#include <stop_token>

namespace kunci {

/// How one lock is taken; an aggregate for designated initialisers:
/// `locks.lock("k", {.ttl = 10s, .wait_timeout = 2s})`. Every duration of `std::chrono` will do.
/// Values that make no sense are refused with `std::invalid_argument` before anything is sent.
struct LockOptions {
    /// How long the lock lives in Redis without a refresh: so long is everybody locked out when the holder
    /// dies. From 3 ms (less leaves no validity after the clocks' allowance) to 100 years; rounded up to
    /// whole milliseconds.
    TimeSpan ttl = std::chrono::seconds{30};

    /// How long to wait for a lock that somebody else holds, and for a server that cannot answer now. 0 or less: try
    /// once. `TimeSpan::max()`: without limit. However short it is, the first try has 100 ms; and `lock` and
    /// `acquire` may take one more command to tell how long the holder's key lives on. Where so many ask several servers at
    /// once that nobody gets enough of them, each asks again a few times after some milliseconds, also with 0.
    TimeSpan wait_timeout = std::chrono::nanoseconds{0};

    /// While waiting, the longest time between two looks at the lock, but a second at most after one that has failed;
    /// each is shortened at random by up to half, so that waiters do not march in step. Of the threads that wait for it
    /// through one lock object only the oldest looks, and tells the others; one who wants it more often than those before
    /// him looks, too, and the next one does when a look hangs. When one of them releases the lock, the oldest looks at
    /// once. Whoever waits at least twice this and 100 ms takes his turn behind those who wait already; a shorter wait
    /// begins with a try.
    TimeSpan retry_interval = std::chrono::milliseconds{50};

    /// Whether a guard keeps the lock alive in the background, for as long as it lives. Without it, the
    /// guard's lease ends after the TTL. Only guards have a refresher, a bare `LockToken` has none.
    bool auto_refresh = true;

    /// Whether the guard has a refresher of its own: a thread that it starts, and ends in its destructor. Otherwise one thread of
    /// the client refreshes all its locks, together, which costs a guard next to nothing; but that takes a connection that can
    /// submit, as HiredisConnection can.
    bool own_refresher = false;

    /// Whether the tenure gets a fencing token: a number that is larger than that of every tenure before. A resource that checks
    /// it refuses a holder who was paused beyond his lease (`FencingGate`, `FencedStore`). It is given with the lock; only servers whose clocks
    /// are more than half a second apart need a second round trip to agree on it.
    bool fencing = false;

    /// When a guard stops refreshing: the longest a stuck holder can keep the lock is this and one TTL.
    /// None: for as long as the guard lives.
    std::optional<TimeSpan> max_hold = std::nullopt;

    /// A release that comes sooner than this after the grant leaves the key taken for the rest of the time. For jobs that
    /// must run once per firing: one that is shorter than the clocks of the servers differ would otherwise run on each of
    /// them, one after the other. Up to 100 years; it may be longer than `ttl`, which still ends the lock of a holder that
    /// dies.
    TimeSpan hold_at_least = std::chrono::nanoseconds{0};

    /// Ends the wait, and only the wait, when a stop is requested: `WaitCancelled` is thrown at once, also in the middle of
    /// a command if the connection is a CancellableConnection, as HiredisConnection is; with another one when the command
    /// has ended.
    std::stop_token cancel = {};
};

}  // namespace kunci
