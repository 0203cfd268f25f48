#pragma once

#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/cluster/slot_ranges.hpp>
#include <kunci/engine/redis/net/reply_parts.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <expected>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::detail::cluster {

/// A cluster is made for 1000 nodes.
inline constexpr std::size_t most_masters = 2000;
inline constexpr std::size_t most_nodes = 8000;

/// What has come of asking one node for the table. A layout has a master with an address.
using Answer = std::expected<Layout, Trouble>;

[[nodiscard]] inline Trouble trouble_in(const std::string& error) {
    const std::string text{without_arguments(error)};
    const std::optional<Errc> code = not_executed_error(server_error_word(text));
    if (code == Errc::acl_denied) return {*code, text + " (a cluster URL needs +cluster|slots +asking)"};
    if (code) return {*code, text};
    if (proxy_error(text)) return {Errc::unreachable, text};
    if (const auto refused = connection_refusal(text)) return {*refused, text};
    if (text.starts_with("ERR max ")) return {Errc::too_many_clients, text};  // no limit shows a wrong URL
    return {Errc::misconfigured, text + " (if this is no cluster, leave +cluster out of the URL)"};
}

/// Reads the IDs in the reply to CLUSTER NODES, where each line begins with one. Empty for an error.
[[nodiscard]] inline std::set<Layout::Key> node_ids_in(const Reply& reply) {
    std::set<Layout::Key> ids;
    if (!reply.is(Reply::Kind::string)) return ids;
    for (std::string_view rest = reply.text(); !rest.empty() && ids.size() < most_nodes;) {
        const std::string_view line = rest.substr(0, rest.find('\n'));
        ids.emplace(line.substr(0, line.find(' ')));
        rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    }
    return ids;
}

/// Interprets the reply to CLUSTER SLOTS. `asked_host`: see `announced_address`.
[[nodiscard]] inline Answer answer_in(const Reply& reply, std::string_view asked_host) {
    const auto fail = [](Errc code, std::string why) {
        return std::unexpected{Trouble{code, std::move(why)}};
    };
    if (reply.is(Reply::Kind::error)) return std::unexpected{trouble_in(reply.text())};
    const std::optional<std::vector<SlotRange>> ranges = parse_slots(reply, asked_host);
    if (!ranges) return fail(Errc::misconfigured, "its reply to CLUSTER SLOTS is malformed");
    if (ranges->empty()) return fail(Errc::cluster_down, "it knows no master that has a slot");
    Layout layout{*ranges};
    std::size_t masters = 0;
    bool has_address = false;
    for (const auto& [key, each] : layout.members) {
        masters += each.is_master() ? 1U : 0U;
        has_address |= each.is_master() && each.node.has_address();
    }
    if (masters > most_masters || layout.members.size() > most_nodes) {
        return fail(Errc::misconfigured, "its table has more than " + std::to_string(most_masters) +
                                             " masters or " + std::to_string(most_nodes) + " nodes");
    }
    if (!has_address) {
        return fail(Errc::cluster_down,
                    "it gives no address for any master (if cluster-preferred-endpoint-type is hostname, "
                    "each node needs cluster-announce-hostname)");
    }
    return layout;
}

}  // namespace kunci::detail::cluster
