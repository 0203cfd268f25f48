#pragma once

// Turns the library's errors into text for a user of the command.

#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>

#include "messages.hpp"

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::command {

/// Replaces the library's advice on the sentinels' password with what a user of the command can do. The
/// code is `unreachable` if only a few sentinels want the password, and the others are down.
[[nodiscard]] inline std::string in_own_terms(const std::error_code& code, std::string message) {
    message = detail::without_full_stop(std::move(message));
    if (code != Errc::password_required && code != Errc::unreachable) return message;
    const std::string advice = sentinel::missing_password().why;
    for (std::size_t at = 0; (at = message.find(advice, at)) != std::string::npos;)
        message.replace(at, advice.size(), "it wants a password: set KUNCI_SENTINEL_PASSWORD");
    return message;
}

/// Writes an option that the library's advice on a URL names as the command has it.
[[nodiscard]] inline std::string with_own_options(std::string message) {
    for (std::string name : {"operation_timeout", "tls_ca_file", "tls_cert_file", "tls_key_file"}) {
        if (!message.ends_with("the option " + name)) continue;
        message.resize(message.size() - name.size());
        std::ranges::replace(name, '_', '-');
        return message + "--" + name;
    }
    return message;
}

/// Returns the message of `error`, without whether "the command" was executed. That would seem to be the job.
[[nodiscard]] inline std::string text_of(const Error& error) {
    std::string_view text = without_name(error.what());
    const std::string_view effect = detail::effect_of(error.errc());
    if (text.ends_with(effect)) text.remove_suffix(effect.size());
    return in_own_terms(error.code(), std::string{text});
}

/// Whether the message of `error` has `words`, such as a hint of the library.
[[nodiscard]] inline bool says(const Error& error, std::string_view words) {
    return text_of(error).find(words) != std::string::npos;
}

/// Appends `error` to a line of errors, unless it is there already.
inline void add_error(std::string& line, const Error& error) {
    const std::string text = text_of(error);
    if (line.find(text) == std::string::npos) line += (line.empty() ? "" : "; ") + text;
}

}  // namespace kunci::command
