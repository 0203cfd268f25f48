// `kunci status`: prints the state of the given locks, or lists the jobs and all locks that are taken or waited for.

#include "../answers.hpp"
#include "../durations.hpp"
#include "../lock_state.hpp"
#include "../lock_table.hpp"
#include "../lock_text.hpp"
#include "../messages.hpp"
#include "../options.hpp"
#include "../patience.hpp"
#include "../server_set.hpp"
#include "../terminal_width.hpp"
#include "job_table.hpp"
#include "overview.hpp"
#include "sightings.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <iostream>
#include <span>
#include <string>
#include <thread>
#include <vector>

namespace kunci::command {

namespace {

[[nodiscard]] Json list_of(std::span<const LockState> locks) {
    Json list = Json::array();
    for (const LockState& lock : locks) list.push_back(json_of(lock));
    return list;
}

/// Scripts rely on it that each of `locks` is taken, and that each of `jobs` has a last run. So free locks and the jobs
/// of `run_every` have lists of their own.
[[nodiscard]] Json json_of_list(const Overview& overview) {
    std::vector<LockState> taken = overview.locks;
    std::erase_if(taken, [](const LockState& lock) { return lock.is_free(); });
    std::ranges::sort(taken, {}, &LockState::key);
    Json document{{"locks", list_of(taken)},
                  {"cut_off", overview.is_cut_off},
                  {"jobs", Json::array()},
                  {"jobs_cut_off", overview.is_cut_off || overview.jobs_are_cut_off},
                  {"contended", list_of(std::span{overview.locks}.first(overview.contended))},
                  {"run_every_jobs", Json::array()},
                  {"run_every_jobs_cut_off", overview.is_cut_off || overview.run_every_jobs_are_cut_off}};
    for (const LockState& job : overview.jobs)
        document["jobs"].push_back({{"key", job.key}, {"once_per", json_of(job.last_runs)}});
    for (const LockState& job : overview.run_every_jobs)
        document["run_every_jobs"].push_back({{"key", job.key}, {"run_every", json_of(*job.next_run)}});
    return document;
}

void print_json(const Overview& overview, const StatusOptions& options) {
    Json document = options.keys.empty() ? json_of_list(overview) : Json{{"locks", list_of(overview.locks)}};
    if (!overview.errors.empty()) document["error"] = overview.errors;
    print(document);
}

void print_text(const Overview& overview, const ServerSet& servers, const StatusOptions& options) {
    const LineWidth limit = width_of_stdout();  // for each update, since the window may be resized
    if (!options.keys.empty()) {
        for (const LockState& lock : overview.locks) std::cout << describe(lock, limit);
    } else if (!overview.locks.empty()) {
        std::cout << tabulate(overview.locks, limit);
    } else if (overview.is_reliable && !overview.is_cut_off) {
        const std::string text = "no lock is held under " +
                                 printable('"' + servers.key_prefix() + options.prefix.value_or("")) + '"';
        std::cout << wrapped("", prints_to_terminal() ? text + " at " + servers.addresses_in_words() : text,
                             limit);
    }
    if (!overview.jobs.empty() || !overview.run_every_jobs.empty())
        std::cout << '\n' << tabulate_jobs(overview.jobs, overview.run_every_jobs, limit);
}

void show(const Overview& overview, const ServerSet& servers, const StatusOptions& options) {
    options.json ? print_json(overview, options) : print_text(overview, servers, options);
    std::cout.flush();
    for (const LockState& lock : overview.locks) warn_of_pattern(lock, "status");
    if (!overview.errors.empty()) say(overview.errors);
    if (overview.is_cut_off || overview.jobs_are_cut_off || overview.run_every_jobs_are_cut_off)
        say("there are more than " + counted(options.limit, overview.is_cut_off ? "lock" : "job") +
            (overview.may_lack_jobs ? ", and jobs may be missing" : "") + "; see --limit");
}

/// Returns only when the output cannot be written.
void watch(ServerSet& servers, const StatusOptions& options) {
    const char* separator = prints_to_terminal() ? "\x1b[H\x1b[2J" : "\n";  // clears the screen
    Sightings sightings;
    while (std::cout) {
        const TimePoint start = SteadyClock::now();
        Overview overview = read_overview(servers, options);
        const Duration took = SteadyClock::now() - start;
        sightings.note(overview.locks, this_moment());
        if (options.keys.empty()) {  // so that a hung holder rises, even if its rivals only try
            std::ranges::stable_sort(
                std::span{overview.locks}.subspan(overview.contended), {},
                [](const LockState& lock) { return lock.watched_since.value_or(Moment::max()); });
        }
        if (!options.json) std::cout << separator << time_of_day(wall_clock()) << '\n';
        show(overview, servers, options);
        // A large database is searched for at most a third of the time.
        std::this_thread::sleep_for(std::max(Duration{std::chrono::seconds{1}}, 2 * took));
    }
}

}  // namespace

int status(const StatusOptions& options) {
    ServerSet servers{options.servers};
    if (options.watch) {
        watch(servers, options);
        return exit_code::trouble;
    }
    const Overview overview = Patience{options.servers.patience}.reread(
        [&] { return read_overview(servers, options); },
        [](const Overview& read) { return !read.is_reliable && read.has_met_silence; });
    show(overview, servers, options);
    return overview.is_reliable ? 0 : exit_code::trouble;
}

}  // namespace kunci::command
