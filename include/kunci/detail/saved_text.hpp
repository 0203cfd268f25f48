#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

// Removes what files, editors and shells leave around a value.

namespace kunci::detail {

/// True for a space or an ASCII control character.
[[nodiscard]] constexpr bool is_blank(char c) {
    return static_cast<unsigned char>(c) <= ' ' || c == '\x7F';
}

/// Returns `text` without the white space and byte order marks at its ends.
[[nodiscard]] constexpr std::string_view trimmed(std::string_view text) {
    // The last three are a byte order mark, a no-break space and a zero-width space.
    constexpr std::array<std::string_view, 7> spaces{" ",        "\t",          "\r", "\n", "\xEF\xBB\xBF",
                                                     "\xC2\xA0", "\xE2\x80\x8B"};
    for (std::string_view before; before.size() != text.size();) {
        before = text;
        for (const std::string_view space : spaces) {
            if (text.starts_with(space)) text.remove_prefix(space.size());
            if (text.ends_with(space)) text.remove_suffix(space.size());
        }
    }
    return text;
}

/// Returns `text` trimmed, and without a pair of quotes around it. Quotes that end earlier stay.
[[nodiscard]] constexpr std::string_view unquoted(std::string_view text) {
    using Pair = std::pair<std::string_view, std::string_view>;
    constexpr std::array<Pair, 4> quotes{
        {{"\"", "\""}, {"'", "'"}, {"\xE2\x80\x9C", "\xE2\x80\x9D"}, {"\xE2\x80\x98", "\xE2\x80\x99"}}};
    text = trimmed(text);
    for (const auto& [opening, closing] : quotes) {
        if (!text.starts_with(opening)) continue;
        const std::string_view rest = text.substr(opening.size());
        if (rest.ends_with(closing) && rest.find(closing) == rest.size() - closing.size())
            return trimmed(rest.substr(0, rest.size() - closing.size()));
    }
    return text;
}

/// Returns the position of the first blank that has a '#' behind it, or `npos`.
[[nodiscard]] constexpr std::size_t start_of_comment(std::string_view text) {
    return std::min(text.find(" #"), text.find("\t#"));
}

/// Returns `text` without its comments. One begins with '#' at the start of a line or behind a blank, and ends with the
/// line. It stays if it follows a value and has an '@', because the '#' may be part of a URL's password.
[[nodiscard]] inline std::string uncommented(std::string_view text) {
    std::string kept;
    while (!text.empty()) {
        const std::string_view line = text.substr(0, text.find_first_of("\r\n"));
        const std::size_t comment = start_of_comment(line);
        if (!trimmed(line).starts_with('#'))
            kept += line.find('@', comment) == std::string_view::npos ? line.substr(0, comment) : line;
        kept += text.substr(line.size(), 1);
        text.remove_prefix(std::min(line.size() + 1, text.size()));
    }
    return kept;
}

}  // namespace kunci::detail
