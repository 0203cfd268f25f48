#pragma once

#include <cctype>
#include <charconv>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>

// What the readers of one URL, of a list and of other clients' connection strings have in common. It runs
// once for a connection, so the attributes save compile time at no cost.

namespace kunci::detail {

[[noreturn, gnu::cold]] inline void refuse_url(const std::string& why) {
    throw std::invalid_argument("kunci: the Redis URL " + why);
}

[[nodiscard, gnu::noinline]] inline bool has_text(std::string_view text, std::string_view part) {
    return text.find(part) != std::string_view::npos;
}

[[nodiscard, gnu::noinline]] inline bool has_any_of(std::string_view text, std::string_view characters) {
    return text.find_first_of(characters) != std::string_view::npos;
}

/// Removes the text up to the first of `ends` from `rest`, and that character too. Returns the text.
[[gnu::noinline]] inline std::string_view take_field(std::string_view& rest, std::string_view ends) {
    const std::string_view field = rest.substr(0, rest.find_first_of(ends));
    rest.remove_prefix(field.size() < rest.size() ? field.size() + 1 : field.size());
    return field;
}

/// True if `word` is among `words`, which are in lower case and each between two spaces. Case and '_' do not count.
[[nodiscard, gnu::cold]] inline bool is_among(std::string_view word, std::string_view words) {
    std::string plain;
    for (const char c : word) {
        if (c != '_') plain += static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    }
    return !has_text(plain, " ") && has_text(words, ' ' + plain + ' ');
}

/// `part` is for messages: "password".
[[nodiscard, gnu::cold]] inline std::string percent_decoded(std::string_view text, const std::string& part) {
    std::string bytes;
    bytes.reserve(text.size());
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text[i] != '%') {
            bytes += text[i];
            continue;
        }
        unsigned value = 0;
        const char* digits = text.data() + i + 1;
        const bool complete = text.size() - i > 2;
        if (!complete || std::from_chars(digits, digits + 2, value, 16).ptr != digits + 2) {
            refuse_url("has a bad percent escape in its " + part +
                       "; expected '%' and two hexadecimal digits");
        }
        if (value == 0) refuse_url("contains a NUL byte (%00) in its " + part);
        bytes += static_cast<char>(value);
        i += 2;
    }
    return bytes;
}

/// Escapes every byte that has a meaning in a URL or in a shell, except those in `kept`.
[[nodiscard, gnu::cold]] inline std::string percent_encoded(std::string_view bytes,
                                                            std::string_view kept = {}) {
    constexpr std::string_view digits = "0123456789ABCDEF";
    std::string text;
    for (const char c : bytes) {
        const auto byte = static_cast<unsigned char>(c);
        const bool is_plain = std::isalnum(byte) != 0 || c == '-' || c == '_' || c == '.' ||
                              kept.find(c) != std::string_view::npos;
        text += is_plain ? std::string{c} : std::string{'%', digits[byte / 16U], digits[byte % 16U]};
    }
    return text;
}

}  // namespace kunci::detail
