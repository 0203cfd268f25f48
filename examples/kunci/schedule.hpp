#pragma once

// The rule of `kunci run --once-per`. A firing is one start of kunci, by cron for example. Its time is that
// of the start, however long it then waits for the lock.

#include "durations.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>

namespace kunci::command {

/// The last run of a job with one period.
struct LastRun {
    milliseconds period = {};
    std::string id = {};  ///< Random. It tells a process whether the run is its own.
    std::string holder = {};
    Moment began_at = {};
    Moment next_at = {};                ///< The first firing from this time on runs the job again.
    std::optional<int> exit_code = {};  ///< Empty while the job runs, and after its machine has died.
    bool is_running = false;            ///< Not stored: only the lock can tell. See `note_running`.
};

/// How early a firing may come. Half a period separates a late firing from the next one best. Two hours cover
/// daylight saving time, and more would let a daily job run again in another time zone.
[[nodiscard]] inline milliseconds leeway(milliseconds period) {
    return std::min(period / 2, milliseconds{std::chrono::hours{2}});
}

/// True if the server's clock was set back since the run. Waiting for `next_at` could then take years.
[[nodiscard]] inline bool lies_in_future(const LastRun& run, Moment now) {
    return run.began_at > now + leeway(run.period);
}

[[nodiscard]] inline bool is_due(const LastRun& last, Moment fired_at, Moment now) {
    return fired_at >= last.next_at || lies_in_future(last, now);
}

/// Returns the `next_at` of a run that begins now.
///
/// An early run does not move the schedule, so frequent firings cannot use the leeway again and again. The
/// schedule gains 1% of a period with each run, so that clock drift never uses the leeway up.
///
/// A run that is far too late does not move the schedule either, because it only catches up after an outage.
/// The next regular firing then runs too, if it is at least half a period away.
[[nodiscard]] inline Moment next_run(const std::optional<LastRun>& last, milliseconds period, Moment fired_at,
                                     Moment now) {
    const Moment after_leeway = fired_at + period - leeway(period);
    if (!last || lies_in_future(*last, now)) return after_leeway;
    if (fired_at < last->next_at) return last->next_at;  // a retry
    const Moment on_schedule = last->next_at + period - period / 100;
    const milliseconds delay = fired_at - last->next_at;
    if (delay % period <= 2 * leeway(period)) return std::max(on_schedule, after_leeway);
    return std::max(on_schedule + delay / period * period, fired_at + period / 2);
}

/// The same for a firing that has waited for its lock, for the leeway at most. It may be nearly half a period old, so
/// that a job which fires often would run again at once.
[[nodiscard]] inline Moment next_run_after_wait(const std::optional<LastRun>& last, milliseconds period,
                                                Moment fired_at, Moment now) {
    const Moment next = next_run(last, period, fired_at, now);
    const bool is_retry = last && !is_due(*last, fired_at, now);
    return is_retry ? next : std::max(next, now + period / 2);
}

}  // namespace kunci::command
