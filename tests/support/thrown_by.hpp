#pragma once

#include <functional>
#include <stdexcept>
#include <string>
#include <system_error>

namespace kunci::test {

/// Fails the test unless `action` throws an `Expected`.
template <typename Expected = std::system_error>
[[nodiscard]] Expected thrown_by(const std::function<void()>& action) {
    try {
        action();
    } catch (const Expected& error) {
        return error;
    }
    throw std::logic_error("nothing was thrown");
}

/// The message of the `std::invalid_argument` that `action` throws; empty if it throws none.
[[nodiscard]] inline std::string words_of_refusal(const std::function<void()>& action) {
    try {
        action();
    } catch (const std::invalid_argument& error) {
        return error.what();
    }
    return {};
}

}  // namespace kunci::test
