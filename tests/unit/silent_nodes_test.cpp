#include <kunci/engine/driver/silent_nodes.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>

namespace {

using namespace std::chrono_literals;
using kunci::TimePoint;
using kunci::driver::SilentNodes;

constexpr TimePoint start{1h};

TEST(SilentNodes, rest_between_questions_while_the_others_do_not) {
    SilentNodes nodes{10ms};
    nodes.note_question(0, start);
    nodes.note_question(1, start);
    EXPECT_TRUE(nodes.resting(start).empty()) << "nobody has been silent yet";
    nodes.note_silence(1, start);
    EXPECT_TRUE(nodes.resting(start + 9ms).has(1));
    EXPECT_FALSE(nodes.resting(start + 9ms).has(0));
    EXPECT_EQ(nodes.next_question_at(start + 9ms), start + 10ms);
    EXPECT_TRUE(nodes.resting(start + 10ms).empty());
    nodes.note_question(1, start + 12ms);
    EXPECT_TRUE(nodes.resting(start + 21ms).has(1));
}

TEST(SilentNodes, are_those_who_have_not_answered_many_questions_after_a_rest) {
    SilentNodes nodes{10ms};
    const auto ask = [&](std::size_t questions) {
        for (std::size_t i = 0; i < questions; ++i) nodes.note_question(0, start);
    };
    ask(SilentNodes::most_without_answer - 1);
    nodes.note_answer(0, start);
    ask(SilentNodes::most_without_answer - 1);
    EXPECT_TRUE(nodes.resting(start).empty());
    ask(1);
    EXPECT_TRUE(nodes.resting(start).has(0));
    ask(1);
    EXPECT_TRUE(nodes.all().empty()) << "it may have much to do";
    nodes.note_question(0, start + 10ms);
    EXPECT_TRUE(nodes.all().has(0));
    nodes.note_answer(0, start + 11ms);
    EXPECT_TRUE(nodes.all().empty());
    EXPECT_TRUE(nodes.resting(start + 11ms).empty());
}

TEST(SilentNodes, are_as_good_as_others_by_their_first_answer) {
    SilentNodes nodes{10ms};
    for (const auto at : {0ms, 10ms}) {
        nodes.note_question(0, start + at);
        nodes.note_silence(0, start + at);
    }
    EXPECT_TRUE(nodes.all().has(0));
    nodes.note_answer(0, start + 11ms);
    EXPECT_TRUE(nodes.all().empty());
    EXPECT_TRUE(nodes.resting(start + 12ms).empty());
}

TEST(SilentNodes, are_not_silent_for_a_question_that_was_lost_before_they_answered) {
    SilentNodes nodes{10ms};
    nodes.note_question(0, start);
    nodes.note_question(0, start + 5ms);
    nodes.note_answer(0, start + 6ms);
    nodes.note_silence(0, start);
    EXPECT_TRUE(nodes.all().empty());
    nodes.note_silence(0, start + 7ms);
    EXPECT_TRUE(nodes.all().has(0));
}

}  // namespace
