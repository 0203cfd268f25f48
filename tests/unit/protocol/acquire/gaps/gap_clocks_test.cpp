#include <kunci/engine/protocol/acquire/gaps/own_gaps.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <optional>
#include <string>

namespace kunci::detail::protocol::gap_clocks_test {

using namespace std::chrono_literals;

constexpr TimePoint due{1h};
constexpr TimePoint now = due - 500ms;

TEST(GapClocks, give_a_clock_to_one_line_of_its_lock) {
    GapClocks clocks;
    clocks.keep("a", OwnGaps{due - 1s}, now);
    clocks.keep("a", OwnGaps{due}, now);
    EXPECT_EQ(clocks.take("a").due_at(), due);
    EXPECT_EQ(clocks.take("a").due_at(), std::nullopt);
}

TEST(GapClocks, keep_a_clock_through_the_releases_of_other_locks) {
    GapClocks clocks;
    clocks.keep("a", OwnGaps{due}, now);
    for (int i = 0; i < 1000; ++i) clocks.forget(std::to_string(i));
    EXPECT_EQ(clocks.take("a").due_at(), due);
}

TEST(GapClocks, keep_the_clock_of_a_holder_whose_receipt_has_overtaken_the_reply_to_the_release) {
    GapClocks clocks;
    clocks.keep("a", OwnGaps{due}, now);
    clocks.forget("a", now - 1ms);
    EXPECT_EQ(clocks.take("a").due_at(), due);
    clocks.keep("a", OwnGaps{due}, now);
    clocks.forget("a", now);
    EXPECT_FALSE(clocks.take("a").due_at());
}

TEST(GapClocks, never_give_a_lock_the_clock_of_another) {
    GapClocks clocks;
    for (int i = 0; i < 1000; ++i) clocks.keep(std::to_string(i), OwnGaps{due + i * 1ms}, now);
    for (int i = 0; i < 999; ++i) {
        const TimePoint own = due + i * 1ms;
        EXPECT_EQ(clocks.take(std::to_string(i)).due_at().value_or(own), own);
    }
    EXPECT_EQ(clocks.take("999").due_at(), due + 999ms);
}

}  // namespace kunci::detail::protocol::gap_clocks_test
