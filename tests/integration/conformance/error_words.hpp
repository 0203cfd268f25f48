#pragma once

#include <kunci/connection/reply.hpp>
#include <kunci/connection/server_error.hpp>

#include <cstddef>
#include <string>
#include <string_view>

namespace kunci::test {

/// The first `count` words of an error. The rest of it differs between versions of Redis and Valkey.
/// Redis before 7.0 puts a preamble before an error inside a script, which is left out here.
[[nodiscard]] inline std::string first_words(const Reply& reply, int count = 1) {
    if (!reply.is(Reply::Kind::error)) return "(no error)";
    std::string_view text = reply.text();
    text.remove_prefix(text.find(server_error_word(text)));
    std::size_t end = text.find(' ');
    for (int word = 1; word < count && end != std::string_view::npos; ++word) end = text.find(' ', end + 1);
    return std::string{text.substr(0, end)};
}

}  // namespace kunci::test
