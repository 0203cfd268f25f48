#pragma once

// Only their order ties replies to commands. After one reply too many, each command would get the reply of the one
// before it, and a refused SET would get the OK of another. Stray bytes on the socket cause that, and so does a faulty
// proxy.

#include <kunci/connection/reply.hpp>
#include <kunci/connection/reply_kinds.hpp>

#include <strings.h>

#include <algorithm>
#include <array>
#include <string_view>

namespace kunci::detail::redis {

/// Whether `name`, in any case, is that of a command for which kunci states the kinds of reply.
[[nodiscard]] inline bool is_checked_command(std::string_view name) noexcept {
    constexpr std::array<std::string_view, 9> names{"SET", "EVAL", "EVALSHA", "DELEX", "DELIFEQ",
                                                    "CAD", "CAS",  "PTTL",    "WAIT"};
    return std::ranges::any_of(names, [name](std::string_view each) {
        return each.size() == name.size() && ::strncasecmp(each.data(), name.data(), name.size()) == 0;
    });
}

/// Redis takes a stray line of text for a command, and quotes its first word in the error.
[[nodiscard, gnu::cold]] inline bool answers_stray_line(std::string_view error) noexcept {
    constexpr std::string_view start = "ERR unknown command ";
    if (!error.starts_with(start)) return false;
    error.remove_prefix(start.size());
    if (!error.starts_with('\'') && !error.starts_with('`')) return false;
    return !is_checked_command(error.substr(1, error.find(error.front(), 1) - 1));
}

/// Whether `reply` can be that of a command which expects these kinds.
[[nodiscard]] inline bool can_be_reply(const Reply& reply, ReplyKinds expected) noexcept {
    if (reply.is(Reply::Kind::error)) [[unlikely]]
        return expected.is_any() || !answers_stray_line(reply.text());
    return expected.contains(reply.kind());
}

}  // namespace kunci::detail::redis
