#pragma once

#include "repetition.hpp"
#include "stall_meter.hpp"

#include <chrono>
#include <string>

namespace kunci::test {

/// Marks an assertion that a stall of `least` or more can break, though kunci is correct:
///
///     EXPECT_TRUE(guard.held()) << repeat_if_stalled(200ms);
///
/// The assertion fails like any other. But the test runs again if all of its failures have this mark, and came after
/// such a stall. Never mark a safety assertion: state it so that it holds during a stall too.
[[nodiscard]] inline std::string repeat_if_stalled(std::chrono::milliseconds least) {
    const TimePoint start = SteadyClock::now() - (std::chrono::steady_clock::now() - test_begun.load());
    const auto stall = std::chrono::floor<std::chrono::milliseconds>(stall_meter.longest_since(start));
    if (stall < least) return {};
    return std::string{stall_mark} + std::to_string(stall.count()) + " ms] ";
}

}  // namespace kunci::test
