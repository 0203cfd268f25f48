#pragma once

#include <stdlib.h>

#include <concepts>

namespace kunci::test {

/// How many of its rounds a test does that repeats one thing: all, or a fifth with `KUNCI_BRIEF_TESTS`.
template <std::integral Count>
[[nodiscard]] Count share_of_rounds(Count all) {
    return ::getenv("KUNCI_TEST_BRIEF") != nullptr ? (all + 4) / 5 : all;
}

}  // namespace kunci::test
