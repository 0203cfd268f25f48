#include <kunci/engine/protocol/queue/recent_hand_overs.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <string>

namespace kunci::protocol::recent_hand_overs_test {

using namespace std::chrono_literals;

constexpr TimePoint origin{1h};

TEST(RecentHandOversTest, tells_of_each_hand_over_once) {
    RecentHandOvers recent;
    EXPECT_FALSE(recent.take("k", origin));
    for (int round = 0; round < 2; ++round) {
        recent.note("k", origin);
        EXPECT_TRUE(recent.take("k", origin));
        EXPECT_FALSE(recent.take("k", origin));
    }
}

TEST(RecentHandOversTest, forgets_after_a_tenth_of_a_second) {
    RecentHandOvers recent;
    recent.note("k", origin);
    EXPECT_FALSE(recent.take("k", origin + 100ms));
    EXPECT_TRUE(recent.take("k", origin + 100ms - 1ns));
}

TEST(RecentHandOversTest, does_not_mistake_a_key_for_another_in_the_same_slot) {
    RecentHandOvers recent;
    recent.note("k", origin);
    for (int i = 0; i < 200; ++i) EXPECT_FALSE(recent.take(std::to_string(i), origin));
    EXPECT_TRUE(recent.take("k", origin));
}

TEST(RecentHandOversTest, remembers_several_keys_and_always_the_last) {
    RecentHandOvers recent;
    for (int i = 0; i < 200; ++i) recent.note(std::to_string(i), origin);
    EXPECT_TRUE(recent.take("199", origin));
    int others = 0;
    for (int i = 0; i < 199; ++i) others += recent.take(std::to_string(i), origin) ? 1 : 0;
    EXPECT_GE(others, 8);
    EXPECT_LE(others, 15);
}

}  // namespace kunci::protocol::recent_hand_overs_test
