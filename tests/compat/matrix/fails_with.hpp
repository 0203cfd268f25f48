#pragma once

#include <kunci/error.hpp>

#include <gtest/gtest.h>

#include <string_view>

namespace kunci::test {

/// Whether the action throws an `Error` with this code, and with `words` in its text. If not, it shows that text.
::testing::AssertionResult fails_with(Errc expected, const auto& action, std::string_view words = {}) {
    try {
        static_cast<void>(action());
    } catch (const Error& error) {
        const bool has_words = std::string_view{error.what()}.find(words) != std::string_view::npos;
        if (error.code() == expected && has_words) return ::testing::AssertionSuccess();
        return ::testing::AssertionFailure() << "code " << error.code().value() << ": " << error.what();
    }
    return ::testing::AssertionFailure() << "it did not fail";
}

}  // namespace kunci::test
