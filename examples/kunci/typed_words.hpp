#pragma once

// CLI11 gives some texts a meaning of its own, and each version others: "", "++", "[a,b]", "{}", a subcommand's name, or
// "010" for a number. So it gets each key and value only in hexadecimal digits, and the options here read what was typed.

#include <kunci/detail/saved_text.hpp>
#include <kunci/parse_time.hpp>
#include <kunci/time.hpp>

#include "messages.hpp"

#include <CLI/CLI.hpp>

#include <cassert>
#include <charconv>
#include <cstddef>
#include <functional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <vector>

namespace kunci::command {

using Words = std::vector<std::string>;

inline constexpr std::string_view hexadecimal_digits = "0123456789abcdef";

/// Returns a word in which CLI11 finds no meaning.
[[nodiscard]] inline std::string encoded(std::string_view typed) {
    std::string word = "x";
    for (const char each : typed) {
        const auto byte = static_cast<unsigned char>(each);
        word += {hexadecimal_digits[byte / 16U], hexadecimal_digits[byte % 16U]};
    }
    return word;
}

/// REQUIRES: `word` is a result of `encoded`.
[[nodiscard]] inline std::string decoded(std::string_view word) {
    assert(word.starts_with('x') && word.size() % 2 == 1);
    std::string typed;
    for (std::size_t at = 1; at < word.size(); at += 2)
        typed +=
            static_cast<char>(16 * hexadecimal_digits.find(word[at]) + hexadecimal_digits.find(word[at + 1]));
    return typed;
}

/// What a user sees of an option, or of an argument if its `name` has no dash.
struct Described {
    std::string name;
    std::string type;  ///< Such as "FILE".
    std::string help;
};

inline CLI::Option* add_text(CLI::App& app, const Described& option,
                             const std::function<void(const std::string&)>& set) {
    const auto decode = [set](const std::string& word) { set(decoded(word)); };
    return app.add_option_function<std::string>(option.name, decode, option.help)->type_name(option.type);
}

/// `text`: a string, or an optional string.
template <typename Text>
requires std::is_assignable_v<Text&, std::string> CLI::Option* add_text(CLI::App& app,
                                                                        const Described& option, Text& text) {
    return add_text(app, option, [&text](const std::string& typed) { text = typed; });
}

/// Adds an option that may be repeated, or any number of arguments.
inline void add_texts(CLI::App& app, const Described& option,
                      const std::function<void(const std::string&)>& add) {
    const auto decode = [add](const Words& words) {
        for (const std::string& each : words) add(decoded(each));
    };
    CLI::Option* added =
        app.add_option_function<Words>(option.name, decode, option.help)->type_name(option.type);
    if (added->nonpositional()) added->allow_extra_args(false);
}

/// Throws `std::invalid_argument` with the name of the option unless `text` is a time.
[[nodiscard]] inline TimeSpan time_in(const std::string& text, const std::string& option) try {
    return parse_time(text);
} catch (const std::invalid_argument& error) {
    throw std::invalid_argument{option + ": " + without_passwords(std::string{without_name(error.what())})};
}

/// `time`: a `TimeSpan`, or an optional one.
void add_time(CLI::App& app, const std::string& name, const std::string& help, auto& time) {
    add_text(app, {name, "TIME", help},
             [&time, name](const std::string& text) { time = time_in(text, name); });
}

/// The numbers that an option takes. A leading zero does not make a number octal.
template <typename Number>
struct Range {
    Number least;
    Number most;
    bool takes_hexadecimal = true;  ///< As in 0x4b.
};

/// `number`: an integer, or an optional one.
template <typename Number>
void add_number(CLI::App& app, const std::string& name, const std::string& help, Range<Number> range,
                auto& number) {
    add_text(app, {name, "N", help}, [&number, name, range](const std::string& text) {
        std::string_view digits = detail::trimmed(text);
        if (digits.starts_with('+')) digits.remove_prefix(1);
        const bool is_hexadecimal = range.takes_hexadecimal && digits.starts_with("0x");
        if (is_hexadecimal) digits.remove_prefix(2);
        Number value = 0;
        const auto [end, error] =
            std::from_chars(digits.data(), digits.data() + digits.size(), value, is_hexadecimal ? 16 : 10);
        if (error != std::errc{} || end != digits.data() + digits.size() || value < range.least ||
            value > range.most) {
            throw std::invalid_argument{name + ": it must be a number from " + std::to_string(range.least) +
                                        " to " + std::to_string(range.most) + ", not " + in_quotes(text)};
        }
        number = value;
    });
}

}  // namespace kunci::command
