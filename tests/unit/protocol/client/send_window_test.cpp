#include <kunci/engine/protocol/client/send_window.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>

namespace kunci::test {
namespace {

namespace protocol = kunci::detail::protocol;
using namespace std::chrono_literals;

constexpr TimePoint sent_into_window{1h};

/// Answers as many commands as the window holds, while it is kept full.
void answer_a_window(protocol::SendWindow& window, Duration took) {
    for (std::size_t left = window.size(); left > 0; --left)
        window.note_answer(sent_into_window, sent_into_window + took, window.size());
}

TEST(SendWindow, doubles_with_each_round_trip_however_distant_the_server_is) {
    protocol::SendWindow window{10ms};
    for (int round = 0; round < 8; ++round) answer_a_window(window, 400ms);
    EXPECT_EQ(window.size(), 256U);
}

TEST(SendWindow, falls_back_to_one_when_answers_queue_up_or_stay_away) {
    protocol::SendWindow window{10ms};
    for (int round = 0; round < 8; ++round) answer_a_window(window, 1ms);
    window.note_silence(sent_into_window);
    EXPECT_EQ(window.size(), 128U);
    answer_a_window(window, 13ms);
    EXPECT_EQ(window.size(), 1U);
}

TEST(SendWindow, does_not_grow_while_it_is_hardly_used) {
    protocol::SendWindow window{10ms};
    for (int i = 0; i < 100; ++i) window.note_answer(sent_into_window, sent_into_window + 1ms, 1);
    EXPECT_EQ(window.size(), 3U);
}

TEST(SendWindow, is_never_smaller_than_its_least_size) {
    protocol::SendWindow window{10ms, 64};
    window.note_silence(sent_into_window);
    EXPECT_EQ(window.size(), 64U);
}

TEST(SendWindow, is_silent_from_a_command_during_which_no_reply_came_until_the_next_reply) {
    protocol::SendWindow window{10ms};
    window.note_answer(sent_into_window, sent_into_window + 6ms, 1);
    window.note_silence(sent_into_window + 5ms);
    EXPECT_FALSE(window.is_silent());
    window.note_silence(sent_into_window + 7ms);
    EXPECT_TRUE(window.is_silent());
    window.note_answer(sent_into_window, sent_into_window + 1s, 1);
    EXPECT_FALSE(window.is_silent());
}

}  // namespace
}  // namespace kunci::test
