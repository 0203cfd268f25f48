#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>

namespace kunci::protocol {

/// When one try to acquire a lock ends at the latest.
struct TryLimit {
    Deadline deadline;
    bool is_last;         ///< No other try follows if the deadline passes.
    bool ends_with_wait;  ///< The end of the wait has shortened the try.
};

/// How long and how often to try to acquire a lock.
struct RetryPolicy {
    /// The first try gets at least this long. Otherwise a wait shorter than a round trip would learn nothing.
    static constexpr Duration shortest_first_try = std::chrono::milliseconds{100};

    TimePoint started;
    /// 0: try once.
    Duration wait_timeout{0};
    /// The longest pause between two tries.
    Duration retry_interval = std::chrono::milliseconds{50};

    [[nodiscard]] bool once() const { return wait_timeout == Duration::zero(); }

    /// When the wait ends. `TimePoint::max()` if `once()`: then only the timeout of each try applies.
    [[nodiscard]] TimePoint ends_at() const {
        return once() ? (TimePoint::max)() : saturating_add(started, wait_timeout);
    }

    /// The limit of a try that starts `now`. `timeout`: see `LeaseTerms::try_timeout`.
    [[nodiscard]] TryLimit limit_of_try(TimePoint now, Duration timeout, bool is_first) const {
        const Deadline by_timeout = saturating_add(now, timeout);
        const Deadline by_wait =
            is_first ? (std::max)(ends_at(), saturating_add(now, shortest_first_try)) : ends_at();
        return {(std::min)(by_timeout, by_wait), once() || by_wait <= by_timeout, by_wait < by_timeout};
    }
};

}  // namespace kunci::protocol
