#pragma once

#include "history.hpp"
#include "tokens.hpp"
#include "violation.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::campaign {

/// The rule for keys that nobody holds: a command without an answer may be executed when its tenure has ended, and make
/// the key again. That is no fault, but its client has to take such an orphan away soon.
///
/// Soon is within two operation timeouts, longer only by as much as the process or the machine stood still meanwhile.
/// Whether that was so is judged by the server's record: the orphan was deleted, and not left to expire. It may be left
/// to expire if its client asked for an end in time and could not get through, or was answered with an error; if the
/// client was killed, or destroyed its locks; or if the orphan came more than one TTL after the end of its tenure.
class OrphanRule {
  public:
    OrphanRule(const History& history, std::vector<Violation>& violations)
        : history_{history}, violations_{violations} {}

    void check(std::string_view token, const TokenHistory& of_token) {
        for (int server = 0; server < history_.servers; ++server) {
            const auto keys = std::ranges::count(of_token.on_server, server, &ServerTenure::server);
            if (keys <= std::max<std::ptrdiff_t>(1, of_token.keys_at_most(server))) continue;
            violations_.push_back({"own token",
                                   "token " + short_form(token) +
                                       " was used for two tenures, which none of "
                                       "its commands without an answer explains",
                                   std::string{token}});
        }
        for (const ServerTenure* each : of_token.on_server) {
            if (each->end == End::expired && is_orphan(*each, of_token) && !is_excused(*each, of_token)) {
                violations_.push_back({"orphan",
                                       each->key + ", token " + short_form(token) +
                                           " was nobody's, and blocked everybody until it expired",
                                       std::string{token}});
            }
        }
    }

  private:
    /// Whether nobody was to use the key when it was made, or any more after that.
    [[nodiscard]] bool is_orphan(const ServerTenure& key, const TokenHistory& of_token) const {
        if (of_token.ended() == 0) return false;
        return of_token.held == nullptr || made_at(history_, key) > of_token.ended();
    }

    [[nodiscard]] bool is_excused(const ServerTenure& key, const TokenHistory& of_token) const {
        const int process = of_token.process();
        if (history_.was_killed(process)) return true;
        const std::int64_t seen = std::max(made_at(history_, key), of_token.ended());
        const std::int64_t gone = by_holders_clock(history_, key.last_expiry);
        const std::int64_t ttl = history_.key_ttl(key.token);
        const std::int64_t soon =
            seen + 2 * history_.operation_timeout + held_up(history_, process, seen, seen + ttl);
        if (gone <= soon || seen > of_token.ended() + ttl) return true;
        const auto ended = history_.clients_ended.find(process);
        if (ended != history_.clients_ended.end() && ended->second <= soon) return true;
        // Also of other tokens: the releases of one client wait for each other.
        return std::ranges::any_of(history_.commands, [&](const Sent& each) {
            const bool in_time = each.begun <= soon && (each.ended == 0 || each.ended >= seen);
            return each.process == process && each.server == key.server && in_time &&
                   each.is_release_in_vain();
        });
    }

    const History& history_;
    std::vector<Violation>& violations_;
};

}  // namespace kunci::campaign
