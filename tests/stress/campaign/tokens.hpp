#pragma once

#include "history.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>
#include <vector>

namespace kunci::campaign {

/// All that is known of one token: what its holder saw, what its client sent, and what became of it on the server.
struct TokenHistory {
    const Tenure* held = nullptr;                ///< Null if no caller was granted the lock.
    std::vector<const Sent*> commands;           ///< In the order in which they were sent.
    std::vector<const ServerTenure*> on_server;  ///< In the order in which they were made.

    [[nodiscard]] int process() const {
        return held != nullptr ? held->process : commands.empty() ? 0 : commands.front()->process;
    }

    /// How many times, at most, its client's commands can have made the key on a server.
    [[nodiscard]] std::ptrdiff_t keys_at_most(int server) const {
        return std::ranges::count_if(commands, [server](const Sent* each) {
            const bool may_have_made_key =
                each->has_made_key() || (each->is_acquire() && each->is_in_doubt());
            return each->server == server && may_have_made_key;
        });
    }

    /// Whether its own client has deleted it from a server, or may have.
    [[nodiscard]] bool was_released_by_its_client() const {
        return std::ranges::any_of(commands, [](const Sent* each) {
            return each->has_released() || (each->asked == Asked::release && each->is_in_doubt());
        });
    }

    /// When its client had no use for it any more; 0 if that never came.
    [[nodiscard]] std::int64_t ended() const {
        if (held != nullptr) {
            const bool both = held->release_begun != 0 && held->lost_at != 0;
            return both ? std::min(held->release_begun, held->lost_at) : held->release_begun + held->lost_at;
        }
        std::int64_t last =
            0;  // the acquire was given up; `lock_all` has refreshed its first keys until then
        for (const Sent* each : commands) {
            if (each->asked != Asked::release) last = std::max({last, each->begun, each->ended});
        }
        return last;
    }
};

using Tokens = std::map<std::string_view, TokenHistory>;

[[nodiscard]] inline Tokens tokens_of(const History& history) {
    Tokens tokens;
    for (const auto& each : history.tenures) tokens[each.token].held = &each;
    for (const auto& each : history.commands) tokens[each.token].commands.push_back(&each);
    for (const auto& each : history.server.tenures) tokens[each.token].on_server.push_back(&each);
    for (auto& [token, each] : tokens) std::ranges::stable_sort(each.commands, {}, &Sent::begun);
    return tokens;
}

/// For how long a process stood still between two instants, or all of them did.
[[nodiscard]] inline std::int64_t paused(const History& history, int process, std::int64_t from,
                                         std::int64_t to) {
    std::int64_t total = 0;
    for (const auto& each : history.pauses) {
        if (each.process != process && each.process != every_process) continue;
        total += std::max<std::int64_t>(0, std::min(to, each.to) - std::max(from, each.from));
    }
    return total;
}

/// How much of that time the process lost because it stood still, or because the machine was slow. Only limits
/// for progress may use this. A limit on how long a holder believes in its lock must use `paused`.
[[nodiscard]] inline std::int64_t held_up(const History& history, int process, std::int64_t from,
                                          std::int64_t to) {
    std::int64_t total = paused(history, process, from, to);
    for (const Overload& each : history.overloads) {
        const std::int64_t begin = std::max(from, each.from);
        const std::int64_t end = std::min(to, each.to);
        if (begin >= end) continue;
        const auto running = std::max<std::int64_t>(0, end - begin - paused(history, process, begin, end));
        total += running - static_cast<std::int64_t>(static_cast<double>(running) / each.slowdown);
    }
    return total;
}

/// An instant of the server's wall clock, in milliseconds, by the holders' clock.
[[nodiscard]] inline std::int64_t by_holders_clock(const History& history, std::int64_t wall_ms) {
    return history.server_clock.from_wall(wall_ms * 1'000'000);
}

/// When a server made a key, to the millisecond, by the holders' clock.
[[nodiscard]] inline std::int64_t made_at(const History& history, const ServerTenure& tenure) {
    return by_holders_clock(history, tenure.first_expiry - history.key_ttl(tenure.token) / 1'000'000);
}

}  // namespace kunci::campaign
