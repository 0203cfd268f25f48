#pragma once

#include <kunci/lock_label.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <stop_token>

namespace kunci {

/// The options for acquiring one lock. Set them with designated initialisers:
///
///     auto guard = locks.lock("checkout", {.ttl = 10s, .wait_timeout = 2s});
///
/// Any `std::chrono` duration is accepted. An invalid value throws `std::invalid_argument` before anything is
/// sent.
struct LockOptions {
    /// How long the lock lives in Redis without a refresh. If the holder dies, other clients wait for up to
    /// this long.
    ///
    /// It is rounded up to whole milliseconds, and may be from 3 ms to 100 years. A shorter TTL leaves no
    /// lease after the margin for clock drift. A large `ClientOptions::drift_factor` raises the minimum.
    TimeSpan ttl = std::chrono::seconds{30};

    /// How long to wait for a held lock, or for a server with a temporary failure. 0 or less means one
    /// attempt. `TimeSpan::max()` means no limit. For `lock()` of a `DistributedMutex`, a `RecursiveMutex` or a
    /// `BatchMutex`, 0 means no limit too.
    ///
    /// A call can take longer than this:
    /// - A server that has just started grants the lock only when it is 1.5 s old. That delay does not count.
    /// - The first attempt gets 100 ms even if the wait is shorter. With 0, only the limits under
    ///   `ClientOptions::operation_timeout` apply.
    /// - `LockOperations::lock()` and `LockOperations::acquire()` may send one more command, to report the
    ///   holder's TTL in their exception.
    /// - Clients that compete for a `Redlock` may split the vote, so that none gets a quorum. Each client
    ///   then retries a few times, some milliseconds apart, even with a timeout of 0.
    TimeSpan wait_timeout = std::chrono::nanoseconds{0};

    /// The longest pause between two polls of the lock while waiting. Must be positive. After a failed poll,
    /// the pause is at most 1 s. Each pause is shortened at random by up to half, so that waiters do not poll
    /// in step.
    ///
    /// With `ClientOptions::hand_off`, a release wakes the first waiter at once, and polls only find a holder
    /// that has died or does not hand over. So a waiter polls less often if it is not first, or if the holder is
    /// known to hand over.
    ///
    /// Threads that wait for one lock through the same client form a line:
    /// - The line polls for all, at the shortest of their intervals.
    /// - When this client releases the lock, the oldest waiter gets it at once, unless other clients wait.
    /// - A new waiter joins the end of the line if its `wait_timeout` is at least twice this interval plus
    ///   100 ms. With a shorter timeout, it first makes an attempt of its own.
    TimeSpan retry_interval = std::chrono::milliseconds{50};

    /// Whether a guard refreshes the lock in the background for as long as the guard lives. If false, the
    /// lock expires after `ttl`. A `LockToken` is never refreshed automatically.
    bool auto_refresh = true;

    /// Whether the guard refreshes its lock on a thread of its own. The guard starts that thread, and ends it
    /// in its destructor.
    ///
    /// If false, one thread refreshes all locks of the client, which costs almost nothing for each guard. On
    /// a single server, that needs a `SubmittingConnection` such as `HiredisConnection`. With any other
    /// connection, each guard gets its own thread regardless of this option.
    bool own_refresher = false;

    /// Whether the tenure gets a `FencingToken`, a number larger than that of every earlier tenure. A
    /// resource that checks the number can reject a holder that was paused beyond its lease. See
    /// `FencingGate` and `FencedStore`.
    ///
    /// The number arrives with the lock, in the same round trip. A `Redlock` needs a second round trip if the
    /// clocks of its servers differ by more than half a second.
    bool fencing = false;

    /// How long after the acquire a guard stops refreshing. A stuck holder then keeps the lock for at most
    /// this time plus `ttl` and `lock_delay`. Must be positive if set. By default, a guard refreshes for as long
    /// as it lives.
    std::optional<TimeSpan> max_hold = std::nullopt;

    /// The minimum time for which the lock stays taken after it was granted. An earlier release leaves the
    /// key in place for the rest of this time.
    ///
    /// Use it for a scheduled job that must run only once. Without it, a job that is shorter than the clock
    /// difference between the machines runs on each of them in turn.
    ///
    /// It may be from 0 to 100 years, and longer than `ttl`. If the holder dies, the lock still expires after
    /// `ttl`.
    TimeSpan hold_at_least = std::chrono::nanoseconds{0};

    /// Cancels the wait when a stop is requested. The call then throws `WaitCancelled` at once. A lock that
    /// is already held is not affected.
    ///
    /// A `CancellableConnection`, such as `HiredisConnection`, is interrupted even in the middle of a
    /// command. With any other connection, the call may first wait for the command in flight.
    std::stop_token cancel = {};

    /// Whether others may hold the lock too, if they also ask to share it. That makes the caller a reader. A
    /// writer is an ordinary lock of the same key. Both wait in one queue, and are served in its order.
    ///
    /// A reader cannot become a writer. One that asks again behind a waiting writer waits for itself. All readers
    /// that overlap get one fencing token. A `Redlock` refuses `shared` with `fencing`.
    bool shared = false;

    /// The most tenures that may hold the lock at once, this one included. That makes the lock a semaphore, with or
    /// without `shared`. It may be from 1 to 1 000 000 000, and 1 is the ordinary lock.
    ///
    /// If the holders differ, the lowest limit counts for as long as its holder stays. A `Redlock` refuses a limit
    /// above 1.
    std::optional<std::int64_t> limit = std::nullopt;

    /// How much longer than `ttl` the lock stays taken if its holder dies or is cut off. That gives a holder that
    /// has lost its lease the time to stop. A release still frees the lock at once, also after a loss.
    ///
    /// It may be from 0 to 100 years. It does not help if the server loses the key. A refresh adds it too, unless
    /// the `LockToken` was rebuilt from its strings. `HiredisOptions::min_uptime` must cover `ttl` and this.
    TimeSpan lock_delay = std::chrono::nanoseconds{0};

    /// Says who holds this lock, or why. `LockOperations::holders()` and `kunci status` show it, so it must not be a
    /// secret. If it is empty, the lock has the `ClientOptions::label`.
    ///
    /// A text with more than 200 bytes or with a control character throws `std::invalid_argument` while you build the
    /// options. So pass a user's text through `LockLabel::fit()`.
    LockLabel label = {};
};

namespace detail {
/// Whether an acquire with `options` lets others hold the lock too.
[[nodiscard]] inline bool wants_to_share(const LockOptions& options) noexcept {
    return options.limit ? *options.limit > 1 : options.shared;
}
}  // namespace detail

}  // namespace kunci
