#pragma once

#include <kunci/connection/error_phrases.hpp>
#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/errc.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

// Reads what the replies of servers, sentinels and the nodes of a cluster have in common.

namespace kunci::detail {

/// Returns a value from a list of names and values. Empty if it is missing.
[[nodiscard]] inline std::string field_in(const Reply& fields, std::string_view name) {
    const std::vector<Reply>& parts = fields.elements();
    for (std::size_t i = 0; i + 1 < parts.size(); i += 2) {
        if (parts[i].text() == name) return parts[i + 1].text();
    }
    return {};
}

/// Returns the code of an error that rejects the whole connection. If no login was sent, such an error arrives in
/// place of the first reply. No command was executed then.
[[nodiscard]] inline std::optional<Errc> connection_refusal(std::string_view error) {
    if (error.starts_with("DENIED ")) return Errc::not_permitted;  // protected mode
    if (error.starts_with("ERR max ") && has_phrase_for(Errc::too_many_clients, error))
        return Errc::too_many_clients;
    return std::nullopt;
}

/// Returns an address that a sentinel or a node of a cluster has announced, or nothing if it is unusable. An
/// empty `host` stands for `asked_host`, the host of the node that was asked. The host "?" says that it is unknown.
[[nodiscard]] inline std::optional<HostAndPort> announced_address(std::string_view host, std::int64_t port,
                                                                  std::string_view asked_host = {}) {
    constexpr std::size_t longest_host = 255;
    const auto is_printable = [](char c) { return c > ' ' && c < '\x7F'; };
    if (host.size() > longest_host || !std::ranges::all_of(host, is_printable)) return std::nullopt;
    if (host.empty()) host = asked_host;
    if (host.empty() || host == "?") return std::nullopt;
    if (port < 1 || port > std::numeric_limits<std::uint16_t>::max()) return std::nullopt;
    return HostAndPort{std::string{host}, static_cast<std::uint16_t>(port)};
}

}  // namespace kunci::detail
