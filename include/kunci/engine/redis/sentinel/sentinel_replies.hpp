#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/detail/whole_number.hpp>
#include <kunci/engine/redis/net/reply_parts.hpp>
#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// Reads a sentinel's descriptions of servers and of other sentinels.

namespace kunci::detail::sentinel {

/// Of a longer list of replicas or sentinels, the rest is ignored. Sentinels never forget a dead one.
inline constexpr std::size_t longest_list = 256;

[[nodiscard]] inline std::optional<HostAndPort> address_of(std::string_view host, std::string_view port) {
    return announced_address(host, whole_number<std::uint16_t>(port).value_or(0));
}

[[nodiscard]] inline std::optional<HostAndPort> address_in(const Reply& fields) {
    return address_of(field_in(fields, "ip"), field_in(fields, "port"));
}

/// Reads the reply to SENTINEL GET-MASTER-ADDR-BY-NAME. Returns nothing if it has no valid address.
[[nodiscard]] inline std::optional<HostAndPort> master_in(const Reply& reply) {
    const std::vector<Reply>& parts = reply.elements();
    return parts.size() == 2 ? address_of(parts[0].text(), parts[1].text()) : std::nullopt;
}

/// Sets the epoch of `report` from the reply to SENTINEL MASTER. Returns false if it has one that is no number.
[[nodiscard]] inline bool read_epoch(const Reply& description, Report& report) {
    const std::string epoch = field_in(description, "config-epoch");
    report.epoch = whole_number<std::uint64_t>(epoch);
    return report.epoch || epoch.empty();
}

/// Reads the reply to SENTINEL MASTER. Zero if it does not tell.
[[nodiscard]] inline Duration down_after_in(const Reply& description) {
    const std::string time = field_in(description, "down-after-milliseconds");
    return std::chrono::milliseconds{whole_number<std::uint32_t>(time).value_or(0)};
}

/// Reads the reply to SENTINEL MYID. Empty for an error.
[[nodiscard]] inline std::string id_in(const Reply& reply) {
    return reply.is(Reply::Kind::string) ? reply.text() : std::string{};
}

/// Reads the reply to SENTINEL SENTINELS. Empty for an error.
[[nodiscard]] inline std::vector<Peer> peers_in(const Reply& list) {
    std::vector<Peer> peers;
    for (const Reply& each : list.elements()) {
        std::optional<HostAndPort> address = address_in(each);
        if (!address || peers.size() == longest_list) continue;
        const bool is_down = field_in(each, "flags").contains("s_down");
        peers.push_back({*std::move(address), field_in(each, "runid"), is_down});
    }
    return peers;
}

/// Reads the reply to SENTINEL REPLICAS. Empty for an error.
[[nodiscard]] inline std::vector<HostAndPort> replicas_in(const Reply& list) {
    std::vector<HostAndPort> replicas;
    for (Peer& each : peers_in(list)) replicas.push_back(std::move(each.address));
    return replicas;
}

}  // namespace kunci::detail::sentinel
