#pragma once

// The record of `kunci run --once-per`. It has one run for each period, because jobs with different periods
// may share a lock.

#include <kunci/adapters/admin/impl/own_keys.hpp>

#include "answers.hpp"
#include "durations.hpp"
#include "record.hpp"
#include "schedule.hpp"

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

namespace kunci::command {

using LastRuns = std::vector<LastRun>;

/// The record stands behind the key prefix, so it needs no right in Redis that the lock does not need.
using detail::admin::last_runs_suffix;

/// How long `kunci status` still shows a run after the next one was due.
inline constexpr std::chrono::days last_run_kept{2};

/// Leaves out the runs that are malformed, or too old to matter.
[[nodiscard]] inline LastRuns last_runs_in(const Record& record) {
    LastRuns runs;
    const auto list = record.document().find("runs");
    if (list == record.document().end()) return runs;
    for (const Json& run : *list) {
        const milliseconds period{number_of(run, "period_ms").value_or(0)};
        const auto began_at = record.moment_of(run, "began_at");
        const auto next_at = record.moment_of(run, "next_at");
        if (period.count() <= 0 || !began_at || !next_at || *next_at + last_run_kept < this_moment())
            continue;
        runs.push_back({period, string_of(run, "id"), string_of(run, "holder"), *began_at, *next_at});
        if (const auto code = number_of(run, "exit_code")) runs.back().exit_code = static_cast<int>(*code);
    }
    return runs;
}

/// Throws like `Record::write`.
inline void write_last_runs(Record& record, ServerSet& servers, const LastRuns& runs, const Haste& haste) {
    Json list = Json::array();
    Moment last_due = this_moment();
    for (const LastRun& run : runs) {
        list.push_back({{"period_ms", run.period.count()},
                        {"id", run.id},
                        {"holder", run.holder},
                        {"began_at", run.began_at.count()},
                        {"next_at", run.next_at.count()},
                        {"exit_code", run.exit_code ? Json(*run.exit_code) : Json{}}});
        last_due = std::max(last_due, run.next_at);
    }
    record.write(servers, {{"runs", list}}, last_due - this_moment() + last_run_kept, haste);
}

/// Returns, for example, "ran at 18:00:00 on web-3:4711, next run from 18:30:00".
[[nodiscard]] inline std::string describe(const LastRun& run) {
    const std::string where =
        " at " + time_of_day(on_wall_clock(run.began_at)) + " on " + printable(run.holder);
    const std::string next = ", next run from " + time_of_day(on_wall_clock(run.next_at));
    if (run.is_running) return "is running, began" + where + next;
    if (run.exit_code == 0) return "ran" + where + next;
    const std::string retry = next + ", or sooner with --retry-failed";
    if (!run.exit_code) return "began" + where + " and has not told its end" + retry;
    return "ran" + where + " and failed with exit code " + std::to_string(*run.exit_code) + retry;
}

}  // namespace kunci::command
