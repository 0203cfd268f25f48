#pragma once

#include <kunci/detail/utf8.hpp>

#include <cstddef>
#include <string>
#include <string_view>

namespace kunci::detail {

/// A server's error goes into exceptions, events and logs. That of the protected mode of Redis has about 1 KB.
inline constexpr std::size_t longest_error = 8192;
inline constexpr std::string_view mark_of_cut_error = "... (cut at 8192 bytes)";

/// The cut may fall into a secret that the error quotes, so mask it only by `without_secret`.
[[nodiscard, gnu::cold]] inline std::string cut_error(std::string_view error) {
    // An error that was cut and has got a hint keeps its end. Another end could hide from `without_secret` where the
    // secret was cut.
    const std::size_t earlier_cut =
        error.substr(0, longest_error + mark_of_cut_error.size()).find(mark_of_cut_error);
    return std::string{cut_between_characters(error, longest_error).substr(0, earlier_cut)}.append(
        mark_of_cut_error);
}

}  // namespace kunci::detail
