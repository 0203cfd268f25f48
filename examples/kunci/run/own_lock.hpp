#pragma once

// Finds a `kunci run` that would be kept out by its own key, or by that of the run around it.

#include <kunci/detail/token_kind.hpp>
#include <kunci/kunci.hpp>
#include <kunci/scripts/lock_scripts.hpp>

#include "../answers.hpp"
#include "../options.hpp"
#include "../patience.hpp"
#include "../server_set.hpp"
#include "outer_runs.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// What the servers have under the key of a lock.
struct Tokens {
    std::set<std::string> found = {};  ///< The tokens that any server has, among other values.
    std::size_t answered = 0;          ///< The number of servers that have replied.
};

/// Ignores errors: the acquire reports them.
[[nodiscard]] inline Tokens tokens_under(const std::string& key, ServerSet& servers, const Haste& haste) {
    const std::vector<Command> reads{Command{"GET"}.add_key(key),
                                     Command{"ZRANGEBYSCORE"}.add_key(key).add(1).add("+inf")};
    Tokens tokens;
    for (const Outcomes& server : servers.ask(reads, haste)) {
        if (server.of_commands.back().has_reply()) ++tokens.answered;
        for (const Outcome& outcome : server.of_commands) {
            if (!outcome.has_reply()) continue;
            if (outcome.reply().is(Reply::Kind::string)) tokens.found.insert(outcome.reply().text());
            for (const Reply& member : outcome.reply().elements()) tokens.found.insert(member.text());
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

/// Throws `std::invalid_argument` if the outer runs alone leave no place in the lock.
inline void refuse_own_lock(const OuterRuns& outer, const RunOptions& options, ServerSet& servers,
                            const Haste& haste) {
    if (outer.holders.empty()) return;
    std::int64_t limit = options.lock.limit.value_or(options.lock.shared ? detail::no_limit : 1);
    std::int64_t taken = 0;
    const Tokens tokens = tokens_under(servers.key_prefix() + options.key, servers, haste);
    for (const std::string& token : tokens.found) {
        if (std::ranges::count(outer.holders, scripts::holder_digest(token)) == 0) continue;
        ++taken;
        limit = (std::min)(limit, limit_in(token));
    }
    if (taken < limit) return;
    throw std::invalid_argument{options.key +
                                " is held by a kunci run around this one, so the command can never run; "
                                "take the lock only once, or use another key"};
}

/// False if a quorum has answered, and no holder has the label of this process.
[[nodiscard]] inline bool may_have_own_key(const RunOptions& options, ServerSet& servers,
                                           const Haste& haste) {
    const Tokens tokens = tokens_under(servers.key_prefix() + options.key, servers, haste);
    const auto is_own = [&](const std::string& token) {
        return label_of(token) == options.servers.client.label;
    };
    return tokens.answered < servers.quorum() || std::ranges::any_of(tokens.found, is_own);
}

/// Like `LockOperations::lock`, but tries again after silence.
///
/// An unanswered try may have left a key, which refuses the next try until the client has released it. So a refusal
/// then counts only if that key was absent both before and after it.
[[nodiscard]] inline LockGuard lock_with_patience(LockOperations& locks, const LockOptions& wanted,
                                                  const RunOptions& options, ServerSet& servers,
                                                  const Patience& patience) {
    std::optional<Error> unanswered;  // the last try that may have left a key
    bool was_absent = false;
    while (true) {
        try {
            return locks.lock(options.key, wanted);
        } catch (const LockAcquisitionFailed&) {
            if (!unanswered) throw;
            const bool is_absent = !may_have_own_key(options, servers, {true, wanted.cancel});
            if (is_absent && was_absent) throw;
            was_absent = is_absent;
            if (!is_absent && !patience.tries_again()) throw Error{*unanswered};
        } catch (const Error& error) {
            if (!patience.tries_again_after(error)) throw;
            // The code of a quorum says nothing about its other servers.
            if (error.code() != Errc::unreachable || servers.size() > 1) unanswered = error;
            was_absent = false;
        }
    }
}

}  // namespace kunci::command
