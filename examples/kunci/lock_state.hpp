#pragma once

// Reads what the servers know about locks.

#include <kunci/lock_holders.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/lock_token.hpp>

#include "answers.hpp"
#include "copies.hpp"
#include "durations.hpp"
#include "history.hpp"
#include "last_runs.hpp"
#include "leftover.hpp"
#include "record.hpp"
#include "server_set.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <optional>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

enum class State {
    unknown,  ///< Too few servers answer.
    free,
    held,
    released,  ///< Released, but kept taken until `hold_at_least` ends.
    foreign,   ///< The key exists but is not a kunci lock. See `LockState::is_of_other_library`.
};

/// The state of a lock, combined from all servers.
struct LockState {
    std::string key = {};
    State state = State::unknown;
    /// The value that the most servers have: the holder's secret token, or a foreign value. Empty if the key
    /// does not hold a string.
    std::optional<std::string> value = {};
    milliseconds left = {};          ///< max() if the key never expires.
    std::int64_t fencing_token = 0;  ///< The last one issued, or 0 if unknown.
    std::size_t on_servers = 0;      ///< The number of servers that have `value`.
    std::size_t servers = 0;
    bool is_stuck = false;  ///< Keys that never expire leave no quorum among the servers that answer.
    Record history_record = {};
    History history = {};  ///< What `history_record` says.
    LastRuns last_runs = {};
    std::vector<Error> errors = {};  ///< Of the servers that did not answer.
    /// Empty before `add_holders`, and if that has failed. A user with the rights to GET and PTTL gets all the rest.
    std::optional<LockHolders> holders = {};

    [[nodiscard]] bool is_shared() const { return holders && holders->shared; }
    /// True if nobody holds the lock, but a waiter whose turn has come is about to.
    [[nodiscard]] bool is_reserved() const {
        return state == State::held && holders && holders->count == 0 && holders->reserved > 0;
    }
    /// True if the key is no string, as that of a shared lock.
    [[nodiscard]] bool has_other_type() const { return on_servers > 0 && !value; }
    /// True if the key counts as foreign only because its holders could not be read. A shared lock always expires.
    [[nodiscard]] bool may_be_shared() const {
        return state == State::foreign && has_other_type() && !holders && !never_ends();
    }
    /// True for a foreign key that expires. Whatever its value or type, that is a lock that is held.
    [[nodiscard]] bool is_of_other_library() const {
        return state == State::foreign && !never_ends() && !may_be_shared();
    }
    /// Returns the state for users, to whom a key is foreign only if it is no lock at all.
    [[nodiscard]] State shown_state() const {
        return state == State::foreign && !never_ends() ? State::held : state;
    }
    [[nodiscard]] std::string holder() const { return std::string{label_of(value.value_or(""))}; }
    [[nodiscard]] bool never_ends() const { return on_servers > 0 && left == (milliseconds::max)(); }
    /// Returns what the history says about the current holder.
    [[nodiscard]] std::optional<History::Holder> recorded_holder() const {
        return state == State::held && value ? history.holder_with(*value) : std::nullopt;
    }
    [[nodiscard]] std::optional<Leftover> leftover() const {
        const auto recorded = recorded_holder();
        return recorded ? recorded->leftover : std::nullopt;
    }
    /// True if there is a sign that a lock of this name is in use.
    [[nodiscard]] bool is_in_use() const {
        return on_servers > 0 || fencing_token > 0 || !history_record.document().is_null() ||
               !last_runs.empty();
    }
};

/// Returns the state that the copies of the lock key alone tell.
[[nodiscard]] inline LockState combine(const std::string& key, const Copies& copies) {
    LockState lock{.key = key, .servers = copies.servers, .errors = copies.errors};
    std::map<std::optional<std::string>, std::vector<milliseconds>> tenures;
    for (const Copy& copy : copies.found) tenures[copy.value].push_back(copy.left);
    const std::size_t quorum = copies.quorum();
    const auto endless = std::ranges::count(copies.found, (milliseconds::max)(), &Copy::left);
    lock.is_stuck = endless > 0 && static_cast<std::size_t>(endless) + copies.errors.size() >= quorum;
    for (auto& [value, left] : tenures) {
        if (left.size() <= lock.on_servers) continue;
        lock.value = value;
        lock.on_servers = left.size();
        std::ranges::sort(left, std::greater{});
        lock.left = left[(std::min)(quorum, left.size()) - 1];  // after that, no quorum has the key
    }
    if (lock.on_servers < quorum) {
        lock.state = lock.on_servers + copies.errors.size() < quorum ? State::free : State::unknown;
    } else if (lock.value == "released") {
        lock.state = State::released;
    } else {
        const std::string with_label = lock.value.value_or("") + "/.";  // only a real token yields a label
        lock.state = label_of(with_label).empty() ? State::foreign : State::held;
    }
    return lock;
}

[[nodiscard]] inline std::int64_t last_fencing_token(const Copies& counter) {
    std::int64_t last = 0;
    for (const Copy& copy : counter.found)
        last = (std::max)(last, number_or_zero<std::int64_t>(copy.value.value_or("")));
    return last;
}

/// Marks the runs whose process still has `lock`. Several processes may have one label, so a holder that is known
/// to have come well after the run is another.
inline void note_running(LastRuns& runs, const LockState& lock) {
    const auto holder = lock.recorded_holder();
    for (LastRun& run : runs) {
        const bool came_later =
            holder && holder->is_exact && holder->since > run.began_at + std::chrono::minutes{1};
        run.is_running =
            !run.exit_code && lock.state == State::held && lock.holder() == run.holder && !came_later;
    }
}

/// So many locks are read at once. Each round must fit into one operation timeout.
inline constexpr std::size_t per_round_trip = 25;

/// Reads the state of the locks named `keys`. Only the lock keys must be readable: the Redis user may lack
/// the rights to the others.
[[nodiscard]] inline std::vector<LockState> read_locks(ServerSet& servers, std::span<const std::string> keys,
                                                       const Haste& haste) {
    std::vector<LockState> locks;
    while (locks.size() < keys.size()) {
        const auto some = keys.subspan(locks.size(), (std::min)(per_round_trip, keys.size() - locks.size()));
        std::vector<std::string> wanted;
        for (const std::string& key : some) {
            const std::string lock{LockKey{servers.key_prefix(), key}.view()};
            wanted.insert(wanted.end(), {lock, fencing_counter_key(lock), history_key(lock),
                                         lock + std::string{last_runs_suffix}});
        }
        const std::vector<Copies> all = read_copies(servers, wanted, haste);
        for (std::size_t i = 0; i < some.size(); ++i) {
            LockState& lock = locks.emplace_back(combine(some[i], all[4 * i]));
            lock.fencing_token = last_fencing_token(all[4 * i + 1]);
            lock.history_record = Record{all[4 * i + 2]};
            lock.history = history_in(lock.history_record);
            lock.last_runs = last_runs_in(Record{all[4 * i + 3]});
            note_running(lock.last_runs, lock);
        }
    }
    return locks;
}

[[nodiscard]] inline LockState read_lock(ServerSet& servers, const std::string& key, const Haste& haste) {
    return read_locks(servers, {&key, 1}, haste).front();
}

[[nodiscard]] inline State state_of(const LockHolders& holders) {
    if (!holders.locked) return State::free;
    if (holders.count + holders.reserved > 0) return State::held;
    if (holders.kept > 0) return State::released;
    return holders.shared ? State::held : State::foreign;
}

inline void add_holders(LockOperations& client, LockState& lock) {
    if (lock.state == State::unknown) return;
    try {
        const LockHolders& holders = lock.holders.emplace(client.holders(lock.key));
        if (lock.state != State::foreign || !lock.has_other_type()) return;
        lock.state = state_of(holders);
        if (!holders.locked) lock.on_servers = 0;  // it has ended since the GET
    } catch (const Error& error) {
        if (lock.may_be_shared()) lock.errors.push_back(error);
    }
}

/// Adds what GET cannot tell: the holders of a shared lock, and the waiters of any.
inline void add_holders(const ServerSet& servers, std::span<LockState> locks) {
    try {
        servers.with_locks([&](LockOperations& client) {
            for (std::size_t first = 0; first < locks.size(); first += per_round_trip) {
                std::vector<std::future<void>> reads;
                for (LockState& lock : locks.subspan(first, (std::min)(per_round_trip, locks.size() - first)))
                    reads.push_back(
                        std::async(std::launch::async, [&client, &lock] { add_holders(client, lock); }));
                for (std::future<void>& each : reads) each.get();
            }
        });
        // NOLINTNEXTLINE(bugprone-empty-catch): GET also serves servers that make no quorum
    } catch (const std::invalid_argument&) {
    }
}

/// Returns `key` without the key prefix, if it begins with that, as the names that redis-cli shows do.
[[nodiscard]] inline std::optional<std::string> without_prefix(const std::string& key,
                                                               const std::string& prefix) {
    if (prefix.empty() || key == prefix || !key.starts_with(prefix)) return std::nullopt;
    return key.substr(prefix.size());
}

/// Like `read_locks` and `add_holders`, for names that a user has typed: "lock:job" means the lock "job". The
/// exception is a lock that is really named "lock:job" and is in use.
[[nodiscard]] inline std::vector<LockState> look_up(ServerSet& servers,
                                                    const std::vector<std::string>& keys) {
    std::vector<LockState> locks = read_locks(servers, keys, {});
    for (LockState& lock : locks) {
        const auto shorter = without_prefix(lock.key, servers.key_prefix());
        if (!shorter || lock.state == State::unknown) continue;
        LockState meant = read_lock(servers, *shorter, {});
        if (!lock.is_in_use()) {
            lock = std::move(meant);
        } else if (meant.on_servers > 0) {
            say("a lock is really named " + lock.key + "; for the lock " + *shorter +
                ", which is taken, say " + *shorter);
        }
    }
    add_holders(servers, locks);
    return locks;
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
