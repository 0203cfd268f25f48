#pragma once

#include <gtest/gtest.h>

#include <string>
#include <string_view>

namespace kunci::test {

[[nodiscard]] inline ::testing::AssertionResult mentions(const std::string& text, std::string_view part) {
    if (text.find(part) != std::string::npos) return ::testing::AssertionSuccess();
    return ::testing::AssertionFailure() << '"' << part << "\" is not in \"" << text << '"';
}

}  // namespace kunci::test
