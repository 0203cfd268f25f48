#include <kunci/engine/protocol/acquire/gaps/own_gaps.hpp>

#include <gtest/gtest.h>

#include <chrono>

namespace kunci::detail::protocol::own_gaps_test {

using namespace std::chrono_literals;

constexpr TimePoint start{1h};
constexpr bool step_in_flight = true;

TEST(OwnGaps, count_their_period_from_a_release_that_has_gone_to_the_queue_too) {
    OwnGaps gaps;
    gaps.note_hand_over(start);
    gaps.note_hand_over(start + 500ms);
    gaps.note_release(!step_in_flight, start + 970ms);
    EXPECT_EQ(gaps.ends_at(), start + 970ms + 57ms);
}

TEST(OwnGaps, stay_due_if_a_step_crosses_the_release) {
    OwnGaps gaps;
    gaps.note_release(step_in_flight, start);
    EXPECT_FALSE(gaps.was_missed()) << "none was due";
    gaps.note_release(step_in_flight, start + 1s);
    EXPECT_TRUE(gaps.was_missed());
    EXPECT_LT(gaps.ends_at(), start);
    gaps.note_release(!step_in_flight, start + 1050ms);
    EXPECT_FALSE(gaps.was_missed());
    EXPECT_EQ(gaps.ends_at(), start + 1050ms + 57ms);
}

TEST(OwnGaps, delay_no_further_poll_once_the_lock_has_gone_to_the_queue) {
    OwnGaps gaps;
    gaps.note_hand_over(start);
    gaps.note_release(step_in_flight, start + 1s);
    gaps.note_hand_over(start + 1050ms);
    EXPECT_FALSE(gaps.was_missed());
}

}  // namespace kunci::detail::protocol::own_gaps_test
