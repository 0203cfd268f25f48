#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

namespace kunci::hiredis_detail {

/// The ASCII characters of a text, with '\n' for each '\r'. PEM needs no others. So byte order marks vanish, and UTF-16 becomes
/// readable.
[[nodiscard]] inline std::string ascii_of(std::string_view text) {
    std::string ascii;
    for (const char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte != 0 && byte < 0x80) ascii += c == '\r' ? '\n' : c;
    }
    return ascii;
}

/// A PEM file as OpenSSL needs it, however it was saved, pasted or joined with others. OpenSSL skips a certificate without a word
/// if anything stands before its "-----BEGIN". A certificate that is commented out stays so.
[[nodiscard]] inline std::string tidy_pem(std::string_view file) {
    std::string text = ascii_of(file);
    constexpr std::string_view dashes = "-----";
    constexpr std::string_view joined = "----------BEGIN ";  // the file before had no line end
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

}  // namespace kunci::hiredis_detail
