#pragma once

#include <kunci/lock_label.hpp>
#include <kunci/observer.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <stdexcept>
#include <string>

namespace kunci {

namespace detail {
/// The `ClientOptions::label` that stands for `label_of_this_process()`.
inline constexpr const char* host_and_process = "HOST:PID";
}  // namespace detail

/// The options that apply to all locks of one lock client. Set them with designated initialisers:
/// `{.key_prefix = "app:", .label = "worker-3"}`.
struct ClientOptions {
    /// The text that precedes a lock's name in its Redis key. All clients that share a lock must use the same
    /// prefix. If it is empty, give locks and data different names: a plain SET overwrites the lock of that
    /// name.
    std::string key_prefix = "lock:";

    /// How far the clocks of client and server may drift apart, as a fraction of the elapsed time. The lease
    /// is shortened by this fraction of the TTL. Must be at least 0 and less than 1.
    ///
    /// The default covers one clock that chrony corrects at its default rate, which is up to 8.3 %. To cover the
    /// client's and the server's at once, use 0.16, or set chrony's `maxslewrate 1000`.
    double drift_factor = detail::default_drift_factor;

    /// The time limit for one command, including the time to connect. Must be positive.
    ///
    /// Some commands have a shorter limit:
    /// - A guard's refresh takes at most `ttl / 6`, and at most 5 s.
    /// - An attempt to acquire takes at most the rest of `LockOptions::wait_timeout`, if that is positive.
    /// - An attempt to acquire on a `Redlock` takes at most `ttl / 4` or 50 ms, whichever is longer.
    TimeSpan operation_timeout = std::chrono::seconds{1};

    /// Identifies this client as the holder of a lock. The label is stored in the value of the lock key, where
    /// `label_of()` finds it, so it must not be a secret. It may have up to 200 bytes, and no control characters.
    /// `LockOptions::label` replaces it for one lock. If it is empty, the locks have no label.
    ///
    /// The default is the text "HOST:PID". With that, each guard has the host's name and the process ID, such as
    /// "web-3:4711". A lock from `acquire()` then has no label, since its `LockToken` may be meant to outlive the
    /// process. Nor has a lock of a client with a `testing::ManualClock`.
    std::string label = detail::host_and_process;

    /// Receives the events of this client's locks. It must outlive the client and its guards. Without one, the client
    /// writes a line to the standard error for a loss that no call reports, and for an endless wait during an outage.
    Observer* observer = nullptr;

    /// Whether waiters queue on the server, and a release hands the lock to the first of them. A
    /// `SubscribingConnection`, such as `HiredisConnection`, opens a second connection for that while threads wait.
    ///
    /// If false, waiters poll in no particular order. Beside a queue, they get the lock in the gaps that it leaves.
    /// On one server, a lock with several holders has a queue all the same. These waiters poll for their turn there.
    bool hand_off = true;

    /// Whether the client checks between refreshes that its servers still have its locks. A guard then learns within
    /// about a second that its server has lost all keys: by a restart, FLUSHALL or eviction. After a restart, that is
    /// before a rival gets the lock. Otherwise it learns that at its next refresh, up to `ttl / 3` later.
    ///
    /// A heartbeat is an extra refresh of one guard. It costs each server at most one command a second, while a
    /// guard is older than that. It is no event for the observer. It needs a `HeartbeatConnection`, such as
    /// `HiredisConnection`. Turn it off if you pay for each command.
    bool heartbeat = true;

    /// How much longer than a lock the server keeps its last fencing token. That takes about 130 bytes for each name.
    /// It may be from 0 to 100 years.
    ///
    /// After this time, the next token comes from the server's clock alone. It is too small if that clock was set back
    /// by more than this time, or if a failover or a `Redlock` leads to a server whose clock lags by more.
    TimeSpan fencing_retention = std::chrono::hours{24};
};

/// Throws `std::invalid_argument` if an option is invalid. The message names the option.
inline void validate(const ClientOptions& options) {
    const bool drift_in_range = options.drift_factor >= 0 && options.drift_factor < 1;  // false for a NaN
    if (!drift_in_range) {
        throw std::invalid_argument("kunci: drift_factor must be at least 0 and less than 1, not " +
                                    std::to_string(options.drift_factor));
    }
    if (options.operation_timeout <= TimeSpan{}) {
        throw std::invalid_argument("kunci: operation_timeout must be positive");
    }
    if (options.fencing_retention < TimeSpan{} || options.fencing_retention.value() > detail::longest_ttl) {
        throw std::invalid_argument("kunci: fencing_retention must be from 0 to 100 years");
    }
    static_cast<void>(LockLabel{options.label});
}

}  // namespace kunci
