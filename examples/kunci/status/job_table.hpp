#pragma once

// The second table of `kunci status`: the jobs of `--once-per` and of `run_every`.

#include "../durations.hpp"
#include "../last_runs.hpp"
#include "../lock_state.hpp"
#include "../lock_table.hpp"
#include "../messages.hpp"
#include "../next_run.hpp"
#include "../table.hpp"
#include "../terminal_width.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

[[nodiscard]] inline std::string result_cell(const LastRun& run) {
    if (!run.exit_code) return run.is_running ? "running" : "end not known";
    return *run.exit_code == 0 ? "ok" : "exit code " + std::to_string(*run.exit_code);
}

[[nodiscard]] inline std::string due_cell(Moment next_at) {
    const milliseconds left = next_at - this_moment();
    return left > milliseconds{0} ? "in " + readable(left) : "for " + readable(-left);
}

[[nodiscard]] inline Row job_row(const LockState& job, const LastRun& run) {
    return {printable(job.key),    readable(run.period), time_of_day(on_wall_clock(run.began_at)),
            printable(run.holder), result_cell(run),     time_of_day(on_wall_clock(run.next_at)),
            due_cell(run.next_at)};
}

/// The record of `run_every` tells neither the period nor how the last run has ended.
[[nodiscard]] inline Row job_row(const LockState& job, const NextRun& next) {
    const std::string unknown = LockRow::unknown;
    const bool is_running = job.state == State::held && !job.label.empty() && job.label == next.last_holder;
    return {printable(job.key),
            "run_every",
            unknown,
            next.last_holder.empty() ? unknown : printable(next.last_holder),
            is_running ? "running" : unknown,
            next.at ? time_of_day(on_wall_clock(*next.at)) : Table::none,
            next.at             ? due_cell(*next.at)
            : next.is_requested ? "requested"
                                : "never"};
}

/// Returns a table with one row for each last run of `once_per`, and for each of `run_every`, sorted by name.
/// REQUIRES: each of `run_every` has a next run.
[[nodiscard]] inline std::string tabulate_jobs(const std::vector<LockState>& once_per,
                                               const std::vector<LockState>& run_every, LineWidth limit) {
    std::vector<Row> rows{{"JOB", "ONCE PER", "LAST RUN", "ON", "RESULT", "NEXT RUN FROM", "DUE"}};
    for (const LockState& job : once_per) {
        for (const LastRun& run : job.last_runs) rows.push_back(job_row(job, run));
    }
    for (const LockState& job : run_every) rows.push_back(job_row(job, job.next_run.value()));
    std::stable_sort(rows.begin() + 1, rows.end(),
                     [](const Row& one, const Row& other) { return one.front() < other.front(); });
    return Table{std::move(rows)}.text(limit);
}

}  // namespace kunci::command
