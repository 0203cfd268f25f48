#pragma once

// What the record of a job of `run_every` tells. That is a key which expires when the next run is due.

#include <kunci/adapters/admin/impl/own_keys.hpp>
#include <kunci/admin.hpp>

#include "answers.hpp"
#include "durations.hpp"

#include <algorithm>
#include <optional>
#include <string>

namespace kunci::command {

struct NextRun {
    /// Empty if a run is requested, and if the record has lost its expiry.
    std::optional<Moment> at = std::nullopt;
    /// The record has been broken, and no instance has begun the run yet.
    bool is_requested = false;
    std::string last_holder = {};  ///< The label of the last run. Empty if it is not known.
};

/// Takes the statuses of the record's key and of the request for a run, as just read. A request may outlast its run, so
/// it counts only while there is no record.
[[nodiscard]] inline std::optional<NextRun> next_run_in(const LockStatus& record, const LockStatus& request) {
    using State = LockStatus::State;
    const auto exists = [](const LockStatus& key) {
        return key.state != State::free && key.state != State::unknown;
    };
    const bool is_being_broken =
        record.state == State::released || record.label == detail::admin::long_notice_label;
    if (is_being_broken || (record.state == State::free && exists(request)))
        return NextRun{.is_requested = true};
    if (!exists(record)) return std::nullopt;
    NextRun next{.last_holder = record.label};
    if (record.time_left != milliseconds::max()) next.at = this_moment() + record.time_left;
    return next;
}

/// Returns, for example, "in 6d23h, at 2027-01-15 16:40:00".
[[nodiscard]] inline std::string describe(const NextRun& next) {
    if (next.is_requested) return "due, since it has been requested";
    if (!next.at) return "never: the record of run_every has no expiry; see kunci break";
    return "in " + readable(std::max(*next.at - this_moment(), milliseconds{0})) + ", at " +
           time_of_day(on_wall_clock(*next.at));
}

[[nodiscard]] inline Json json_of(const NextRun& next) {
    return {{"holder", next.last_holder.empty() ? Json{} : Json(next.last_holder)},
            {"next_at", next.at ? Json(on_wall_clock(*next.at).count()) : Json{}},
            {"requested", next.is_requested}};
}

}  // namespace kunci::command
