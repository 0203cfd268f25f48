#include <kunci/engine/protocol/heartbeat_plan.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <deque>
#include <vector>

namespace kunci::protocol::heartbeat_plan_test {

using namespace std::chrono_literals;
using Guard = HeartbeatPlan::Guard;
using Chosen = std::vector<const void*>;

class HeartbeatPlanTest : public ::testing::Test {
  protected:
    Guard& add(Duration ttl = 30s, std::size_t shard = 0) {
        Guard& guard = guards_.emplace_back(
            Guard{.shard = shard, .ttl = ttl, .acquired_at = now_, .confirmed_at = now_});
        guard.id = &guard;
        return guard;
    }

    void refresh(Guard& guard) {
        guard.confirmed_at = now_;
        plan_.note_refresh(guard);
    }

    Chosen review(std::size_t shards = 1) {
        plan_.begin_review(shards);
        considered_ = 0;
        for (const Guard& each : guards_) {
            ++considered_;
            if (!plan_.consider(each)) break;
        }
        Chosen chosen;
        result_ = plan_.end_review(now_, [&](const void* id) { chosen.push_back(id); });
        if (result_.sweeps) plan_.note_end_of_sweep(now_);
        return chosen;
    }

    bool starts_sweep(TimePoint confirmed_at, TimePoint new_server_at = TimePoint::min()) {
        return plan_.note_missing(0, confirmed_at, new_server_at, now_);
    }

    TimePoint now_{1h};
    HeartbeatPlan plan_;
    std::deque<Guard> guards_;
    HeartbeatPlan::Result result_;
    std::size_t considered_ = 0;
};

TEST(HeartbeatInterval, is_a_thirtieth_of_the_ttl_and_at_least_a_second) {
    EXPECT_EQ(heartbeat_interval(3s), 1s);
    EXPECT_EQ(heartbeat_interval(30s), 1s);
    EXPECT_EQ(heartbeat_interval(5min), 10s);
}

TEST_F(HeartbeatPlanTest, plans_nothing_without_guards) {
    add();
    static_cast<void>(review());
    guards_.clear();
    EXPECT_EQ(review(), Chosen{});
    EXPECT_EQ(result_.next_review_at, TimePoint::max());
}

TEST_F(HeartbeatPlanTest, spares_a_young_guard) {
    const Guard& guard = add();
    now_ += 900ms;
    EXPECT_EQ(review(), Chosen{});
    EXPECT_EQ(result_.next_review_at, guard.acquired_at + 1s);
    now_ = result_.next_review_at;
    EXPECT_EQ(review(), Chosen{&guard});
    EXPECT_EQ(plan_.take_heartbeat(&guard, 0, now_), now_);
    EXPECT_EQ(plan_.take_heartbeat(&guard, 0, now_), TimePoint::min());
}

TEST_F(HeartbeatPlanTest, takes_the_guards_in_turn_once_a_second) {
    for (int i = 0; i < 3; ++i) {
        add();
        now_ += 1ms;
    }
    now_ += 1s;
    for (std::size_t i = 0; i < 7; ++i) {
        ASSERT_EQ(review(), Chosen{&guards_[i % 3]});
        ASSERT_EQ(result_.next_review_at, now_ + 1s);
        refresh(guards_[i % 3]);
        now_ += 999ms;
        ASSERT_EQ(review(), Chosen{});
        now_ += 1ms;
    }
}

TEST_F(HeartbeatPlanTest, keeps_the_pace_of_the_shortest_ttl_but_asks_the_oldest_key) {
    const Guard& slow = add(1h);
    now_ += 5s;
    EXPECT_EQ(review(), Chosen{});
    add();
    now_ += 1s;
    EXPECT_EQ(review(), Chosen{&slow});
}

TEST_F(HeartbeatPlanTest, counts_the_refresh_of_an_old_key_as_a_heartbeat_but_not_that_of_a_young_one) {
    Guard& first = add();
    Guard& second = add();
    now_ += 1s;
    ASSERT_EQ(review(), Chosen{&first});
    refresh(first);
    now_ += 600ms;
    refresh(second);
    now_ += 100ms;
    Guard& young = add(1s);
    now_ += 300ms;
    refresh(young);
    EXPECT_EQ(review(), Chosen{});
    now_ += 600ms;
    EXPECT_EQ(review(), Chosen{&first});
}

TEST_F(HeartbeatPlanTest, looks_at_few_of_very_many_guards_but_finds_the_only_one_of_a_shard) {
    for (int i = 0; i < 10'000; ++i) add();
    const Guard& lonely = add(30s, 2);
    now_ += 1s;
    EXPECT_EQ(review(2), (Chosen{&guards_.front(), &lonely}));
    now_ += 1s;
    EXPECT_EQ(review(2), (Chosen{&guards_.front(), &lonely}));
    guards_.pop_back();
    now_ += 1s;
    EXPECT_EQ(review(1), Chosen{&guards_.front()});
    EXPECT_LT(considered_, 300U);
}

TEST_F(HeartbeatPlanTest, sweeps_the_shard_of_a_missing_key_once) {
    const Guard& lost = add();
    const Guard& neighbour = add();
    const Guard& elsewhere = add(30s, 1);
    now_ += 10ms;
    EXPECT_TRUE(starts_sweep(lost.confirmed_at));
    static_cast<void>(review(2));
    EXPECT_TRUE(result_.sweeps);
    EXPECT_EQ(plan_.take_heartbeat(&neighbour, 0, now_ + 5ms), now_);
    EXPECT_EQ(plan_.take_heartbeat(&elsewhere, 1, now_ + 5ms), TimePoint::min());
    EXPECT_FALSE(starts_sweep(neighbour.confirmed_at)) << "the sweep has found that";
    now_ += 1s;
    EXPECT_TRUE(starts_sweep(neighbour.confirmed_at)) << "its request was in flight when the sweep began";
}

TEST_F(HeartbeatPlanTest, leaves_a_new_server_to_the_refreshes_that_it_causes) {
    const TimePoint new_server_at = now_;
    now_ += 10ms;
    EXPECT_FALSE(starts_sweep(new_server_at - 1s, new_server_at));
    EXPECT_TRUE(starts_sweep(new_server_at + 1ms, new_server_at));
}

TEST_F(HeartbeatPlanTest, puts_a_second_sweep_off_for_a_second) {
    ASSERT_TRUE(starts_sweep(now_));
    static_cast<void>(review());
    const TimePoint swept_at = now_;
    now_ += 100ms;
    ASSERT_TRUE(starts_sweep(now_));
    static_cast<void>(review());
    EXPECT_FALSE(result_.sweeps);
    now_ = result_.next_review_at;
    EXPECT_EQ(now_, swept_at + 1s);
    static_cast<void>(review());
    EXPECT_TRUE(result_.sweeps);
}

}  // namespace kunci::protocol::heartbeat_plan_test
