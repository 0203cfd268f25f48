#include "support/stall_meter.hpp"

#include "support/child_process.hpp"
#include "support/process_facts.hpp"
#include "support/slack.hpp"
#include "support/stand_still.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <stop_token>
#include <thread>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST(StallMeter, measures_for_how_long_this_process_stood_still) {
    const TimePoint before = SteadyClock::now();
    stand_still(150ms);
    const Duration longest = stall_meter.longest_since(before);
    EXPECT_GE(longest, 75ms);
    EXPECT_LE(longest, SteadyClock::now() - before);
    const auto is_long = [](const StallMeter::Stall& stall) { return stall.to - stall.from >= 75ms; };
    EXPECT_TRUE(poll_until([&] { return std::ranges::any_of(stall_meter.stalls(), is_long); }, 1min));
}

TEST(StallMeter, leaves_out_an_earlier_stall) {
    stand_still(150ms);
    const TimePoint after = SteadyClock::now();
    const Duration longest = stall_meter.longest_since(after);
    EXPECT_LE(longest, SteadyClock::now() - after);
}

TEST(StallMeter, answers_in_a_child_that_was_forked_while_another_thread_used_it) {
    const std::jthread user{[](const std::stop_token& stop) {
        while (!stop.stop_requested()) static_cast<void>(stall_meter.longest_since({}));
    }};
    for (int round = 0; round < 20; ++round)
        ASSERT_TRUE(holds_in_child([] { return stall_meter.longest_since({}) < 24h; })) << round;
}

TEST(Bound, does_not_grow_by_a_stall) {
    stand_still(150ms);
    EXPECT_TRUE(599ms + extra_slack < 100ms + slack);
    EXPECT_FALSE(600ms + extra_slack < 100ms + slack);
}

TEST(Patience, of_a_bound_does_not_count_a_stall_during_the_wait) {
    const TimePoint begun = SteadyClock::now();
    stand_still(150ms);
    EXPECT_TRUE(Patience{100ms}.is_over(begun));
    ASSERT_TRUE(poll_until([&] { return Patience{Bound{200ms}}.is_over(begun); }, 1min));
    EXPECT_GE(SteadyClock::now() - begun, 200ms + 75ms);
}

}  // namespace
}  // namespace kunci::test
