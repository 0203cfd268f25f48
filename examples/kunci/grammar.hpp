#pragma once

// The subcommands, and the shape of the options. The parser, the help and the completion all go by these.

#include <algorithm>
#include <array>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

using Words = std::vector<std::string>;

struct Subcommand {
    std::string_view name;
    std::string_view help;
    std::string_view usage;
    std::string_view keys = {};  ///< "KEY" for one, "KEY ..." for any number.
    std::string_view help_of_keys = {};
};

inline constexpr std::array<Subcommand, 5> subcommands{{
    {"run", "Run a command while holding a lock",
     "kunci run KEY [OPTIONS] -- COMMAND [ARGUMENT...]\n       kunci run KEY [OPTIONS] -c LINE", "KEY",
     "Name of the lock"},
    {"status", "Show who holds and awaits locks, and when jobs are due", "kunci status [OPTIONS] [KEY...]",
     "KEY ...", "Locks to show in detail [default: list all held locks]"},
    {"release", "Release a lock, given its holder's token", "kunci release [OPTIONS] KEY --token TOKEN",
     "KEY", "Name of the lock"},
    {"break", "Release locks by force, whoever holds them",
     "kunci break [OPTIONS] KEY...\n       kunci break [OPTIONS] --prefix TEXT | --label TEXT | --all",
     "KEY ...", "Names of the locks"},
    {"doctor", "Check that the servers are set up well for locks", "kunci doctor [OPTIONS]"},
}};

/// Returns null if there is none of that name.
[[nodiscard]] inline const Subcommand* find_subcommand(std::string_view name) {
    const auto found = std::ranges::find(subcommands, name, &Subcommand::name);
    return found != subcommands.end() ? &*found : nullptr;
}

[[nodiscard]] inline Words subcommand_names() {
    Words names;
    for (const Subcommand& each : subcommands) names.emplace_back(each.name);
    return names;
}

/// What an option takes.
struct Value {
    std::string_view
        name;  ///< Such as "TIME". Empty for a flag. It ends with "..." if the option may be repeated.
    /// Stores what was typed. Throws `std::invalid_argument` if that is invalid.
    std::function<void(const std::string&)> set;
};

/// The groups of options that each subcommand has.
inline constexpr std::string_view general_group = "general";
inline constexpr std::string_view server_group = "servers";

/// Options of the same name must take the same kind of value, because they may stand before the subcommand.
struct Option {
    std::string_view group;  ///< One of the two above, or the name of a subcommand.
    std::string_view name;
    Value value;
    std::string help;
    std::string_view short_name = {};

    [[nodiscard]] bool is_flag() const { return value.name.empty(); }

    /// While the subcommand is null, any option may turn out to belong to it.
    [[nodiscard]] bool belongs_to(const Subcommand* subcommand) const {
        return subcommand == nullptr || group == subcommand->name || group == general_group ||
               group == server_group;
    }
};
using OptionTable = std::vector<Option>;

[[nodiscard]] inline Words option_names(const Subcommand* subcommand, const OptionTable& options) {
    Words names;
    for (const Option& each : options) {
        if (each.belongs_to(subcommand)) names.emplace_back(each.name);
    }
    return names;
}

}  // namespace kunci::command
