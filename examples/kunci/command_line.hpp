#pragma once

// The parts of command-line parsing that CLI11 does not cover.

#include <kunci/time.hpp>

#include "messages.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::command {

/// Parses a duration such as "30s", "1.5h", "500ms", "0" or "unlimited". Returns nullopt for invalid text.
[[nodiscard]] inline std::optional<TimeSpan> time_from(std::string_view text) {
    using Milliseconds = std::chrono::duration<double, std::milli>;
    constexpr std::array<std::pair<std::string_view, double>, 5> units{
        {{"ms", 1}, {"s", 1000}, {"m", 60'000}, {"h", 3'600'000}, {"d", 86'400'000}}};
    if (text == "unlimited") return (TimeSpan::max)();
    if (text == "0") return TimeSpan{};
    double number = 0;
    const char* end = text.data() + text.size();
    const auto [unit_begin, error] = std::from_chars(text.data(), end, number);
    const std::string_view unit{unit_begin, static_cast<std::size_t>(end - unit_begin)};
    const auto* found =
        std::find_if(units.begin(), units.end(), [&](const auto& each) { return each.first == unit; });
    if (error != std::errc{} || !(number >= 0) || std::isinf(number) || found == units.end())
        return std::nullopt;
    return TimeSpan{Milliseconds{number * found->second}};
}

/// Returns how many leading arguments may be meant for kunci itself. For `kunci run`, they end at the first
/// "--".
[[nodiscard]] inline std::size_t count_own_arguments(std::span<char*> arguments) {
    const auto is = [](std::string_view text) {
        return [text](const char* argument) { return argument == text; };
    };
    if (arguments.size() < 2 || !is("run")(arguments[1])) return arguments.size();
    return static_cast<std::size_t>(std::find_if(arguments.begin(), arguments.end(), is("--")) -
                                    arguments.begin());
}

/// Returns the command of `kunci run`, exactly as it was given. The "--" before it is optional. `left_over`
/// is the part of the first `own` arguments that the parser did not consume. Throws `std::invalid_argument`
/// for an unknown option, or if the key or the command is missing.
[[nodiscard]] inline std::vector<std::string> command_behind(std::span<char*> arguments, std::size_t own,
                                                             const std::vector<std::string>& left_over,
                                                             const std::string& key) {
    const auto option = std::find_if(left_over.begin(), left_over.end(),
                                     [](const auto& each) { return each.starts_with('-'); });
    const auto begin = own - left_over.size();
    const bool is_end = std::equal(left_over.begin(), left_over.end(),
                                   arguments.begin() + static_cast<std::ptrdiff_t>(begin));
    if (option != left_over.end() && (!is_end || option == left_over.begin())) {
        throw std::invalid_argument("run does not know the option " + *option + "; see kunci run --help");
    }
    const auto command = arguments.subspan((std::min)(left_over.empty() ? own + 1 : begin, arguments.size()));
    if (key.empty()) throw std::invalid_argument("run needs the KEY of a lock; see kunci run --help");
    if (command.empty()) {
        throw std::invalid_argument("run needs a command behind the key: kunci run " + key + " -- COMMAND");
    }
    return {command.begin(), command.end()};
}

/// Returns the servers to use without --redis: the space-separated URLs in KUNCI_REDIS_URL, or else
/// localhost.
[[nodiscard]] inline std::vector<std::string> urls_of_environment() {
    const char* given = std::getenv("KUNCI_REDIS_URL");  // NOLINT(concurrency-mt-unsafe): before any thread
    std::istringstream words{given != nullptr ? given : ""};
    std::vector<std::string> urls;
    for (std::string url; words >> url;) urls.push_back(url);
    if (urls.empty()) urls.emplace_back("redis://127.0.0.1");
    return urls;
}

/// Overwrites URL passwords and the lock token in the command line, which every user of the machine can read.
/// Forked children inherit the overwritten command line.
inline void hide_secrets(std::span<char*> arguments, std::string_view token) {
    for (char* argument : arguments) {
        const std::span<char> text{argument, std::strlen(argument)};
        hide_password(text);
        if (!token.empty() && std::string_view{argument}.ends_with(token))
            std::ranges::fill(text.last(token.size()), 'x');
    }
}

}  // namespace kunci::command
