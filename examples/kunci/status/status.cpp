// `kunci status`: prints the state of the given locks, or lists all that are held and the last run of each job.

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
#include "search.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <iostream>
#include <iterator>
#include <set>
#include <string>
#include <thread>
#include <vector>

namespace kunci::command {

namespace {

struct Overview {
    std::vector<LockState> locks = {};
    std::string errors = {};
    bool is_cut_off = false;
    bool is_reliable = true;           ///< Enough servers have answered.
    std::vector<LockState> jobs = {};  ///< Those with a last run, held or not. Only in a list.
    bool jobs_are_cut_off = false;
    bool has_met_silence = false;
};

[[nodiscard]] Overview list_all(const ServerSet& servers, const std::string& prefix, std::size_t limit) {
    const Found found = search(servers, prefix, limit);
    const auto end_of_first = [limit](const std::set<std::string>& names) {
        return std::next(names.begin(), static_cast<std::ptrdiff_t>(std::min(names.size(), limit)));
    };
    std::vector<std::string> keys;
    std::set_union(found.locks.begin(), end_of_first(found.locks), found.jobs.begin(),
                   end_of_first(found.jobs), std::back_inserter(keys));
    Overview overview{.locks = read_locks(servers, keys),
                      .errors = found.errors,
                      .is_cut_off = found.locks.size() > limit,
                      .is_reliable = !found.is_partial,
                      .jobs_are_cut_off = found.jobs.size() > limit,
                      .has_met_silence = found.has_met_silence};
    std::ranges::copy_if(overview.locks, std::back_inserter(overview.jobs),
                         [](const LockState& lock) { return !lock.last_runs.empty(); });
    std::erase_if(overview.locks, [](const LockState& lock) { return lock.is_free(); });
    overview.locks.resize(std::min(overview.locks.size(), limit));
    overview.jobs.resize(std::min(overview.jobs.size(), limit));
    return overview;
}

[[nodiscard]] Overview read_overview(const ServerSet& servers, const StatusOptions& options) {
    Overview overview = options.keys.empty() ? list_all(servers, options.prefix.value_or(""), options.limit)
                                             : Overview{look_up(servers, options.keys)};
    if (overview.errors.empty()) overview.errors = errors_in(overview.locks);
    for (const LockState& lock : overview.locks) overview.has_met_silence |= has_silence(lock.errors);
    if (std::ranges::count(overview.locks, State::unknown, &LockState::state) > 0)
        overview.is_reliable = false;
    return overview;
}

void print_json(const Overview& overview, const StatusOptions& options) {
    Json document{{"locks", Json::array()}};
    for (const LockState& lock : overview.locks) document["locks"].push_back(json_of(lock));
    if (options.keys.empty()) {
        document["cut_off"] = overview.is_cut_off;
        document["jobs"] = Json::array();
        for (const LockState& job : overview.jobs)
            document["jobs"].push_back({{"key", job.key}, {"once_per", json_of(job.last_runs)}});
        document["jobs_cut_off"] = overview.is_cut_off || overview.jobs_are_cut_off;
    }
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
    if (!overview.jobs.empty()) std::cout << '\n' << tabulate_runs(overview.jobs, limit);
}

void show(const Overview& overview, const ServerSet& servers, const StatusOptions& options) {
    options.json ? print_json(overview, options) : print_text(overview, servers, options);
    std::cout.flush();
    for (const LockState& lock : overview.locks) warn_of_pattern(lock, "status");
    if (!overview.errors.empty()) say(overview.errors);
    if (overview.is_cut_off || overview.jobs_are_cut_off)
        say("there are more than " + counted(options.limit, overview.is_cut_off ? "lock" : "job") +
            "; see --limit");
}

/// Returns only when the output cannot be written.
void watch(ServerSet& servers, const StatusOptions& options) {
    const char* separator = prints_to_terminal() ? "\x1b[H\x1b[2J" : "\n";  // clears the screen
    while (std::cout) {
        const TimePoint start = SteadyClock::now();
        const Overview overview = read_overview(servers, options);
        const Duration took = SteadyClock::now() - start;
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
