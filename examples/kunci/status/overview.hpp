#pragma once

// Decides which locks and jobs `kunci status` shows, and in which order.

#include "../lock_state.hpp"
#include "../options.hpp"
#include "../patience.hpp"
#include "../server_set.hpp"
#include "search.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

struct Overview {
    /// In a list, those that are taken or waited for. The contended ones come first.
    std::vector<LockState> locks = {};
    std::string errors = {};
    bool is_cut_off = false;
    bool is_reliable = true;  ///< Enough servers have answered.
    bool has_met_silence = false;

    // The rest is only for a list.
    std::size_t contended = 0;                   ///< So many of `locks` are.
    std::vector<LockState> jobs = {};            ///< Those with a last run of --once-per, held or not.
    std::vector<LockState> run_every_jobs = {};  ///< Those with a next run, held or not.
    bool jobs_are_cut_off = false;
    bool run_every_jobs_are_cut_off = false;
    bool may_lack_jobs = false;  ///< Because there are too many locks.
};

/// Returns how many clients wait for `lock`, with those whose turn has just come. For a user who cannot read the queue,
/// its being found counts as one.
[[nodiscard]] inline std::size_t contention_of(const LockState& lock, const Found& found) {
    const LockHolders holders = lock.holders.value_or(LockHolders{});
    return holders.waiters.value_or(found.contended.count(lock.key)) + holders.reserved;
}

[[nodiscard]] inline Overview list_all(const ServerSet& servers, const std::string& prefix,
                                       std::size_t limit) {
    const Found found = search(servers, prefix, limit);
    const auto contention = [&found](const LockState& lock) { return contention_of(lock, found); };
    Overview overview{.errors = found.errors,
                      .is_reliable = !found.is_partial,
                      .has_met_silence = found.has_met_silence,
                      .jobs_are_cut_off = found.jobs.is_cut_off(),
                      .run_every_jobs_are_cut_off = found.run_every_jobs.is_cut_off(),
                      .may_lack_jobs = found.may_lack_jobs};
    for (LockState& lock : read_locks(servers, found.all_names())) {
        if (!lock.last_runs.empty() && overview.jobs.size() < limit) overview.jobs.push_back(lock);
        if (lock.next_run && overview.run_every_jobs.size() < limit) overview.run_every_jobs.push_back(lock);
        if (!lock.is_free() || contention(lock) > 0) overview.locks.push_back(std::move(lock));
    }
    std::ranges::stable_sort(overview.locks, std::greater{}, contention);
    overview.is_cut_off = found.locks.is_cut_off() || overview.locks.size() > limit;
    overview.locks.resize(std::min(overview.locks.size(), limit));
    overview.contended = static_cast<std::size_t>(
        std::ranges::count_if(overview.locks, [&](const LockState& lock) { return contention(lock) > 0; }));
    return overview;
}

[[nodiscard]] inline Overview read_overview(const ServerSet& servers, const StatusOptions& options) {
    Overview overview = options.keys.empty() ? list_all(servers, options.prefix.value_or(""), options.limit)
                                             : Overview{look_up(servers, options.keys)};
    if (overview.errors.empty()) overview.errors = errors_in(overview.locks);
    for (const LockState& lock : overview.locks) overview.has_met_silence |= has_silence(lock.errors);
    if (std::ranges::count(overview.locks, State::unknown, &LockState::state) > 0)
        overview.is_reliable = false;
    return overview;
}

}  // namespace kunci::command
