#include <kunci/engine/protocol/quorum/silent_nodes.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>

namespace {

using namespace std::chrono_literals;
using kunci::TimePoint;
using kunci::detail::protocol::SilentNodes;

constexpr TimePoint first_asked{1h};

TEST(SilentNodes, pause_between_requests_while_the_others_do_not) {
    SilentNodes nodes{10ms};
    nodes.note_request(0, first_asked);
    nodes.note_request(1, first_asked);
    EXPECT_TRUE(nodes.paused(first_asked).empty()) << "nobody has been silent yet";
    nodes.note_silence(1, first_asked);
    EXPECT_TRUE(nodes.paused(first_asked + 9ms).has(1));
    EXPECT_FALSE(nodes.paused(first_asked + 9ms).has(0));
    EXPECT_EQ(nodes.next_request_at(first_asked + 9ms), first_asked + 10ms);
    EXPECT_TRUE(nodes.paused(first_asked + 10ms).empty());
    nodes.note_request(1, first_asked + 12ms);
    EXPECT_TRUE(nodes.paused(first_asked + 21ms).has(1));
}

TEST(SilentNodes, include_a_node_with_many_unanswered_requests_after_a_pause) {
    SilentNodes nodes{10ms};
    const auto ask = [&](std::size_t requests) {
        for (std::size_t i = 0; i < requests; ++i) nodes.note_request(0, first_asked);
    };
    ask(SilentNodes::most_without_answer - 1);
    nodes.note_answer(0, first_asked);
    ask(SilentNodes::most_without_answer - 1);
    EXPECT_TRUE(nodes.paused(first_asked).empty());
    ask(1);
    EXPECT_TRUE(nodes.paused(first_asked).has(0));
    ask(1);
    EXPECT_TRUE(nodes.all().empty()) << "it may have much to do";
    nodes.note_request(0, first_asked + 10ms);
    EXPECT_TRUE(nodes.all().has(0));
    nodes.note_answer(0, first_asked + 11ms);
    EXPECT_TRUE(nodes.all().empty());
    EXPECT_TRUE(nodes.paused(first_asked + 11ms).empty());
}

TEST(SilentNodes, get_more_requests_after_many_replies_that_come_together) {
    SilentNodes nodes{10ms};
    const auto ask_until_paused = [&] {
        std::size_t requests = 0;
        for (; nodes.paused(first_asked).empty(); ++requests) nodes.note_request(0, first_asked);
        return requests;
    };
    for (std::size_t left = ask_until_paused(); left != 0; --left) {
        nodes.return_room(0);
        nodes.note_answer(0, first_asked);
    }
    EXPECT_EQ(ask_until_paused(), 2 * SilentNodes::most_without_answer - 1);
}

TEST(SilentNodes, are_as_good_as_others_by_their_first_answer) {
    SilentNodes nodes{10ms};
    for (const auto at : {0ms, 10ms}) {
        nodes.note_request(0, first_asked + at);
        nodes.note_silence(0, first_asked + at);
    }
    EXPECT_TRUE(nodes.all().has(0));
    nodes.note_answer(0, first_asked + 11ms);
    EXPECT_TRUE(nodes.all().empty());
    EXPECT_TRUE(nodes.paused(first_asked + 12ms).empty());
}

TEST(SilentNodes, are_not_silent_for_a_request_that_was_lost_before_they_answered) {
    SilentNodes nodes{10ms};
    nodes.note_request(0, first_asked);
    nodes.note_request(0, first_asked + 5ms);
    nodes.note_answer(0, first_asked + 6ms);
    nodes.note_silence(0, first_asked);
    EXPECT_TRUE(nodes.all().empty());
    nodes.note_silence(0, first_asked + 7ms);
    EXPECT_TRUE(nodes.all().has(0));
}

}  // namespace
