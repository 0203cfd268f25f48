#pragma once

// Each server of a Redlock has the same locks, and a cursor has no room for their names. So a list leaves out the keys
// that a searched server has too. That misses a lock if the server got its key back only afterwards, as after a flush.
// Hence a list begins with the server that has the most keys.

#include <kunci/adapters/admin/impl/cursor.hpp>
#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/server_info.hpp>
#include <kunci/detail/whole_number.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::admin {

/// How many keys each server of a Redlock has now, in the database of its URL.
class KeyCounts {
  public:
    /// It sends INFO and not DBSIZE, because a list needs that right anyway.
    KeyCounts(const Servers& servers, const Cursor& cursor) : counts_(servers.size()) {
        const std::vector<Outcomes> outcomes = servers.ask({Command{"INFO"}.add("keyspace")}, {});
        for (std::size_t server = 0; server < servers.size(); ++server) {
            const Outcome& info = outcomes[server].of_commands.front();
            if (cursor.is_left(server) && !servers.error_in(server, info))
                counts_[server] = keys_in(info.reply().text(), servers[server].database());
        }
    }

    /// Among the servers that are left to search. Empty if none of them has told its count.
    [[nodiscard]] std::optional<std::size_t> fullest() const {
        const auto most = std::ranges::max_element(counts_);
        if (!*most) return std::nullopt;
        return static_cast<std::size_t>(most - counts_.begin());
    }

    /// Whether `server` lacks far more keys than the locks explain that are just being taken or released.
    [[nodiscard]] bool is_short(std::size_t server) const {
        constexpr std::uint64_t few = 16;
        return counts_[server] && 2 * *counts_[server] + few < std::ranges::max(counts_);
    }

  private:
    /// Each database that has keys has a line such as "db0:keys=12,expires=3".
    [[nodiscard]] static std::uint64_t keys_in(std::string_view info, int database) {
        constexpr std::string_view field = "keys=";
        std::string_view line = info_field(info, "db" + std::to_string(database)).value_or("");
        if (!line.starts_with(field)) return 0;
        line.remove_prefix(field.size());
        return whole_number<std::uint32_t>(line.substr(0, line.find(','))).value_or(0);
    }

    std::vector<std::optional<std::uint64_t>> counts_;
};

/// Returns those of `keys` for which no searched server has the same value as the cursor's server. Another value may be
/// that of a rival's try, which the search has not seen. It keeps a key if a server does not answer.
[[nodiscard]] inline std::vector<std::string> not_yet_found(const Servers& servers, const Cursor& cursor,
                                                            std::vector<std::string> keys) {
    if (cursor.searched == 0) return keys;
    std::vector<Command> commands;
    commands.reserve(keys.size());
    for (const std::string& key : keys) commands.push_back(Command{"GET"}.add_key(key));
    std::vector<Outcomes> outcomes(servers.size(), {std::vector<Outcome>(keys.size(), Fault{})});
    servers.ask_again(outcomes, commands, {}, [&](std::size_t server, std::size_t) {
        return server == cursor.server || cursor.was_searched(server);
    });

    // The value of a shared lock is the error WRONGTYPE.
    const auto was_found = [&](std::size_t key) {
        const Outcome& here = outcomes[cursor.server].of_commands[key];
        if (servers.error_in(cursor.server, here)) return false;
        for (std::size_t server = 0; server < servers.size(); ++server) {
            const Outcome& there = outcomes[server].of_commands[key];
            if (cursor.was_searched(server) && there.has_reply() && there.reply() == here.reply())
                return true;
        }
        return false;
    };
    std::vector<std::string> kept;
    for (std::size_t i = 0; i < keys.size(); ++i) {
        if (!was_found(i)) kept.push_back(std::move(keys[i]));
    }
    return kept;
}

}  // namespace kunci::detail::admin
