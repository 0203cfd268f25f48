#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/detail/trouble.hpp>
#include <kunci/engine/cluster/slot_ranges.hpp>
#include <kunci/errc.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace kunci::cluster {

using kunci::detail::Trouble;

/// What has come of asking one node for the table. A table is never empty.
using Answer = std::variant<std::vector<SlotRange>, Trouble>;

/// Interprets the reply to CLUSTER SLOTS. `asked_host`: see `node_address`.
[[nodiscard]] inline Answer answer_in(const Reply& reply, std::string_view asked_host) {
    if (reply.is(Reply::Kind::error)) {
        const std::string text{without_arguments(reply.text())};
        const std::optional<Errc> code = not_executed_error(server_error_word(text));
        if (code == Errc::acl_denied)
            return Trouble{*code, text + " (a cluster URL needs +cluster|slots +asking)"};
        if (code) return Trouble{*code, text};
        if (text.starts_with("ERR max ")) return Trouble{Errc::too_many_clients, text};
        if (text.starts_with("DENIED ")) return Trouble{Errc::not_permitted, text};
        return Trouble{Errc::misconfigured, text + " (if this is no cluster, leave +cluster out of the URL)"};
    }
    std::optional<std::vector<SlotRange>> ranges = parse_slots(reply, asked_host);
    if (!ranges)
        return Trouble{Errc::misconfigured, "its reply to CLUSTER SLOTS is malformed, or lacks a port"};
    if (ranges->empty()) return Trouble{Errc::cluster_down, "it knows no master that has a slot"};
    return *std::move(ranges);
}

}  // namespace kunci::cluster
