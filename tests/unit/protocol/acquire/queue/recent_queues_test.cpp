#include <kunci/engine/protocol/acquire/queue/recent_queues.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <optional>
#include <string>

namespace kunci::detail::protocol::recent_queues_test {

using namespace std::chrono_literals;

constexpr TimePoint origin{1h};

TEST(RecentQueuesTest, gives_each_ticket_once) {
    RecentQueues recent;
    EXPECT_FALSE(recent.take("k", origin));
    for (const int ticket : {7, 0}) {
        recent.note("k", ticket, origin);
        EXPECT_FALSE(recent.take("other", origin));
        EXPECT_EQ(recent.take("k", origin).value().ticket, ticket);
        EXPECT_FALSE(recent.take("k", origin));
    }
}

TEST(RecentQueuesTest, names_the_node_of_a_hand_over_for_a_second_and_only_for_a_lock_with_a_recent_queue) {
    RecentQueues recent;
    recent.note("k", 7, origin);
    EXPECT_FALSE(recent.node_of_hand_over("k", origin));
    for (const char* key : {"k", "lone"}) recent.note_release(key, 2, origin + 1s);
    EXPECT_FALSE(recent.node_of_hand_over("lone", origin + 1s));
    recent.note("k", 0, origin + 1500ms);
    EXPECT_EQ(recent.node_of_hand_over("k", origin + 1999ms), 2U);
    EXPECT_FALSE(recent.node_of_hand_over("k", origin + 2s));
    EXPECT_EQ(recent.take("k", origin + 2s).value().ticket, 7) << "the note stays for the next wait";
}

TEST(RecentQueuesTest, assumes_a_hand_over_for_two_releases_after_a_note_unless_the_queue_was_empty) {
    RecentQueues recent;
    const auto assumes_one = [&](std::optional<NodeIndex> node) {
        recent.note_release("k", node, origin);
        return recent.node_of_hand_over("k", origin).has_value();
    };
    for (int notes = 0; notes < 2; ++notes) {
        recent.note("k", 0, origin);
        EXPECT_TRUE(assumes_one(0));
        EXPECT_FALSE(assumes_one(std::nullopt));
        EXPECT_TRUE(assumes_one(0));
        EXPECT_FALSE(assumes_one(0));
    }
}

TEST(RecentQueuesTest, keeps_the_ticket_of_one_thread_when_another_hands_over) {
    RecentQueues recent;
    recent.note("k", 7, origin);
    recent.note("k", 0, origin);
    EXPECT_EQ(recent.take("k", origin).value().ticket, 7);
}

TEST(RecentQueuesTest, forgets_each_key_after_five_seconds) {
    RecentQueues recent;
    recent.note("k", 7, origin);
    recent.note("other", 8, origin + 1s);
    EXPECT_FALSE(recent.take("k", origin + 5s));
    EXPECT_EQ(recent.take("k", origin + 5s - 1ns).value().away_for, 5s - 1ns);
}

TEST(RecentQueuesTest, remembers_the_last_64_keys) {
    RecentQueues recent;
    for (int i = 0; i < 200; ++i) recent.note(std::to_string(i), i, origin + i * 1ms);
    for (int i = 0; i < 200; ++i)
        EXPECT_EQ(recent.take(std::to_string(i), origin + 1s).value_or(RecentQueue{-1, 0s}).ticket,
                  i < 200 - 64 ? -1 : i);
}

}  // namespace kunci::detail::protocol::recent_queues_test
