#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace kunci::detail {

/// Quotes `key` for use in a message. Escapes unprintable bytes and truncates a long key.
[[nodiscard]] inline std::string printable(std::string_view key) {
    constexpr std::size_t longest = 80;
    constexpr std::string_view hex = "0123456789abcdef";
    std::string text = "\"";
    for (const char c : key.substr(0, longest)) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte >= 0x20 && byte < 0x7F && c != '"' && c != '\\') {
            text += c;
        } else {
            text += {'\\', 'x', hex[byte >> 4U], hex[byte & 15U]};
        }
    }
    return text + (key.size() > longest ? "\"..." : "\"");
}

}  // namespace kunci::detail
