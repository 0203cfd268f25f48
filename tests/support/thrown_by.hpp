#pragma once

#include <functional>
#include <stdexcept>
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

}  // namespace kunci::test
