#pragma once

#include <kunci/connection/host_and_port.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

namespace kunci::cluster {

/// Returns the address of a node as another node has announced it, or nothing if it is unusable. An empty
/// `host` stands for `asked_host`, the host of the node that was asked.
[[nodiscard]] inline std::optional<HostAndPort> node_address(std::string_view host, std::int64_t port,
                                                             std::string_view asked_host) {
    constexpr std::size_t longest_host = 255;
    const auto is_printable = [](char c) { return c > ' ' && c < '\x7F'; };
    if (host.size() > longest_host || !std::ranges::all_of(host, is_printable)) return std::nullopt;
    if (port < 1 || port > (std::numeric_limits<std::uint16_t>::max)()) return std::nullopt;
    return HostAndPort{std::string{host.empty() ? asked_host : host}, static_cast<std::uint16_t>(port)};
}

}  // namespace kunci::cluster
