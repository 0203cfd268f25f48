#pragma once

#include <charconv>
#include <optional>
#include <string_view>
#include <system_error>

namespace kunci::detail {

/// Reads a decimal number. Returns nothing if `text` holds anything else, or if the number does not fit.
template <typename Number>
[[nodiscard]] std::optional<Number> whole_number(std::string_view text) {
    Number value = 0;
    const char* end = text.data() + text.size();
    const auto [stop, error] = std::from_chars(text.data(), end, value);
    return error == std::errc{} && stop == end ? std::optional{value} : std::nullopt;
}

}  // namespace kunci::detail
