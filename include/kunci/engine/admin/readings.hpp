#pragma once

// Reads what the servers know about locks: first the keys, and then what GET cannot tell.

#include <kunci/adapters/admin/types.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/engine/admin/server_calls.hpp>
#include <kunci/engine/admin/servers.hpp>
#include <kunci/engine/protocol/queries/holders_query.hpp>
#include <kunci/lock_holders.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/scripts/sha1.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::detail::admin {

/// Whether only its holders could tell a shared lock from a foreign key. A shared lock always expires.
[[nodiscard]] inline bool may_be_shared(const LockStatus& lock) {
    return lock.state == LockStatus::State::foreign && lock.has_other_type && !lock.holders &&
           lock.time_left != (std::chrono::milliseconds::max)();
}

/// A `LockStatus::tenure` is a row of digests, one for each secret.
inline constexpr std::size_t digits_of_digest = 16;

[[nodiscard]] inline std::string digest_of(std::string_view secret) {
    return {scripts::sha1_hex(secret).data(), digits_of_digest};
}

/// The status of a lock, with the secrets that a break needs.
struct Reading {
    LockStatus status;
    std::string lock_key;  ///< With the prefix.
    /// The value that the most servers have, or the oldest members of a group.
    std::vector<std::string> secrets = {};
    std::vector<std::size_t> servers_with_key = {};

    void add_secret(const std::string& secret) {
        secrets.push_back(secret);
        status.tenure += digest_of(secret);
    }

    /// Returns those secrets that have their digest in `tenure`.
    [[nodiscard]] std::vector<std::string> secrets_in(std::string_view tenure) const {
        std::vector<std::string> found;
        std::ranges::copy_if(secrets, std::back_inserter(found), [tenure](const std::string& each) {
            return tenure.find(digest_of(each)) != std::string_view::npos;
        });
        return found;
    }
};

/// So many locks are read at once. Each round must fit into one operation timeout.
inline constexpr std::size_t locks_per_round_trip = 50;

/// Calls `use` with each part of `all` that makes one round trip.
template <typename Item>
void in_rounds(std::span<Item> all, const auto& use) {
    for (std::size_t first = 0; first < all.size(); first += locks_per_round_trip)
        use(all.subspan(first, (std::min)(locks_per_round_trip, all.size() - first)));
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
        reading.servers_with_key.push_back(copy.server);
    }
    const std::size_t quorum = copies.quorum();
    const auto endless = std::ranges::count(copies.found, (milliseconds::max)(), &Copy::left);
    lock.is_stuck = endless > 0 && static_cast<std::size_t>(endless) + copies.errors.size() >= quorum;
    std::string value;
    for (auto& [each, times] : times_by_value) {
        if (times.size() <= lock.on_servers) continue;
        value = each.value_or("");
        lock.has_other_type = !each;
        lock.on_servers = times.size();
        std::ranges::sort(times, std::greater{});
        lock.time_left = times[(std::min)(quorum, times.size()) - 1];  // after that, no quorum has the key
    }
    lock.label = label_of(value);
    if (!value.empty()) reading.add_secret(value);
    if (lock.on_servers < quorum) {
        lock.state = lock.on_servers + copies.errors.size() < quorum ? State::free : State::unknown;
    } else if (value == "released") {
        lock.state = State::released;
    } else {
        const bool is_token = !label_of(value + "/.").empty();  // only a token yields a label
        lock.state = is_token ? State::held : State::foreign;
    }
    return reading;
}

/// Reads the keys of the locks `names`.
[[nodiscard]] inline std::vector<Reading> read_locks(const Servers& servers,
                                                     std::span<const std::string> names) {
    std::vector<Reading> readings;
    in_rounds(names, [&](std::span<const std::string> some) {
        std::vector<std::string> keys;
        for (const std::string& name : some) keys.push_back(servers.key_prefix() + name);
        const std::vector<Copies> copies = servers.read(keys, {});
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
                wake_at = (std::min)(queries[i].wake_at(), wake_at.value_or((TimePoint::max)()));
        }
        if (!wake_at) return;
        std::optional<ServerCalls::Done> done = calls.next(*wake_at);
        if (!done) continue;
        // A connection's origin counts its sessions, and identifies no server.
        done->outcome.set_origin(0);
        queries[done->tag].on_outcome(done->server, 0, done->outcome, SteadyClock::now());
    }
}

inline void note_holders(Reading& reading, const protocol::HoldersQuery& query, const Servers& servers) {
    using State = LockStatus::State;
    LockStatus& lock = reading.status;
    lock.holders = query.answer();
    if (may_be_shared(lock)) {
        const auto failure = query.failure([&](std::size_t server) { return servers[server].address(); });
        lock.errors.emplace_back(failure.code, failure.what, failure.nodes);
    }
    if (!lock.holders || lock.state != State::foreign || !lock.has_other_type) return;
    const LockHolders& holders = *lock.holders;
    if (!holders.locked) {  // it has ended since the GET
        lock = {.key = lock.key, .state = State::free, .holders = holders, .errors = lock.errors};
    } else if (holders.count + holders.reserved == 0 && holders.kept > 0) {
        lock.state = State::released;
    } else if (holders.count + holders.reserved > 0 || holders.shared) {
        lock.state = State::held;
    }
}

/// Reads the members by which each of `groups` is known again. The lowest scores are those of the oldest members, and
/// a refresh does not change them.
inline void add_oldest_members(const Servers& servers, const std::vector<Reading*>& groups,
                               const Haste& haste) {
    constexpr std::size_t most = 100;
    std::vector<Command> commands;
    for (const Reading* each : groups)
        commands.push_back(Command{"ZRANGE"}.add_key(each->lock_key).add(0).add(most - 1));
    const std::vector<Outcomes> outcomes = servers.ask(commands, haste);
    for (std::size_t i = 0; i < groups.size(); ++i) {
        std::set<std::string> members;
        std::vector<Error> errors;
        for (std::size_t server = 0; server < servers.size(); ++server) {
            const Outcome& outcome = outcomes[server].of_commands[i];
            if (const auto error = servers.error_in(server, outcome)) {
                errors.push_back(*error);
                continue;
            }
            for (const Reply& member : outcome.reply().elements()) {
                // Any group may have the same writer intent.
                if (!member.text().starts_with('!') && members.size() < most) members.insert(member.text());
            }
        }
        for (const std::string& each : members) groups[i]->add_secret(each);
        if (members.empty()) groups[i]->status.errors = std::move(errors);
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
        std::vector<Reading*> groups;
        for (std::size_t i = 0; i < some.size(); ++i) {
            note_holders(*some[i], queries[i], servers);
            if (some[i]->status.has_other_type && some[i]->status.is_shared()) groups.push_back(some[i]);
        }
        if (!groups.empty()) add_oldest_members(servers, groups, haste);
    });
}

}  // namespace kunci::detail::admin
