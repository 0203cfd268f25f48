#include <kunci/engine/protocol/queue/back_offs.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>

namespace kunci::protocol::back_offs_test {

using namespace std::chrono_literals;

/// The times between the steps of a client that takes one lock and tries another in vain.
struct Round {
    Duration before_try{0};
    Duration before_release{0};
    Duration before_wait{0};
    bool hands_over = true;
    std::uint64_t thread_of_try = 1;
};

class BackOffsTest : public ::testing::Test {
  protected:
    /// Returns the pause after it.
    Duration play(const Round& round = {}) {
        back_offs_.note_grant(1, now_ += 1s);
        const TimePoint tried_at = now_ += round.before_try;
        back_offs_.note_refusal(round.thread_of_try, tried_at, now_ += 1ms);
        now_ += round.before_release + 1ms;
        if (round.hands_over) back_offs_.note_hand_over(now_);
        return back_offs_.take_pause(now_ + round.before_wait);
    }

    BackOffs back_offs_;
    TimePoint now_{1h};
};

TEST_F(BackOffsTest, pauses_ever_longer_from_the_third_round_until_a_grant_is_used) {
    for (const Duration pause : {0ms, 0ms, 50ms, 100ms, 200ms, 400ms, 400ms}) EXPECT_EQ(play(), pause);
    EXPECT_EQ(back_offs_.take_pause(now_), 0s);
    back_offs_.note_grant(1, now_);
    EXPECT_EQ(play(), 0s);
}

TEST_F(BackOffsTest, lets_a_client_go_on_that_works_or_rests_or_is_in_nobodys_way) {
    for (const Round& round : {Round{.before_try = 5ms}, Round{.before_release = 5ms},
                               Round{.before_wait = 5ms}, Round{.hands_over = false}}) {
        for (int i = 0; i < 5; ++i) EXPECT_EQ(play(round), 0s);
    }
}

TEST_F(BackOffsTest, does_not_count_the_try_of_another_thread) {
    for (int i = 0; i < 5; ++i) EXPECT_EQ(play({.thread_of_try = 2}), 0s);
}

}  // namespace kunci::protocol::back_offs_test
