#pragma once

// Measures text, and wraps it to the width of the terminal.

#include <locale.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

#include <algorithm>
#include <cassert>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::command {

/// The columns that a line may take. Without a value there is no limit, and the output is what scripts rely on.
using LineWidth = std::optional<std::size_t>;

/// Text that is wrapped to fewer columns than this is hard to read.
inline constexpr std::size_t narrowest_text = 16;
/// The least indent of a line that continues another. So only a key or a title begins in the first column.
inline constexpr std::size_t least_indent = 2;
inline constexpr std::size_t narrowest_line = least_indent + narrowest_text;

/// Whether a person reads stdout. Anywhere else, the output is what scripts rely on.
[[nodiscard]] inline bool prints_to_terminal() {
    return ::isatty(STDOUT_FILENO) == 1;
}

/// Returns the width of the terminal on stdout. No limit for a pipe, a file, or a terminal that tells no size.
[[nodiscard]] inline LineWidth width_of_stdout() {
    winsize size{};
    if (::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || size.ws_col == 0) return std::nullopt;
    return std::max(std::size_t{size.ws_col}, narrowest_line);
}

/// Returns the first character of UTF-8 text. REQUIRES: `text` is not empty.
[[nodiscard]] inline std::string_view first_character(std::string_view text) {
    assert(!text.empty());
    std::size_t size = 1;
    while (size < text.size() && (static_cast<unsigned char>(text[size]) & 0xC0U) == 0x80) ++size;
    return text.substr(0, size);
}

/// Returns the columns that text takes on a terminal. Keys and labels are UTF-8 whatever the user's locale is.
[[nodiscard]] inline std::size_t width(std::string_view text) {
    static const locale_t utf8 = ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
    const locale_t before = ::uselocale(utf8);
    std::size_t columns = 0;
    while (!text.empty()) {
        const std::string_view character = first_character(text);
        text.remove_prefix(character.size());
        wchar_t code = 0;
        mbstate_t state{};
        const bool is_valid =
            ::mbrtowc(&code, character.data(), character.size(), &state) == character.size();
        const int known = character.size() == 1 ? 1 : is_valid ? ::wcwidth(code) : -1;
        columns += known < 0 ? 2 : static_cast<std::size_t>(known);  // most likely a new emoji
    }
    ::uselocale(before);
    return columns;
}

/// Returns `line` with a line end in place of its trailing blanks. Empty if it has only blanks.
[[nodiscard]] inline std::string ended(std::string line) {
    line.resize(line.find_last_not_of(' ') + 1);
    return line.empty() ? line : line + '\n';
}

/// Returns `lead` and `text` as whole lines. The text is wrapped at blanks, and its further lines are indented as far as
/// its first. The lead is never wrapped.
///
/// A word may be a URL or a host that somebody wants to copy. So one that does not fit behind the indent moves to the
/// left, and is split only if no line can hold it. REQUIRES: a `limit` is at least `narrowest_line`.
[[nodiscard]] inline std::string wrapped(const std::string& lead, std::string_view text, LineWidth limit) {
    assert(!limit || *limit >= narrowest_line);
    if (!limit || width(lead) + width(text) <= *limit) return lead + std::string{text} + '\n';
    std::string lines;
    std::string line = lead;
    const auto begin_line = [&](std::size_t indent) {
        lines += ended(std::exchange(line, std::string(indent, ' ')));
    };
    for (std::size_t at = 0; at < text.size();) {
        const std::string_view word = text.substr(at, text.find(' ', at) - at);
        at += word.size() + 1;
        if (width(line) + width(word) > *limit) {
            const bool fits_behind_lead = width(lead) + std::max(width(word), narrowest_text) <= *limit;
            begin_line(fits_behind_lead ? width(lead) : least_indent);
        }
        for (std::string_view rest = word; !rest.empty();) {
            const std::string_view character = first_character(rest);
            rest.remove_prefix(character.size());
            if (width(line) + width(character) > *limit) begin_line(least_indent);
            line += character;
        }
        line += ' ';
    }
    return lines + ended(line);
}

}  // namespace kunci::command
