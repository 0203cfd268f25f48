#include <kunci/engine/protocol/client/send_window.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>

namespace kunci::test {
namespace {

namespace protocol = kunci::detail::protocol;
using namespace std::chrono_literals;

/// Answers as many commands as the window holds, while it is kept full.
void answer_a_window(protocol::SendWindow& window, Duration took) {
    for (std::size_t left = window.size(); left > 0; --left) window.note_answer(took, window.size());
}

TEST(SendWindow, doubles_with_each_round_trip_however_distant_the_server_is) {
    protocol::SendWindow window{10ms};
    for (int round = 0; round < 8; ++round) answer_a_window(window, 400ms);
    EXPECT_EQ(window.size(), 256U);
}

TEST(SendWindow, falls_back_to_one_when_answers_queue_up_or_stay_away) {
    protocol::SendWindow window{10ms};
    for (int round = 0; round < 8; ++round) answer_a_window(window, 1ms);
    window.note_silence();
    EXPECT_EQ(window.size(), 128U);
    answer_a_window(window, 13ms);
    EXPECT_EQ(window.size(), 1U);
}

TEST(SendWindow, does_not_grow_while_it_is_hardly_used) {
    protocol::SendWindow window{10ms};
    for (int i = 0; i < 100; ++i) window.note_answer(1ms, 1);
    EXPECT_EQ(window.size(), 3U);
}

}  // namespace
}  // namespace kunci::test
