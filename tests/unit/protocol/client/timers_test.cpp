#include <kunci/engine/protocol/client/timers.hpp>

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <vector>

namespace kunci::detail::protocol::timers_test {

using namespace std::chrono_literals;

struct Item : Timers<Item>::Entry {};

class TimersTest : public ::testing::Test {
  protected:
    std::shared_ptr<Item> add(Duration after) {
        auto item = std::make_shared<Item>();
        (void)timers_.add(item, now_ + after);
        return item;
    }
    bool adding_wakes(Duration after) { return timers_.add(std::make_shared<Item>(), now_ + after); }

    std::size_t take_all_due(Duration after) {
        std::size_t count = 0;
        for (; const auto item = timers_.begin_poll(now_ + after); ++count) timers_.end_poll(*item, {});
        return count;
    }

    const TimePoint now_{1h};
    Timers<Item> timers_;
};

TEST_F(TimersTest, are_not_empty_until_the_last_poll_has_ended) {
    const auto item = add(1s);
    EXPECT_EQ(timers_.begin_poll(now_ + 1s - 1ns), nullptr);
    EXPECT_EQ(timers_.begin_poll(now_ + 1s), item);
    EXPECT_EQ(timers_.begin_poll(now_ + 1s), nullptr);
    EXPECT_FALSE(timers_.empty());
    EXPECT_EQ(timers_.end_poll(*item, std::nullopt), item);
    EXPECT_TRUE(timers_.empty());
    EXPECT_EQ(timers_.begin_sleep(now_), TimePoint::max());
}

TEST_F(TimersTest, wake_the_poller_only_if_it_would_sleep_too_long) {
    EXPECT_FALSE(adding_wakes(5s));  // it is awake
    EXPECT_EQ(timers_.begin_sleep(now_), now_ + 5s);
    EXPECT_FALSE(adding_wakes(5s));
    EXPECT_TRUE(adding_wakes(3s));
    EXPECT_FALSE(adding_wakes(4s));
    EXPECT_EQ(timers_.begin_poll(now_), nullptr);
    EXPECT_FALSE(adding_wakes(1s));
}

TEST_F(TimersTest, wake_a_sleeping_poller_for_an_item_that_is_brought_forward) {
    const auto item = add(5s);
    (void)timers_.begin_sleep(now_);
    EXPECT_FALSE(timers_.bring_forward(Item{}));
    EXPECT_TRUE(timers_.bring_forward(*item));
    EXPECT_EQ(timers_.begin_poll(now_), item);
    EXPECT_FALSE(timers_.bring_forward(*item));
}

TEST_F(TimersTest, keep_the_alarm_of_a_removed_item_so_that_later_ones_wake_nobody) {
    (void)timers_.begin_sleep(now_);
    (void)timers_.remove(*add(1s));
    EXPECT_EQ(timers_.begin_sleep(now_), now_ + 1s);
    EXPECT_FALSE(adding_wakes(2s));
    EXPECT_EQ(timers_.begin_sleep(now_ + 1s), now_ + 2s);
}

TEST_F(TimersTest, respect_what_happens_to_an_item_during_its_poll) {
    const auto item = add(0s);
    ASSERT_EQ(timers_.begin_poll(now_), item);
    timers_.bring_all_forward();
    timers_.end_poll(*item, now_ + 1h);
    ASSERT_EQ(timers_.begin_poll(now_), item);
    EXPECT_EQ(timers_.remove(*item), item);
    timers_.end_poll(*item, now_);
    EXPECT_TRUE(timers_.empty());
}

TEST_F(TimersTest, spread_their_items_in_batches_and_delay_none) {
    for (int i = 0; i < 600; ++i) add(1h - i * 1s);
    timers_.spread_from(now_);
    timers_.spread_from(now_ + 1s);
    EXPECT_EQ(take_all_due(10ms - 1ns), 250U);
    EXPECT_EQ(take_all_due(10ms), 250U);
    EXPECT_EQ(take_all_due(20ms), 100U);
}

TEST_F(TimersTest, agree_with_a_simple_model_in_random_steps) {
    std::mt19937 random{1};
    std::vector<std::shared_ptr<Item>> items(60);
    std::ranges::generate(items, [] { return std::make_shared<Item>(); });
    std::map<std::shared_ptr<Item>, TimePoint> model;
    const auto any_time = [&] { return now_ + std::chrono::milliseconds{random() % 1000}; };
    for (int step = 0; step < 10'000; ++step) {
        const auto& item = items[random() % items.size()];
        const auto is_item = [&](const Item& each) { return &each == item.get(); };
        ASSERT_EQ(timers_.has_any(is_item), model.contains(item)) << step;
        const auto choice = random() % 8;
        if (choice == 0) {
            ASSERT_EQ(timers_.remove(*item), model.erase(item) == 1 ? item : nullptr) << step;
        } else if (choice == 1) {
            (void)timers_.bring_forward(*item);
            if (model.contains(item)) model[item] = TimePoint::min();
        } else if (!model.contains(item)) {
            (void)timers_.add(item, model[item] = any_time());
        } else {
            TimePoint earliest = TimePoint::max();
            for (const auto& each : model) earliest = std::min(earliest, each.second);
            const TimePoint at = any_time();
            const auto due = timers_.begin_poll(at);
            ASSERT_EQ(due != nullptr, earliest <= at) << step;
            if (!due) continue;
            ASSERT_EQ(model.at(due), earliest) << step;
            timers_.end_poll(*due, model[due] = any_time());
        }
    }
}

}  // namespace kunci::detail::protocol::timers_test
