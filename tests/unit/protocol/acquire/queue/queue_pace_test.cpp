#include <kunci/engine/protocol/acquire/queue/queue_pace.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>

namespace kunci::detail::protocol::queue_pace_test {

using namespace std::chrono_literals;

Duration pause_at(std::int64_t position, Duration retry_interval = 50ms) {
    return QueuePace{position}.pause_of_listener(retry_interval);
}

TEST(QueuePaceTest, lets_the_first_poll_at_its_interval) {
    EXPECT_EQ(pause_at(0), 50ms);
    EXPECT_EQ(pause_at(0, 10s), 10s);
    // The server would drop a waiter that polled more rarely.
    EXPECT_EQ(pause_at(0, 1h), 1min);
}

TEST(QueuePaceTest, lets_those_near_the_front_poll_once_a_second_whatever_their_interval) {
    EXPECT_EQ(pause_at(3), 400ms);
    EXPECT_EQ(pause_at(1, 1h), 1s);
    EXPECT_EQ(pause_at(64), 1s);
}

TEST(QueuePaceTest, lets_ten_times_the_waiters_poll_about_twice_as_much) {
    const auto polls_a_second = [](int waiters) {
        double sum = 0;
        for (int position = 0; position < waiters; ++position)
            sum += std::chrono::duration<double>{1} / pause_at(position);
        return sum;
    };
    EXPECT_LT(polls_a_second(1280), 2.1 * polls_a_second(128));
    EXPECT_EQ(pause_at(INT64_MAX), 20s);
}

TEST(QueuePaceTest, lets_a_waiter_without_messages_find_its_reservation) {
    EXPECT_EQ(QueuePace{.polls = 1}.pause_of_poller(50ms, 30s), 4ms);
    const QueuePace later{.polls = INT64_MAX};
    EXPECT_EQ(later.pause_of_poller(50ms, 30s), 50ms);
    EXPECT_EQ(later.pause_of_poller(1h, 30s), 500ms);
    EXPECT_EQ(QueuePace{.position = 40}.pause_of_poller(50ms, 30s), 200ms);
    EXPECT_EQ(later.pause_of_poller(1h, 100ms), 50ms);
}

TEST(QueuePaceTest, gives_a_slow_link_more_time_but_never_more_than_its_ttl) {
    EXPECT_EQ(QueuePace::reservation(30s, 1ms), 1s);
    EXPECT_EQ(QueuePace::reservation(30s, 2s), 4s);
    EXPECT_EQ(QueuePace::reservation(3s, Duration::max()), 3s);
    EXPECT_EQ(QueuePace::life(50ms, 1ms), 3s);
    EXPECT_EQ(QueuePace::life(50ms, 2s), 6s);
}

}  // namespace kunci::detail::protocol::queue_pace_test
