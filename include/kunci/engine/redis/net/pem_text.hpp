#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

namespace kunci::detail::redis {

/// Returns the ASCII characters of a text, with each '\r' replaced by '\n'. PEM needs no other characters.
/// This removes byte order marks and makes UTF-16 readable.
[[nodiscard]] inline std::string ascii_of(std::string_view text) {
    std::string ascii;
    for (const char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte != 0 && byte < 0x80) ascii += c == '\r' ? '\n' : c;
    }
    return ascii;
}

/// Normalises a PEM file for OpenSSL, however it was saved, pasted or concatenated. OpenSSL silently skips a
/// certificate if anything precedes "-----BEGIN" on its line. A certificate that is commented out stays so.
[[nodiscard]] inline std::string tidy_pem(std::string_view file) {
    std::string text = ascii_of(file);
    constexpr std::string_view dashes = "-----";
    constexpr std::string_view joined = "----------BEGIN ";  // the previous file had no final newline
    for (std::size_t at = 0; (at = text.find(joined, at)) != std::string::npos;) {
        text.insert(at + dashes.size(), 1, '\n');
    }
    std::string tidy;
    constexpr std::string_view blanks = " \t\n";
    for (std::size_t at = 0; (at = text.find_first_not_of(blanks, at)) != std::string::npos;) {
        const std::size_t end = (std::min)(text.find('\n', at), text.size());
        tidy.append(text, at, text.find_last_not_of(blanks, end) + 1 - at).push_back('\n');
        at = end;
    }
    return tidy;
}

}  // namespace kunci::detail::redis
