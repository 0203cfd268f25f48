#pragma once

// Reads keys from all servers.

#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/kunci.hpp>

#include "durations.hpp"
#include "patience.hpp"
#include "server_set.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace kunci::command {

/// A key that exists on one server.
struct Copy {
    std::optional<std::string> value = {};  ///< Empty if the key does not hold a string.
    milliseconds left = {};                 ///< max() if the key never expires.
    Moment read_at = {};
    bool is_new = false;  ///< It was written during the read, so `left` may be that of the old value.
};

/// What the servers have under one key.
struct Copies {
    std::string key = {};
    std::vector<Copy> found = {};
    std::vector<Error> errors = {};  ///< One for each server that did not answer.
    std::size_t servers = 0;

    [[nodiscard]] std::size_t quorum() const { return protocol::quorum_of(servers); }
    [[nodiscard]] std::size_t answered() const { return servers - errors.size(); }

    /// Throws one server's `Error` unless a quorum has answered.
    void require_quorum() const {
        if (answered() < quorum()) throw reason_among(errors, servers);
    }
};

/// `outcomes` are those of GET, PTTL and GET again.
inline void add_copy(Copies& copies, const ServerSet& servers, std::size_t server,
                     std::span<const Outcome> outcomes, Moment read_at) {
    for (const Outcome& outcome : outcomes) {
        if (const auto error = servers.error_in(server, outcome)) return copies.errors.push_back(*error);
    }
    const Reply& value = outcomes[2].reply();
    if (value.is(Reply::Kind::nil)) return;
    const milliseconds left{outcomes[1].reply().integer()};
    copies.found.push_back(
        {.value = value.is(Reply::Kind::string) ? std::optional{value.text()} : std::nullopt,
         .left = left.count() == -1 ? (milliseconds::max)() : (std::max)(left, milliseconds{0}),
         .read_at = read_at,
         .is_new = !(outcomes[0].reply() == value)});
}

/// Reads `keys` in one round trip. It uses no script, so the rights to GET and PTTL are enough.
[[nodiscard]] inline std::vector<Copies> read_copies(ServerSet& servers, const std::vector<std::string>& keys,
                                                     const Haste& haste) {
    std::vector<Command> commands;
    for (const std::string& key : keys) {
        for (const char* name : {"GET", "PTTL", "GET"}) commands.push_back(Command{name}.add_key(key));
    }
    const auto outcomes = servers.ask(commands, haste);
    std::vector<Copies> all;
    for (std::size_t i = 0; i < keys.size(); ++i) {
        Copies& copies = all.emplace_back(Copies{.key = keys[i], .servers = servers.size()});
        for (std::size_t server = 0; server < servers.size(); ++server) {
            add_copy(copies, servers, server, std::span{outcomes[server].of_commands}.subspan(3 * i, 3),
                     outcomes[server].received_at);
        }
    }
    return all;
}

}  // namespace kunci::command
