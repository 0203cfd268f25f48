#pragma once

#include "history.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace kunci::campaign {

struct Violation {
    std::string rule;
    std::string what;
    std::string token = {};  ///< Whose story explains it; empty if it is about no token.
};

/// Enough of a token to tell it from others.
[[nodiscard]] inline std::string short_form(std::string_view token) {
    return std::string{token.substr(0, 8)};
}

[[nodiscard]] inline std::string in_ms(std::int64_t nanoseconds) {
    return std::to_string(nanoseconds / 1'000'000) + " ms";
}

[[nodiscard]] inline std::string name_of(const Tenure& tenure) {
    return "lock " + std::to_string(tenure.lock) + ", process " + std::to_string(tenure.process) +
           ", thread " + std::to_string(tenure.thread) + ", token " + short_form(tenure.token);
}

}  // namespace kunci::campaign
