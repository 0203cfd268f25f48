#pragma once

// Finds a `kunci run` that would wait for the run around it.

#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../options.hpp"
#include "../server_set.hpp"
#include "outer_runs.hpp"

#include <algorithm>
#include <cstdint>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// Returns the values and the members that the servers have under `key`. Ignores errors: the acquire reports them.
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

/// Returns how many holders the owner of `token` allows.
[[nodiscard]] inline std::int64_t limit_in(std::string_view token) {
    const std::string_view kind = detail::kind_of(token);
    if (kind.empty()) return 1;
    return kind == "*" ? detail::no_limit : number_or_zero<std::int64_t>(kind.substr(1));
}

/// Throws `std::invalid_argument` if the outer runs alone leave no permit in the lock.
inline void refuse_own_lock(const OuterRuns& outer, const RunOptions& options, ServerSet& servers,
                            const Haste& haste) {
    if (outer.holders.empty()) return;
    std::int64_t limit = options.lock.limit.value_or(options.lock.shared ? detail::no_limit : 1);
    std::int64_t taken = 0;
    for (const std::string& token : tokens_under(servers.key_prefix() + options.key, servers, haste)) {
        if (std::ranges::count(outer.holders, detail::scripts::holder_digest(token)) == 0) continue;
        ++taken;
        limit = std::min(limit, limit_in(token));
    }
    if (taken < limit) return;
    throw std::invalid_argument{options.key +
                                " is held by a kunci run around this one, so the command can never run; "
                                "take the lock only once, or use another key"};
}

}  // namespace kunci::command
