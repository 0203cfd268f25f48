#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/redis/net/reply_parts.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Reads the reply to CLUSTER SLOTS: [[first, last, [host, port, id, ...], replicas...], ...].

namespace kunci::detail::cluster {

struct Node {
    /// Empty if it is not known. The others forget the address of a node once another one answers there.
    HostAndPort address = {};
    std::string id = {};  ///< Empty if a service that only imitates a cluster gives none.

    [[nodiscard]] bool has_address() const noexcept { return address.port != 0; }
    friend bool operator==(const Node&, const Node&) = default;
};

/// The slots from `first` to `last`, and the nodes that have them.
struct SlotRange {
    std::uint16_t first = 0;
    std::uint16_t last = 0;
    Node master = {};
    std::vector<Node> replicas = {};
};

[[nodiscard]] inline std::optional<Node> parse_node(const Reply& node, std::string_view asked_host) {
    constexpr std::size_t longest_id = 255;
    const std::vector<Reply>& parts = node.elements();
    if (parts.size() < 2 || !(parts[0].is(Reply::Kind::string) || parts[0].is(Reply::Kind::nil)))
        return std::nullopt;
    return Node{announced_address(parts[0].text(), parts[1].integer(), asked_host).value_or(HostAndPort{}),
                parts.size() > 2 ? parts[2].text().substr(0, longest_id) : std::string{}};
}

[[nodiscard]] inline bool is_slot(const Reply& reply) {
    return reply.is(Reply::Kind::integer) && reply.integer() >= 0 && reply.integer() < hash_slots;
}

[[nodiscard]] inline std::optional<SlotRange> parse_range(const Reply& reply, std::string_view asked_host) {
    const std::vector<Reply>& parts = reply.elements();
    if (parts.size() < 3 || !is_slot(parts[0]) || !is_slot(parts[1])) return std::nullopt;
    std::optional<Node> master = parse_node(parts[2], asked_host);
    if (!master || parts[0].integer() > parts[1].integer()) return std::nullopt;
    SlotRange range{static_cast<std::uint16_t>(parts[0].integer()),
                    static_cast<std::uint16_t>(parts[1].integer()), *std::move(master)};
    for (std::size_t i = 3; i < parts.size(); ++i) {
        if (auto replica = parse_node(parts[i], asked_host)) range.replicas.push_back(*std::move(replica));
    }
    return range;
}

/// Returns, for example, "0-99" or "7".
[[nodiscard]] inline std::string range_text(int first, int last) {
    return std::to_string(first) + (first == last ? "" : '-' + std::to_string(last));
}

/// Returns the ranges in ascending order, or nothing if the reply is malformed or has a slot twice. So there are
/// at most 16384. `asked_host`: see `announced_address`.
[[nodiscard]] inline std::optional<std::vector<SlotRange>> parse_slots(const Reply& reply,
                                                                       std::string_view asked_host) {
    if (!reply.is(Reply::Kind::array) || reply.elements().size() > hash_slots) return std::nullopt;
    std::vector<SlotRange> ranges;
    for (const Reply& each : reply.elements()) {
        std::optional<SlotRange> range = parse_range(each, asked_host);
        if (!range) return std::nullopt;
        ranges.push_back(*std::move(range));
    }
    std::ranges::sort(ranges,
                      [](const SlotRange& one, const SlotRange& other) { return one.first < other.first; });
    for (std::size_t i = 1; i < ranges.size(); ++i) {
        if (ranges[i].first <= ranges[i - 1].last) return std::nullopt;
    }
    return ranges;
}

}  // namespace kunci::detail::cluster
