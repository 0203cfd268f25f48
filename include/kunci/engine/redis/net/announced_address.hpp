#pragma once

#include <kunci/connection/host_and_port.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>

namespace kunci::detail {

/// Returns an address that a sentinel or a node of a cluster has announced, or nothing if it is unusable. An
/// empty `host` stands for `asked_host`, the host of the node that was asked. The host "?" says that it is unknown.
[[nodiscard]] inline std::optional<HostAndPort> announced_address(std::string_view host, std::int64_t port,
                                                                  std::string_view asked_host = {}) {
    constexpr std::size_t longest_host = 255;
    const auto is_printable = [](char c) { return c > ' ' && c < '\x7F'; };
    if (host.size() > longest_host || !std::ranges::all_of(host, is_printable)) return std::nullopt;
    if (host.empty()) host = asked_host;
    if (host.empty() || host == "?") return std::nullopt;
    if (port < 1 || port > (std::numeric_limits<std::uint16_t>::max)()) return std::nullopt;
    return HostAndPort{std::string{host}, static_cast<std::uint16_t>(port)};
}

}  // namespace kunci::detail
