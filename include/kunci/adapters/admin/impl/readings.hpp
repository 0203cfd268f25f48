#pragma once

// Reads what the servers know about locks: first the keys, and then what GET cannot tell.

#include <kunci/adapters/admin/impl/server_calls.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/adapters/admin/types.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/detail/whole_number.hpp>
#include <kunci/engine/protocol/queries/holders_query.hpp>
#include <kunci/engine/scripts/queue_functions.hpp>
#include <kunci/engine/scripts/sha1.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// Whether only its holders could tell a shared lock from a foreign key. A shared lock always expires.
[[nodiscard]] inline bool may_be_shared(const LockStatus& lock) {
    return lock.state == LockStatus::State::foreign && lock.has_other_type && !lock.holders &&
           lock.time_left != std::chrono::milliseconds::max();
}

/// Whether `add_holders` has seen a holder, a reservation or a rest of `hold_at_least`. That the key counts as shared
/// proves less: in an application's sorted set, a member such as "2*4" is enough for that.
[[nodiscard]] inline bool has_shown_members(const LockStatus& lock) {
    return lock.is_shared() && lock.holders->list.size() + lock.holders->reserved + lock.holders->kept > 0;
}

/// Whether anybody may be at work under `lock`. A waiter whose turn has come is not, but others may have joined its
/// group.
[[nodiscard]] inline bool may_be_in_use(const LockStatus& lock) {
    using State = LockStatus::State;
    if (lock.state == State::free || lock.state == State::released) return false;
    return !lock.is_reserved() || lock.has_other_type;
}

/// Whether that may be a guard of kunci. The record of `run_every` looks like a lock, but nobody refreshes it.
[[nodiscard]] inline bool may_have_guard(const LockStatus& lock) {
    return may_be_in_use(lock) && lock.state != LockStatus::State::foreign &&
           !lock.key.ends_with(next_run_suffix);
}

[[nodiscard]] inline bool is_token(const std::string& value) {
    return !label_of(value + "/.").empty();  // only a token yields a label
}

/// A `LockStatus::tenure` is a row of entries with so many hexadecimal digits. tenures.hpp describes them.
inline constexpr std::size_t digits_of_entry = 16;

[[nodiscard]] inline std::string digest_of(std::string_view secret) {
    return {scripts::sha1_hex(secret).data(), digits_of_entry};
}

/// The status of a lock, with the secrets that a break needs.
struct Reading {
    LockStatus status;
    std::string lock_key;  ///< With the prefix.
    /// The value that the most servers have, or members of a group.
    std::vector<std::string> secrets = {};
    /// Of the key on any server.
    std::chrono::milliseconds longest_time_left = {};
    /// Whether that value lacks an expiry on any server. Keys that are no strings all count as one value, although a
    /// foreign key may stand beside a group. So for those, `status.time_left` decides.
    bool is_permanent = false;
};

/// So many locks are read at once. Each round must fit into one operation timeout.
inline constexpr std::size_t locks_per_round_trip = 200;

/// Calls `use` with each part of `all` that makes one round trip.
template <typename Item>
void in_rounds(std::span<Item> all, const auto& use) {
    for (std::size_t first = 0; first < all.size(); first += locks_per_round_trip)
        use(all.subspan(first, std::min(locks_per_round_trip, all.size() - first)));
}

/// Returns what the copies of the lock key alone tell of the lock `name`.
[[nodiscard]] inline Reading reading_of(const std::string& name, const Copies& copies) {
    using std::chrono::milliseconds;
    using State = LockStatus::State;
    Reading reading{{.key = name, .errors = copies.errors}, copies.key};
    LockStatus& lock = reading.status;
    std::map<std::optional<std::string>, std::vector<milliseconds>> times_by_value;
    for (const Copy& copy : copies.found) {
        times_by_value[copy.value].push_back(copy.left);
        reading.longest_time_left = std::max(reading.longest_time_left, copy.left);
    }
    const std::size_t quorum = copies.quorum();
    const auto endless = std::ranges::count(copies.found, milliseconds::max(), &Copy::left);
    lock.is_stuck = endless > 0 && static_cast<std::size_t>(endless) + copies.errors.size() >= quorum;
    std::string value;
    for (auto& [each, times] : times_by_value) {
        if (times.size() <= lock.on_servers) continue;
        value = each.value_or("");
        lock.has_other_type = !each;
        lock.on_servers = times.size();
        std::ranges::sort(times, std::greater{});
        lock.time_left = times[std::min(quorum, times.size()) - 1];  // after that, no quorum has the key
        reading.is_permanent = (each ? times.front() : lock.time_left) == milliseconds::max();
    }
    lock.label = label_of(value);
    if (!value.empty()) {
        reading.secrets = {value};
        lock.tenure = digest_of(value);
    }
    if (lock.on_servers < quorum) {
        lock.state = lock.on_servers + copies.errors.size() < quorum ? State::free : State::unknown;
    } else if (value == "released") {
        lock.state = State::released;
    } else {
        lock.state = is_token(value) ? State::held : State::foreign;
    }
    return reading;
}

/// Like `Servers::read`, but reads a key again that has changed between its value and its time left. It gives up on one
/// that does so each time.
[[nodiscard]] inline std::vector<Copies> read_unchanged(const Servers& servers,
                                                        const std::vector<std::string>& keys) {
    constexpr int most_repeats = 3;
    std::vector<Copies> all = servers.read(keys, {});
    for (int repeat = 0; repeat < most_repeats; ++repeat) {
        std::vector<Copies*> changed;
        std::vector<std::string> their_keys;
        for (Copies& each : all) {
            if (std::ranges::none_of(each.found, &Copy::is_new)) continue;
            changed.push_back(&each);
            their_keys.push_back(each.key);
        }
        if (changed.empty()) break;
        std::vector<Copies> again = servers.read(their_keys, {});
        for (std::size_t i = 0; i < changed.size(); ++i) *changed[i] = std::move(again[i]);
    }
    return all;
}

/// Reads the keys of the locks `names`. Their `tenure` is complete only after `add_tenures`.
[[nodiscard]] inline std::vector<Reading> read_locks(const Servers& servers,
                                                     std::span<const std::string> names) {
    std::vector<Reading> readings;
    in_rounds(names, [&](std::span<const std::string> some) {
        std::vector<std::string> keys;
        for (const std::string& name : some) keys.push_back(servers.key_prefix() + name);
        const std::vector<Copies> copies = read_unchanged(servers, keys);
        for (std::size_t i = 0; i < some.size(); ++i) readings.push_back(reading_of(some[i], copies[i]));
    });
    return readings;
}

/// Runs all `queries` at once, each to its end.
inline void run_together(const Servers& servers, std::span<protocol::HoldersQuery> queries,
                         const Haste& haste) {
    ServerCalls calls = servers.calls(haste);
    while (true) {
        std::optional<TimePoint> wake_at;
        for (std::size_t i = 0; i < queries.size(); ++i) {
            while (const auto request = queries[i].next_request(SteadyClock::now()))
                calls.submit(request->node, request->command, request->deadline, i);
            if (queries[i].awaits_outcomes())
                wake_at = std::min(queries[i].wake_at(), wake_at.value_or(TimePoint::max()));
        }
        if (!wake_at) return;
        std::optional<ServerCalls::Done> done = calls.next(*wake_at);
        if (!done) continue;
        // A connection's origin counts its sessions, and identifies no server.
        done->outcome.set_origin(0);
        queries[done->tag].on_outcome(done->server, 0, done->outcome, SteadyClock::now());
    }
}

/// Returns the holders of a key that was a string or missing, as they were when it was read. A busy lock has changed
/// hands by the time of the script's answer, which is `later`.
[[nodiscard]] inline LockHolders holders_when_read(const Reading& reading, const LockHolders& later) {
    using State = LockStatus::State;
    const LockStatus& lock = reading.status;
    KUNCI_ASSERT(!lock.has_other_type && lock.state != State::unknown);
    // On a Redlock, keys that have no quorum may still keep everybody out.
    const bool is_taken = lock.state != State::free || (lock.on_servers > 0 && later.locked);
    if (!is_taken) return {.waiters = later.waiters};
    LockHolders holders{.locked = true, .limit = 1, .waiters = later.waiters};
    if (lock.state == State::released) holders.kept = 1;
    if (lock.state != State::held) return holders;
    const std::string& value = reading.secrets.front();
    if (!scripts::is_name_of_waiter(value)) {
        holders.count = 1;
        holders.list = {{lock.label, lock.time_left}};
        return holders;
    }
    holders.reserved = 1;
    holders.shared = is_shared(value);
    if (holders.shared) holders.limit = whole_number<std::int64_t>(kind_of(value).substr(1));
    return holders;
}

inline void note_holders(Reading& reading, const protocol::HoldersQuery& query, const Servers& servers) {
    using State = LockStatus::State;
    LockStatus& lock = reading.status;
    lock.holders = query.answer();
    if (may_be_shared(lock)) {
        const auto failure = query.failure([&](std::size_t server) { return servers[server].address(); });
        lock.errors.emplace_back(failure.code, failure.what, failure.nodes);
    }
    if (lock.holders && !lock.has_other_type) lock.holders = holders_when_read(reading, *lock.holders);
    if (!lock.holders || lock.state != State::foreign || !lock.has_other_type) return;
    const LockHolders& holders = *lock.holders;
    if (!holders.locked) {  // it has ended since the GET
        lock = {.key = lock.key, .state = State::free, .holders = holders, .errors = lock.errors};
    } else if (holders.count + holders.reserved == 0 && holders.kept > 0) {
        lock.state = State::released;
    } else if (holders.count + holders.reserved > 0 || holders.shared) {
        lock.state = State::held;
        if (!holders.shared && !holders.list.empty()) {  // a writer has come since the GET
            lock.label = holders.list.front().label;
            lock.time_left = holders.list.front().time_left;
        }
    }
}

/// Adds what GET cannot tell: the holders of a shared lock, and the waiters of any.
inline void add_holders(const Servers& servers, std::span<Reading> readings, const Haste& haste) {
    std::vector<Reading*> known;
    for (Reading& each : readings) {
        if (each.status.state != LockStatus::State::unknown) known.push_back(&each);
    }
    in_rounds(std::span{known}, [&](std::span<Reading*> some) {
        std::vector<protocol::HoldersQuery> queries;
        for (const Reading* each : some)
            queries.emplace_back(each->lock_key, servers.size(), servers.deadline());
        run_together(servers, queries, haste);
        for (std::size_t i = 0; i < some.size(); ++i) note_holders(*some[i], queries[i], servers);
    });
}

}  // namespace kunci::detail::admin
