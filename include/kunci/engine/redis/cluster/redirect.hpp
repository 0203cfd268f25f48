#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/detail/whole_number.hpp>
#include <kunci/engine/redis/net/reply_parts.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::cluster {

/// A node's reply that it has not executed a command, and which node will.
struct Redirect {
    /// True for ASK: the slot is being moved, and only this command goes to `node`. False for MOVED.
    bool is_once = false;
    std::uint16_t slot = 0;
    HostAndPort node = {};
};

[[nodiscard]] inline bool is_redirect(std::string_view error) {
    return error.starts_with("MOVED ") || error.starts_with("ASK ");
}

/// Reads an error such as "MOVED 3999 127.0.0.1:6381". An IPv6 address has no brackets there. Returns nothing
/// for any other text. `asked_host`: see `announced_address`.
[[nodiscard]] inline std::optional<Redirect> parse_redirect(std::string_view error,
                                                            std::string_view asked_host) {
    if (!is_redirect(error)) return std::nullopt;
    const std::string_view rest = error.substr(error.find(' ') + 1);
    const std::size_t space = rest.find(' ');
    const std::size_t colon = rest.rfind(':');
    if (colon == std::string_view::npos || colon < space) return std::nullopt;
    const auto slot = whole_number<std::uint16_t>(rest.substr(0, space));
    const auto port = whole_number<std::uint16_t>(rest.substr(colon + 1));
    if (!slot || !port || *slot >= hash_slots) return std::nullopt;
    std::optional<HostAndPort> node =
        announced_address(rest.substr(space + 1, colon - space - 1), *port, asked_host);
    if (!node) return std::nullopt;
    return Redirect{error.starts_with("ASK "), *slot, *std::move(node)};
}

}  // namespace kunci::detail::cluster
