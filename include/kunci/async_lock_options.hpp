#pragma once

#include <kunci/lock_label.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstdint>
#include <optional>

namespace kunci {

/// The options for acquiring one lock without blocking: `{.ttl = 10s, .wait_timeout = 2s}`. They have the same defaults
/// and limits as those of `LockOptions`, which has the details. To cancel a wait, use a cancellation slot on Asio, or
/// pass a `std::stop_token` to the callback client.
struct AsyncLockOptions {
    /// How long the lock lives in Redis without a refresh. If the holder dies, other clients wait for up to this long.
    TimeSpan ttl = std::chrono::seconds{30};
    /// How long to wait for a held lock, or for a server with a temporary failure. 0 means one attempt, and
    /// `TimeSpan::max()` means no limit.
    TimeSpan wait_timeout = std::chrono::nanoseconds{0};
    /// The longest pause between two polls of the lock while waiting. A release usually wakes the first waiter sooner.
    TimeSpan retry_interval = std::chrono::milliseconds{50};
    /// Whether the client refreshes the lock for as long as the guard lives. If false, the lock expires after `ttl`.
    bool auto_refresh = true;
    /// Whether the guard gets a `FencingToken`: a number that lets a resource reject the writes of earlier holders.
    bool fencing = false;
    /// How long after the acquire the client stops refreshing, so that a stuck holder loses its lock.
    std::optional<TimeSpan> max_hold = std::nullopt;
    /// The minimum time for which the lock stays taken, even after a release. It keeps a short scheduled job from
    /// running on one machine after the other.
    TimeSpan hold_at_least = std::chrono::nanoseconds{0};
    /// Whether the caller is a reader, which holds the lock together with other readers. A writer leaves this false.
    bool shared = false;
    /// The most holders that the lock may have at once, which makes it a semaphore.
    std::optional<std::int64_t> limit = std::nullopt;
    /// How much longer than `ttl` the lock stays taken if its holder dies or is cut off. That gives the holder time to stop.
    TimeSpan lock_delay = std::chrono::nanoseconds{0};
    /// Says who holds the lock, for `holders()` and `kunci status`. A text with more than 200 bytes or with a control
    /// character throws while you build the options, so pass a user's text through `LockLabel::fit()`.
    LockLabel label = {};
};

namespace detail {

[[nodiscard]] inline LockOptions lock_options_of(const AsyncLockOptions& options) {
    return {.ttl = options.ttl,
            .wait_timeout = options.wait_timeout,
            .retry_interval = options.retry_interval,
            .auto_refresh = options.auto_refresh,
            .fencing = options.fencing,
            .max_hold = options.max_hold,
            .hold_at_least = options.hold_at_least,
            .shared = options.shared,
            .limit = options.limit,
            .lock_delay = options.lock_delay,
            .label = options.label};
}

}  // namespace detail

}  // namespace kunci
