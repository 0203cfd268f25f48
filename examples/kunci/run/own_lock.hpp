#pragma once

// Finds a `kunci run` that would wait for the run around it.

#include <kunci/kunci.hpp>

#include "../holder_digest.hpp"
#include "../options.hpp"
#include "../server_set.hpp"
#include "outer_runs.hpp"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::command {

/// Returns the tokens that any server has under `key`, among other values. Ignores errors: the acquire reports them.
[[nodiscard]] inline std::set<std::string> tokens_under(const std::string& key, ServerSet& servers,
                                                        const Haste& haste) {
    const std::vector<Command> reads{Command{"GET"}.add_key(key),
                                     Command{"ZRANGEBYSCORE"}.add_key(key).add(1).add("+inf")};
    std::set<std::string> tokens;
    for (const Outcomes& server : servers.ask(reads, haste)) {
        for (const Outcome& outcome : server.of_commands) {
            if (!outcome.has_reply()) continue;
            if (outcome.reply().is(Reply::Kind::string)) tokens.insert(outcome.reply().text());
            for (const Reply& member : outcome.reply().elements()) tokens.insert(member.text());
        }
    }
    return tokens;
}

/// Whether `taken` holders of the lock leave no permit for a run with `options`.
[[nodiscard]] inline bool is_filled_by(std::int64_t taken, const RunOptions& options, LockOperations& locks) {
    const auto is_reached = [taken](std::optional<std::int64_t> limit) { return limit && taken >= *limit; };
    if (!options.shares() || is_reached(options.lock.limit)) return true;
    try {
        // All holders fit into the lowest of their limits. So `taken` reaches that only if there is no other holder.
        return is_reached(locks.holders(options.key).limit);
    } catch (const Error&) {
        return false;  // the acquire reports it
    }
}

/// Throws `std::invalid_argument` if the outer runs alone leave no permit in the lock.
inline void refuse_own_lock(const OuterRuns& outer, const RunOptions& options, ServerSet& servers,
                            LockOperations& locks, const Haste& haste) {
    if (outer.holders.empty()) return;
    const auto is_outer = [&outer](const std::string& token) {
        return std::ranges::count(outer.holders, holder_digest_of(token)) > 0;
    };
    const std::int64_t taken =
        std::ranges::count_if(tokens_under(servers.key_prefix() + options.key, servers, haste), is_outer);
    if (taken == 0 || !is_filled_by(taken, options, locks)) return;
    throw std::invalid_argument{options.key +
                                " is held by a kunci run around this one, so the command can never run; "
                                "take the lock only once, or use another key"};
}

}  // namespace kunci::command
