#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/cluster/node_address.hpp>

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::cluster {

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
/// for any other text. `asked_host`: see `node_address`.
[[nodiscard]] inline std::optional<Redirect> parse_redirect(std::string_view error,
                                                            std::string_view asked_host) {
    const auto number = [](std::string_view digits) -> std::int64_t {
        std::uint16_t value = 0;
        const auto [end, failure] = std::from_chars(digits.data(), digits.data() + digits.size(), value);
        return failure == std::errc{} && end == digits.data() + digits.size() ? value : -1;
    };
    if (!is_redirect(error)) return std::nullopt;
    const std::string_view rest = error.substr(error.find(' ') + 1);
    const std::size_t space = rest.find(' ');
    const std::size_t colon = rest.rfind(':');
    if (colon == std::string_view::npos || colon < space) return std::nullopt;
    const std::int64_t slot = number(rest.substr(0, space));
    std::optional<HostAndPort> node =
        node_address(rest.substr(space + 1, colon - space - 1), number(rest.substr(colon + 1)), asked_host);
    if (!node || slot < 0 || slot >= kunci::detail::hash_slots) return std::nullopt;
    return Redirect{error.starts_with("ASK "), static_cast<std::uint16_t>(slot), *std::move(node)};
}

}  // namespace kunci::cluster
