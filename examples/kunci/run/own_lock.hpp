#pragma once

// Finds a `kunci run` that would wait for the run around it.

#include <kunci/kunci.hpp>

#include "../holder_digest.hpp"
#include "../options.hpp"
#include "../server_set.hpp"
#include "outer_runs.hpp"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::command {

/// How the outer runs hold a lock.
struct OuterHolders {
    std::int64_t count = 0;
    bool is_exclusive = false;
};

/// Looks for the tokens of the outer runs on every server. Ignores errors: the acquire reports them.
[[nodiscard]] inline OuterHolders outer_holders_of(const std::string& key, const OuterRuns& outer,
                                                   ServerSet& servers, const Haste& haste) {
    const auto is_outer = [&outer](const Reply& value) {
        return value.is(Reply::Kind::string) &&
               std::ranges::count(outer.holders, holder_digest_of(value.text())) > 0;
    };
    const std::vector<Command> reads{Command{"GET"}.add_key(key),
                                     Command{"ZRANGEBYSCORE"}.add_key(key).add(1).add("+inf")};
    std::set<std::string> sharers;
    for (const Outcomes& server : servers.ask(reads, haste)) {
        for (const Outcome& outcome : server.of_commands) {
            if (!outcome.has_reply()) continue;
            if (is_outer(outcome.reply())) return {.count = 1, .is_exclusive = true};
            for (const Reply& member : outcome.reply().elements()) {
                if (is_outer(member)) sharers.insert(member.text());
            }
        }
    }
    return {.count = std::ssize(sharers)};
}

/// Whether `holders` leave no permit for a run with `options`.
[[nodiscard]] inline bool is_filled_by(OuterHolders holders, const RunOptions& options,
                                       LockOperations& locks) {
    if (holders.count == 0) return false;
    const auto is_reached = [holders](std::optional<std::int64_t> limit) {
        return limit && holders.count >= *limit;
    };
    if (holders.is_exclusive || !options.shares() || is_reached(options.lock.limit)) return true;
    if (options.servers.urls.size() > 1) return false;  // a Redlock has no semaphores
    try {
        // All holders fit into the lowest of their limits. So the outer runs reach that only if there is no other holder.
        return is_reached(locks.holders(options.key).limit);
    } catch (const Error&) {
        return false;  // the acquire reports it
    }
}

/// Throws `std::invalid_argument` if the outer runs alone leave no permit in the lock.
inline void refuse_own_lock(const OuterRuns& outer, const RunOptions& options, ServerSet& servers,
                            LockOperations& locks, const Haste& haste) {
    if (outer.holders.empty()) return;
    const OuterHolders holders = outer_holders_of(servers.key_prefix() + options.key, outer, servers, haste);
    if (!is_filled_by(holders, options, locks)) return;
    throw std::invalid_argument{options.key +
                                " is held by a kunci run around this one, so the command can never run; "
                                "take the lock only once, or use another key"};
}

}  // namespace kunci::command
