#pragma once

#include <kunci/detail/small_bytes.hpp>

#include <cstddef>
#include <cstdint>
#include <limits>
#include <string_view>

// A token says how its lock is held. So a refresh or a release needs nothing else, even in another process.

namespace kunci::detail {

/// The number of hexadecimal digits with which a token and a waiter's name begin.
inline constexpr std::size_t token_digits = 32;

/// The longest name of a host on Linux. The default label has no more of a name.
inline constexpr std::size_t longest_host_in_label = 64;
/// With a colon, and the ten digits of any process ID.
inline constexpr std::size_t longest_process_label = longest_host_in_label + 11;

/// Holds a token with the default label without an allocation. A kind has up to 11 bytes, and a slash follows it.
using TokenBytes = SmallBytes<token_digits + 12 + longest_process_label>;

/// No label has such a byte.
[[nodiscard]] constexpr bool is_ascii_control(char byte) noexcept {
    return static_cast<unsigned char>(byte) < ' ' || byte == '\x7F';
}

/// The limit of a reader.
inline constexpr std::int64_t no_limit = std::numeric_limits<std::int64_t>::max();

[[nodiscard]] constexpr bool is_semaphore(std::int64_t limit) noexcept {
    return limit > 1 && limit != no_limit;
}

[[nodiscard]] constexpr bool has_token_digits(std::string_view token) noexcept {
    return token.size() > token_digits && token.find_first_not_of("0123456789abcdef") == token_digits;
}

[[nodiscard]] constexpr bool is_shared(std::string_view token) noexcept {
    return token.size() > token_digits && token[token_digits] == '*' && has_token_digits(token);
}

/// Returns what follows the digits of a shared token or a waiter's name: "*", and the limit if there is one. Empty
/// for any other text.
[[nodiscard]] constexpr std::string_view kind_of(std::string_view token) noexcept {
    if (!is_shared(token)) return {};
    token.remove_prefix(token_digits);
    return token.substr(0, token.find_first_not_of("0123456789", 1));
}

/// Returns the digits of a token, and any kind.
[[nodiscard]] constexpr std::string_view without_label(std::string_view token) noexcept {
    return token.substr(0, token.find('/'));
}

/// The digits of a token end with as many of their first ones, if its release will send the first waiter a message.
/// That *notify flag* costs the server nothing, and leaves the format of a token as it is.
inline constexpr std::size_t notify_flag_digits = 4;

[[nodiscard]] constexpr bool notifies_at_release(std::string_view token) noexcept {
    const std::string_view digits = token.substr(0, token.find_first_not_of("0123456789abcdef"));
    return digits.size() == token_digits && digits.ends_with(digits.substr(0, notify_flag_digits));
}

}  // namespace kunci::detail
