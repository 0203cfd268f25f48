#pragma once

// Turns the library's errors into text for a user of the command.

#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>

#include <cstddef>
#include <string>
#include <system_error>

namespace kunci::command {

/// Replaces the library's advice on the sentinels' password with what a user of the command can do. The
/// code is `unreachable` if only a few sentinels want the password, and the others are down.
[[nodiscard]] inline std::string in_own_terms(const std::error_code& code, std::string message) {
    if (code != Errc::password_required && code != Errc::unreachable) return message;
    const std::string advice = sentinel::missing_password().why;
    for (std::size_t at = 0; (at = message.find(advice, at)) != std::string::npos;)
        message.replace(at, advice.size(), "it wants a password: set KUNCI_SENTINEL_PASSWORD");
    return message;
}

/// Returns the whole message of `error`.
[[nodiscard]] inline std::string message_of(const Error& error) {
    return in_own_terms(error.code(), error.what());
}

/// Returns the message from the server or the system, without the description of the error code. That
/// description says whether a command may have been executed, which is irrelevant to a query.
[[nodiscard]] inline std::string text_of(const Error& error) {
    std::string text = message_of(error);
    const std::string code = ": " + error.code().message();
    if (text.ends_with(code)) text.resize(text.size() - code.size());
    return text;
}

/// Appends `error` to a line of errors, unless it is there already.
inline void add_error(std::string& line, const Error& error) {
    const std::string text = text_of(error);
    if (line.find(text) == std::string::npos) line += (line.empty() ? "" : "; ") + text;
}

}  // namespace kunci::command
