#pragma once

// Guesses what an unknown subcommand or option means.

#include "grammar.hpp"

#include <algorithm>
#include <cstddef>
#include <numeric>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::command {

/// Returns how many letters must be added, removed, replaced or swapped to turn `from` into `to`.
[[nodiscard]] inline std::size_t edit_distance(std::string_view from, std::string_view to) {
    std::vector<std::size_t> row(to.size() + 1);
    std::iota(row.begin(), row.end(), 0);
    std::vector<std::size_t> last = row;
    for (std::size_t i = 1; i <= from.size(); ++i) {
        const std::vector<std::size_t> before_last = std::exchange(last, row);
        row[0] = i;
        for (std::size_t j = 1; j <= to.size(); ++j) {
            row[j] =
                std::min({last[j] + 1, row[j - 1] + 1, last[j - 1] + (from[i - 1] == to[j - 1] ? 0 : 1)});
            const bool is_swapped = i > 1 && j > 1 && from[i - 1] == to[j - 2] && from[i - 2] == to[j - 1];
            if (is_swapped) row[j] = std::min(row[j], before_last[j - 2] + 1);
        }
    }
    return row.back();
}

/// Returns the name that `word` is most likely a typo or a beginning of. Empty if none is close.
[[nodiscard]] inline std::string closest(std::string_view word, const Words& names) {
    std::string best;
    std::size_t least = word.size() <= 5 ? 2 : 3;
    if (word.size() < 3) return best;
    for (const std::string& name : names) {
        const std::size_t distance = name.starts_with(word) ? 1 : edit_distance(word, name);
        if (distance >= least) continue;
        least = distance;
        best = name;
    }
    return best;
}

/// Empty if there is no good guess.
[[nodiscard]] inline std::string subcommand_meant_by(const std::string& word) {
    if (word == "list" || word == "ls") return "status";
    const Words names_for_break{"unlock", "clear", "delete", "del", "rm", "remove", "reset", "purge"};
    return std::ranges::count(names_for_break, word) > 0 ? "break" : closest(word, subcommand_names());
}

/// Returns one of `names`, or an empty string.
[[nodiscard]] inline std::string option_meant_by(const std::string& word, const Words& names) {
    // flock(1) has these three names for it, and also takes "-w5".
    const bool is_wait_of_flock = word.starts_with("-w") || word == "--wait" || word == "--timeout";
    return is_wait_of_flock && std::ranges::count(names, "--wait-timeout") > 0 ? "--wait-timeout"
                                                                               : closest(word, names);
}

}  // namespace kunci::command
