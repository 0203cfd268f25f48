#pragma once

// Turns the library's errors into text for a user of the command.

#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>

#include "messages.hpp"

#include <algorithm>
#include <cstddef>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::command {

/// Removes the full stops with which servers end their errors, since the line goes on behind them.
[[nodiscard]] inline std::string without_full_stops(std::string message) {
    for (const char* stop : {".; ", ".: ", ". ("}) {
        for (std::size_t at = 0; (at = message.find(stop, at)) != std::string::npos;) message.erase(at, 1);
    }
    if (message.ends_with('.')) message.pop_back();
    return message;
}

/// Replaces the library's advice on the sentinels' password with what a user of the command can do. The
/// code is `unreachable` if only a few sentinels want the password, and the others are down.
[[nodiscard]] inline std::string in_own_terms(const std::error_code& code, std::string message) {
    message = without_full_stops(std::move(message));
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

/// Returns the message from the server or the system, without the description of the error code. That
/// description repeats the message. It also says whether "the command" was executed, which would seem to be the job.
[[nodiscard]] inline std::string text_of(const Error& error) {
    std::string text{without_name(error.what())};
    const std::string code = ": " + error.code().message();
    const bool names_only_key = text.ends_with('"' + code);  // then the description is all that is known
    if (text.ends_with(code) && !names_only_key) text.resize(text.size() - code.size());
    return in_own_terms(error.code(), text);
}

/// Appends `error` to a line of errors, unless it is there already.
inline void add_error(std::string& line, const Error& error) {
    const std::string text = text_of(error);
    if (line.find(text) == std::string::npos) line += (line.empty() ? "" : "; ") + text;
}

}  // namespace kunci::command
