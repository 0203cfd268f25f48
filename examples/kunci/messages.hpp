#pragma once

#include <kunci/detail/printable.hpp>
#include <kunci/url/url_parameters.hpp>
#include <kunci/url/url_text.hpp>

#include "error_output.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// True if `text` ends with one of `names`, compared as the readers of connection strings do. `is_flag` selects the names
/// that begin with '-', or the others.
[[nodiscard]] inline bool ends_with_name(std::string_view text, std::string_view names, bool is_flag) {
    constexpr std::size_t longest_name = 16;
    for (std::size_t size = 1; size <= std::min(text.size(), longest_name); ++size) {
        const std::string_view end = text.substr(text.size() - size);
        if (end.starts_with('-') == is_flag && detail::is_among(end, names)) return true;
    }
    return false;
}

/// Returns the position of the first value that a connection string gives as a password by name, or the size of `text`.
[[nodiscard]] inline std::size_t start_of_named_password(std::string_view text) {
    // A string with one of the further names is refused, but is in the list of processes until then.
    const std::string names = std::string{detail::names_of_password} + "pwd token ";
    const std::size_t cli = text.find("-cli");
    std::string_view before;  // without the blanks and quotes at its end
    for (std::size_t at = 0; at < text.size(); ++at) {
        const bool ends_flag = at > cli && std::isspace(static_cast<unsigned char>(text[at])) != 0;
        const bool ends_name = ends_flag || text[at] == '=' || text[at] == '[';
        if (ends_name && ends_with_name(before, names, ends_flag)) return at + 1;
        if (!detail::has_any_of(text.substr(at, 1), " \t\r\n'\"")) before = text.substr(0, at + 1);
    }
    return text.size();
}

/// Overwrites the passwords in one argument that contains a URL or another connection string.
inline void hide_password(std::span<char> argument) {
    const std::string_view text{argument.data(), argument.size()};
    // A password may have any separator in it, so all the rest is overwritten.
    const std::span<char> named = argument.subspan(start_of_named_password(text));
    const std::size_t at = text.rfind('@');
    const std::size_t slashes = text.find("://");
    // Symfony writes redis:password@?host[a].
    const std::size_t scheme_end =
        slashes == std::string_view::npos && text.contains("@?") ? text.find(':') : slashes;
    if (at != std::string_view::npos && scheme_end < at) {
        const std::size_t login = scheme_end + (scheme_end == slashes ? 3 : 1);
        const std::size_t colon = text.find(':', login);
        // Without a colon, several clients take the whole login for the password.
        const std::size_t start = colon < at && colon < text.find('@', login) ? colon + 1 : login;
        std::ranges::fill(argument.subspan(start, at - start), 'x');
    }
    std::ranges::fill(named, 'x');
}

/// Returns a message that quotes arguments, with their passwords overwritten.
[[nodiscard]] inline std::string without_passwords(std::string message) {
    hide_password(message);
    return message;
}

/// Returns an argument for a message.
[[nodiscard]] inline std::string in_quotes(const std::string& argument) {
    return '"' + without_passwords(argument) + '"';
}

/// Escapes a key, a label or a server's words, so that a terminal does not obey them.
[[nodiscard]] inline std::string printable(std::string_view bytes) {
    return detail::escaped(bytes);
}

/// Returns, for example, "1 replica" or "2 replicas".
[[nodiscard]] inline std::string counted(std::size_t count, const std::string& noun) {
    return std::to_string(count) + ' ' + noun + (count == 1 ? "" : "s");
}

/// Returns, for example, "1, 2, 3, ...".
[[nodiscard]] inline std::string first_few(const std::vector<std::string>& items) {
    constexpr std::size_t most = 3;
    std::string text;
    for (std::size_t i = 0; i < items.size() && i < most; ++i) text += (i == 0 ? "" : ", ") + items[i];
    return items.size() > most ? text + ", ..." : text;
}

inline constexpr std::string_view name_in_messages = "kunci: ";

/// Returns a message without the name with which those of the library begin.
[[nodiscard]] inline std::string_view without_name(std::string_view text) {
    return text.starts_with(name_in_messages) ? text.substr(name_in_messages.size()) : text;
}

/// Prints one line to stderr. The line has the name once.
inline void say(std::string_view text) {
    error_output().print(std::string{name_in_messages} + printable(without_name(text)) + '\n');
}

/// True if stderr is a terminal, so that a human is likely to read `say` now. Under cron, any output becomes
/// a mail.
[[nodiscard]] inline bool is_watched() {
    return ::isatty(STDERR_FILENO) == 1;
}

/// Redirects `streams` to /dev/null. With `only_closed`, redirects only the closed ones. A stream must not
/// stay closed, because the next file to be opened would get its descriptor.
inline void detach(std::initializer_list<int> streams, bool only_closed = false) {
    for (const int stream : streams) {
        if (only_closed && ::fcntl(stream, F_GETFD) >= 0) continue;
        const int null = ::open("/dev/null", O_RDWR);
        if (null < 0 || null == stream) continue;
        ::dup2(null, stream);
        ::close(null);
    }
}

}  // namespace kunci::command
