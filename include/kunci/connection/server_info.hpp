#pragma once

#include <algorithm>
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

}  // namespace kunci
