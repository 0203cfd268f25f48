#include <kunci/engine/protocol/refresh/heartbeat_plan.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>
#include <vector>

namespace kunci::detail::protocol::heartbeat_plan_test {

using namespace std::chrono_literals;
using Key = HeartbeatPlan::Key;
using Chosen = std::vector<const void*>;
using Servers = std::vector<std::size_t>;

class HeartbeatPlanTest : public ::testing::Test {
  protected:
    /// Each key stands for its own guard.
    Key& add(std::size_t server = 0) {
        Key& key = keys_.emplace_back(Key{.server = server, .confirmed_at = now_});
        key.guard = &key;
        return key;
    }

    Chosen review(std::size_t servers = 1) {
        plan_.begin_review(servers);
        for (considered_ = 0; considered_ < keys_.size() && !plan_.has_seen_enough(); ++considered_)
            plan_.consider(keys_[considered_]);
        Chosen chosen;
        swept_.clear();
        const auto sweep = [&](std::size_t server) {
            swept_.push_back(server);
            return now_;
        };
        next_review_at_ = plan_.end_review(now_, [&](const Key& key) { chosen.push_back(key.guard); }, sweep);
        return chosen;
    }

    bool starts_sweep(TimePoint confirmed_at, TimePoint new_server_at = TimePoint::min()) {
        return plan_.note_missing(0, confirmed_at, new_server_at, now_);
    }

    TimePoint now_{1h};
    HeartbeatPlan plan_;
    std::deque<Key> keys_;
    // Of the last review:
    TimePoint next_review_at_;
    Servers swept_;
    std::size_t considered_ = 0;
};

TEST_F(HeartbeatPlanTest, plans_nothing_without_guards) {
    add();
    review();
    keys_.clear();
    EXPECT_EQ(review(), Chosen{});
    EXPECT_EQ(next_review_at_, TimePoint::max());
}

TEST_F(HeartbeatPlanTest, spares_a_young_guard) {
    const Key& key = add();
    now_ += 900ms;
    EXPECT_EQ(review(), Chosen{});
    EXPECT_EQ(next_review_at_, key.confirmed_at + 1s);
    now_ = next_review_at_;
    EXPECT_EQ(review(), Chosen{&key});
}

TEST_F(HeartbeatPlanTest, takes_the_guards_in_turn_once_a_second) {
    for (int i = 0; i < 3; ++i) {
        add();
        now_ += 1ms;
    }
    now_ += 1s;
    for (std::size_t i = 0; i < 7; ++i) {
        ASSERT_EQ(review(), Chosen{&keys_[i % 3]});
        ASSERT_EQ(next_review_at_, now_ + 1s);
        keys_[i % 3].confirmed_at = now_;
        now_ += 999ms;
        ASSERT_EQ(review(), Chosen{});
        now_ += 1ms;
    }
}

TEST_F(HeartbeatPlanTest, takes_the_refreshes_of_a_short_ttl_for_no_heartbeat_of_the_others) {
    const Key& usual = add();
    Key& quick = add();
    for (int i = 0; i < 3; ++i) {
        quick.confirmed_at = now_ + 700ms;
        now_ += 1s;
        EXPECT_EQ(review(), Chosen{&usual});
    }
}

TEST_F(HeartbeatPlanTest, claims_a_lacking_key_only_if_the_server_has_no_other) {
    Key& lacking = add();
    lacking.is_lacking = true;
    now_ += 1s;
    EXPECT_EQ(review(), Chosen{&lacking});
    const Key& held = add();
    now_ += 1s;
    EXPECT_EQ(review(), Chosen{&held});
}

TEST_F(HeartbeatPlanTest, looks_at_few_of_very_many_keys_but_finds_the_only_one_of_a_server) {
    for (int i = 0; i < 10'000; ++i) add();
    const Key& lonely = add(2);
    now_ += 1s;
    EXPECT_EQ(review(2), (Chosen{&keys_.front(), &lonely}));
    now_ += 1s;
    EXPECT_EQ(review(2), (Chosen{&keys_.front(), &lonely}));
    keys_.pop_back();
    now_ += 1s;
    EXPECT_EQ(review(1), Chosen{&keys_.front()});
    EXPECT_LT(considered_, 300U);
}

TEST_F(HeartbeatPlanTest, keeps_its_pace_without_looking_at_all_keys) {
    for (int i = 0; i < 1000; ++i) add();
    for (int i = 0; i < 3; ++i) {
        now_ += 1s;
        EXPECT_EQ(review(), Chosen{&keys_.front()});
        EXPECT_EQ(next_review_at_, now_ + 1s);
    }
    EXPECT_LT(considered_, 300U);
}

TEST_F(HeartbeatPlanTest, sweeps_the_server_of_a_missing_key_once) {
    const TimePoint confirmed_at = add().confirmed_at;
    add(1);
    now_ += 10ms;
    EXPECT_TRUE(starts_sweep(confirmed_at));
    review(2);
    EXPECT_EQ(swept_, Servers{0});
    EXPECT_FALSE(starts_sweep(confirmed_at)) << "the sweep has found that";
    now_ += 1s;
    EXPECT_TRUE(starts_sweep(confirmed_at)) << "its request was in flight when the sweep began";
}

TEST_F(HeartbeatPlanTest, leaves_a_new_server_to_the_refreshes_that_it_causes) {
    const TimePoint new_server_at = now_;
    now_ += 10ms;
    EXPECT_FALSE(starts_sweep(new_server_at - 1s, new_server_at));
    EXPECT_TRUE(starts_sweep(new_server_at + 1ms, new_server_at));
}

TEST_F(HeartbeatPlanTest, puts_a_second_sweep_off_for_a_second) {
    ASSERT_TRUE(starts_sweep(now_));
    review();
    const TimePoint swept_at = now_;
    now_ += 100ms;
    ASSERT_TRUE(starts_sweep(now_));
    review();
    EXPECT_EQ(swept_, Servers{});
    now_ = next_review_at_;
    EXPECT_EQ(now_, swept_at + 1s);
    review();
    EXPECT_EQ(swept_, Servers{0});
}

}  // namespace kunci::detail::protocol::heartbeat_plan_test
