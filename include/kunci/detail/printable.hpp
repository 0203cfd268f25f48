#pragma once

#include <kunci/detail/assert.hpp>

#include <cstddef>
#include <string>
#include <string_view>

namespace kunci::detail {

/// True for a character that a terminal obeys, that changes the order of the text, or that is invisible.
[[nodiscard]] constexpr bool is_control(char32_t code) {
    const auto within = [code](char32_t first, char32_t last) { return code >= first && code <= last; };
    return code < 0x20 || within(0x7F, 0x9F) || code == 0x61C || code == 0x200B || within(0x200E, 0x200F) ||
           within(0x2028, 0x202E) || within(0x2060, 0x206F) || code == 0xFEFF;
}

/// Returns the size in bytes of the character at the start of `text`. Returns 0 if that is a control
/// character, or is not valid UTF-8.
[[nodiscard]] constexpr std::size_t printable_size(std::string_view text) {
    KUNCI_ASSERT(!text.empty());
    const auto byte = [text](std::size_t at) -> char32_t { return static_cast<unsigned char>(text[at]); };
    if (byte(0) < 0x80) return is_control(byte(0)) ? 0 : 1;
    const std::size_t size = byte(0) < 0xE0 ? 2 : byte(0) < 0xF0 ? 3 : 4;
    if (byte(0) < 0xC0 || byte(0) > 0xF4 || text.size() < size) return 0;
    char32_t code = byte(0) & (0x7FU >> size);
    for (std::size_t at = 1; at < size; ++at) {
        if ((byte(at) & 0xC0U) != 0x80) return 0;
        code = code << 6U | (byte(at) & 0x3FU);
    }
    const bool is_overlong = code < (size == 2 ? 0x80U : size == 3 ? 0x800U : 0x10000U);
    const bool is_surrogate = code >= 0xD800 && code <= 0xDFFF;
    return is_overlong || is_surrogate || code > 0x10FFFF || is_control(code) ? 0 : size;
}

/// Returns `text` in a form that is safe to show on a terminal. Control characters, invalid UTF-8 and the
/// characters in `also` become `\xNN`.
[[nodiscard]] inline std::string escaped(std::string_view text, std::string_view also = {}) {
    constexpr std::string_view hex = "0123456789abcdef";
    std::string safe;
    while (!text.empty()) {
        const std::size_t size = also.contains(text[0]) ? 0 : printable_size(text);
        const auto byte = static_cast<unsigned char>(text[0]);
        if (size == 0) safe += {'\\', 'x', hex[byte >> 4U], hex[byte & 15U]};
        safe += text.substr(0, size);
        text.remove_prefix(size == 0 ? 1 : size);
    }
    return safe;
}

/// Quotes and escapes `key` for use in a message. Truncates a long key between two characters.
[[nodiscard]] inline std::string printable(std::string_view key) {
    constexpr std::size_t longest = 80;
    std::size_t end = 0;
    while (end < key.size() && end < longest) {
        const std::size_t size = printable_size(key.substr(end));
        end += size == 0 ? 1 : size;
    }
    return '"' + escaped(key.substr(0, end), "\"\\") + (end < key.size() ? "\"..." : "\"");
}

}  // namespace kunci::detail
