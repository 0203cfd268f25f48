#pragma once

// Adds to the status of a lock what only the command shows: its fencing counter, and the records of its job.

#include <kunci/adapters/admin/impl/readings.hpp>
#include <kunci/admin.hpp>
#include <kunci/detail/companion_key.hpp>

#include "answers.hpp"
#include "durations.hpp"
#include "history.hpp"
#include "last_runs.hpp"
#include "leftover.hpp"
#include "next_run.hpp"
#include "record.hpp"
#include "server_set.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <format>
#include <iterator>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::command {

using State = LockStatus::State;

struct LockState : LockStatus {
    std::size_t servers = 0;
    std::int64_t fencing_token = 0;  ///< The last one issued, or 0 if unknown.
    Record history_record = {};
    History history = {};  ///< What `history_record` says.
    LastRuns last_runs = {};
    std::optional<NextRun> next_run = std::nullopt;      ///< Of `run_every`.
    std::optional<Moment> watched_since = std::nullopt;  ///< See `Sightings`.

    [[nodiscard]] bool may_be_shared() const { return detail::admin::may_be_shared(*this); }
    /// True for a foreign key that expires. Whatever its value or type, that is a lock that is held.
    [[nodiscard]] bool is_of_other_library() const {
        return state == State::foreign && !never_ends() && !may_be_shared();
    }
    /// Returns the state for users, to whom a key is foreign only if it is no lock at all.
    [[nodiscard]] State shown_state() const {
        return state == State::foreign && !never_ends() ? State::held : state;
    }
    [[nodiscard]] bool never_ends() const { return time_left == milliseconds::max(); }
    /// Returns what the history says about the current holder.
    [[nodiscard]] std::optional<History::Holder> recorded_holder() const { return history.holder_of(*this); }
    [[nodiscard]] std::optional<Leftover> leftover() const {
        const auto recorded = recorded_holder();
        return recorded ? recorded->leftover : std::nullopt;
    }
    /// True if there is a sign that a lock of this name is in use.
    [[nodiscard]] bool is_in_use() const {
        return on_servers > 0 || fencing_token > 0 || !history_record.document().is_null() ||
               !last_runs.empty() || next_run;
    }
};

/// Returns the status that the copies of the lock key alone tell.
[[nodiscard]] inline LockStatus status_in(const std::string& key, const Copies& copies) {
    return detail::admin::reading_of(key, copies).status;
}

[[nodiscard]] inline std::int64_t last_fencing_token(const Copies& counter) {
    std::int64_t last = 0;
    for (const Copy& copy : counter.found)
        last = std::max(last, number_or_zero<std::int64_t>(copy.value.value_or("")));
    return last;
}

/// Marks the runs whose process still has `lock`. Several processes may have one label, so a holder that is known
/// to have come well after the run is another.
inline void note_running(LastRuns& runs, const LockStatus& lock, const History& history = {}) {
    const auto holder = history.holder_of(lock);
    for (LastRun& run : runs) {
        const bool came_later =
            holder && holder->is_exact && holder->since > run.began_at + std::chrono::minutes{1};
        run.is_running =
            !run.exit_code && lock.state == State::held && lock.label == run.holder && !came_later;
    }
}

/// Returns the keys of what `state_of` adds to the lock `key`. The Redis user may lack the rights to them.
[[nodiscard]] inline std::vector<std::string> keys_of_records(const ServerSet& servers,
                                                              const std::string& key) {
    const std::string lock = servers.key_prefix() + key;
    return {fencing_counter_key(lock), history_key(lock), lock + std::string{last_runs_suffix}};
}

/// `records`: the copies of its `keys_of_records`.
[[nodiscard]] inline LockState state_of(LockStatus status, std::span<const Copies> records) {
    LockState lock{std::move(status), records[0].servers, last_fencing_token(records[0]), Record{records[1]}};
    lock.history = history_in(lock.history_record);
    lock.last_runs = last_runs_in(Record{records[2]});
    note_running(lock.last_runs, lock, lock.history);
    return lock;
}

/// Reads the locks named `keys`, and then their records.
[[nodiscard]] inline std::vector<LockState> read_locks(const ServerSet& servers,
                                                       const std::vector<std::string>& keys) {
    const detail::admin::Servers in_one_call = servers.for_one_call();
    std::vector<LockStatus> locks = LockAdmin{in_one_call}.status_of_all(keys);
    std::vector<LockState> states;
    detail::admin::in_rounds(std::span{locks}, [&](std::span<LockStatus> some) {
        std::vector<std::string> wanted;
        for (const LockStatus& each : some) {
            std::ranges::move(keys_of_records(servers, each.key), std::back_inserter(wanted));
            for (const std::string_view suffix : {detail::next_run_suffix, detail::run_request_suffix})
                wanted.push_back(servers.key_prefix() + each.key + std::string{suffix});
        }
        const std::vector<Copies> all = in_one_call.read(wanted, {});
        const std::size_t per_lock = wanted.size() / some.size();
        for (std::size_t i = 0; i < some.size(); ++i) {
            const std::span records = std::span{all}.subspan(i * per_lock, per_lock);
            LockState& lock = states.emplace_back(state_of(std::move(some[i]), records));
            const std::span of_run_every = records.last(2);
            lock.next_run =
                next_run_in(status_in(lock.key, of_run_every[0]), status_in(lock.key, of_run_every[1]));
        }
    });
    return states;
}

/// Reads a lock and its records in one round trip, and its holders only if GET cannot tell them. The result is not for a
/// break: only an exclusive holder has its whole tenure. It has no `next_run`.
[[nodiscard]] inline LockState glance_at(const ServerSet& servers, const std::string& key,
                                         const Haste& haste) {
    std::vector<std::string> keys = keys_of_records(servers, key);
    keys.push_back(servers.key_prefix() + key);
    const std::vector<Copies> all = servers.read(keys, haste);
    detail::admin::Reading reading = detail::admin::reading_of(key, all.back());
    if (reading.status.has_other_type) detail::admin::add_holders(servers, {&reading, 1}, haste);
    return state_of(std::move(reading.status), all);
}

/// Returns `key` without the key prefix, if it begins with that, as the names that redis-cli shows do.
[[nodiscard]] inline std::optional<std::string> without_prefix(const std::string& key,
                                                               const std::string& prefix) {
    if (prefix.empty() || key == prefix || !key.starts_with(prefix)) return std::nullopt;
    return key.substr(prefix.size());
}

/// Reads the locks whose names a user has typed: "lock:job" means the lock "job". The exception is a lock that is really
/// named "lock:job" and is in use.
[[nodiscard]] inline std::vector<LockState> look_up(const ServerSet& servers,
                                                    const std::vector<std::string>& keys) {
    std::vector<LockState> locks = read_locks(servers, keys);
    for (LockState& lock : locks) {
        const auto shorter = without_prefix(lock.key, servers.key_prefix());
        if (!shorter || lock.state == State::unknown) continue;
        LockState meant = read_locks(servers, {*shorter}).front();
        if (!lock.is_in_use()) {
            lock = std::move(meant);
        } else if (meant.on_servers > 0) {
            say(std::format("a lock is really named {0}; for the lock {1}, which is taken, say {1}", lock.key,
                            *shorter));
        }
    }
    return locks;
}

/// Tells a user who has typed a pattern for a key, since the lock of that name is free. `subcommand` has the option --prefix.
inline void warn_of_pattern(const LockState& lock, const std::string& subcommand) {
    if (lock.key.find_first_of("*?") == std::string::npos || lock.state != State::free || lock.is_in_use())
        return;
    say("a KEY is a name, and " + lock.key + " is no pattern; for all locks that begin alike, use kunci " +
        subcommand + " --prefix TEXT");
}

/// Returns the distinct errors in `locks`, as one line.
[[nodiscard]] inline std::string errors_in(std::span<const LockState> locks) {
    std::string line;
    for (const LockState& lock : locks) {
        for (const Error& error : lock.errors) add_error(line, error);
    }
    return line;
}

}  // namespace kunci::command
