#pragma once

#include <kunci/detail/saved_text.hpp>

#include <stdexcept>
#include <string>
#include <string_view>

// What the parsers of one URL and of a list have in common.

namespace kunci::detail {

[[noreturn]] inline void refuse_url(const std::string& why) {
    throw std::invalid_argument("kunci: the Redis URL " + why);
}

/// Returns `saved` without its comments. Throws `std::invalid_argument` if it cannot be read as text with URLs.
[[nodiscard]] inline std::string url_text_in(std::string_view saved) {
    if (saved.find('\0') != std::string_view::npos)
        refuse_url("contains a NUL byte; save it as UTF-8, not UTF-16");
    std::string text = uncommented(saved);
    if (start_of_comment(text) != std::string::npos)
        refuse_url("has an '@' behind ' #'; give a comment its own line, or write %20%23 in a password");
    return text;
}

}  // namespace kunci::detail
