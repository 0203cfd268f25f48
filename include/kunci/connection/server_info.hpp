#pragma once

#include <algorithm>
#include <cstddef>
#include <functional>
#include <optional>
#include <string_view>

namespace kunci {

/// Returns the value of the line `name:value` in a reply to INFO, or `std::nullopt` if there is no such line.
/// The result is a view into `info`.
[[nodiscard]] inline std::optional<std::string_view> info_field(std::string_view info,
                                                                std::string_view name) {
    constexpr std::string_view line_end = "\r\n";
    while (!info.empty()) {
        const std::string_view line = info.substr(0, info.find(line_end));
        if (line.starts_with(name) && line.substr(name.size()).starts_with(':')) {
            return line.substr(name.size() + 1);
        }
        info.remove_prefix(std::min(info.size(), line.size() + line_end.size()));
    }
    return std::nullopt;
}

namespace detail {
/// Identifies the process that has sent this reply to INFO. Returns 0 if it has no `run_id`.
[[nodiscard]] inline std::size_t hash_of_run_id(std::string_view info) {
    const std::string_view run_id = info_field(info, "run_id").value_or("");
    return run_id.empty() ? 0 : std::hash<std::string_view>{}(run_id) | 1U;
}
}  // namespace detail

}  // namespace kunci
