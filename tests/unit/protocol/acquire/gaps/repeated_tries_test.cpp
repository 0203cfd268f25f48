#include <kunci/engine/protocol/acquire/gaps/repeated_tries.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <string>

namespace kunci::detail::protocol::repeated_tries_test {

using namespace std::chrono_literals;

constexpr TimePoint origin{1h};

TEST(RepeatedTries, show_one_intent_between_200_ms_and_5_s_after_the_first_refusal) {
    RepeatedTries tries;
    tries.note_refusal("a", origin);
    tries.note_refusal("a", origin + 100ms);
    EXPECT_FALSE(tries.is_intent_due("a", origin + 199ms));
    EXPECT_FALSE(tries.is_intent_due("a", origin + 5s));
    EXPECT_FALSE(tries.is_intent_due("b", origin + 200ms));
    EXPECT_TRUE(tries.take_intent("a", origin + 200ms));
    EXPECT_FALSE(tries.take_intent("a", origin + 200ms));
}

TEST(RepeatedTries, keep_a_note_through_the_refusals_of_other_locks_until_its_intent_was_due) {
    RepeatedTries tries;
    tries.note_refusal("a", origin);
    for (int i = 0; i < 2000; ++i) tries.note_refusal(std::to_string(i), origin + 399ms);
    EXPECT_TRUE(tries.is_intent_due("a", origin + 399ms));
    for (int i = 0; i < 2000; ++i) tries.note_refusal(std::to_string(i), origin + 400ms);
    EXPECT_FALSE(tries.is_intent_due("a", origin + 400ms));
}

}  // namespace kunci::detail::protocol::repeated_tries_test
