#pragma once

// Turns the library's errors into text for a user of the command.

#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/errc.hpp>
#include <kunci/error.hpp>

#include "flag_names.hpp"
#include "messages.hpp"

#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::command {

/// Replaces the library's advice with what a user of the command can do.
[[nodiscard]] inline std::string in_own_terms(const std::error_code& code, std::string message) {
    message = with_flag_names(detail::without_full_stop(std::move(message)));
    // The command removes line ends from a password, but an editor does not show the blanks before them.
    replace_phrase(message, "begins or ends with a space or a line end",
                   "begins or ends with a blank; in a password file, blanks on its line are part of it");
    // The code is `unreachable` if only a few sentinels want the password, and the others are down.
    if (code == Errc::password_required || code == Errc::unreachable)
        replace_phrase(message, detail::sentinel::missing_password().why,
                       "it wants a password: set KUNCI_SENTINEL_PASSWORD");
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
    return text_of(error).contains(words);
}

/// Appends `error` to a line of errors, unless it is there already.
inline void add_error(std::string& line, const Error& error) {
    const std::string text = text_of(error);
    if (!line.contains(text)) line += (line.empty() ? "" : "; ") + text;
}

}  // namespace kunci::command
