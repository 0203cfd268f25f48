#pragma once

#include <string_view>

namespace kunci::test {

/// For `EXPECT_PRED2(contains, text, part)`, which prints both texts if it fails.
[[nodiscard]] inline bool contains(std::string_view text, std::string_view part) {
    return text.contains(part);
}

}  // namespace kunci::test
