#include <kunci/engine/protocol/acquire/queue/subscription_plan.hpp>

#include <gtest/gtest.h>

#include <chrono>

namespace kunci::detail::protocol::subscription_plan_test {

using namespace std::chrono_literals;
using Step = SubscriptionPlan::Step;

/// The plan of a client with one waiter.
struct Rig {
    explicit Rig(const Addresses& addresses = {"a"}) : plan{addresses, 1} { plan.add_waiter(); }

    Step next() { return plan.next(now); }

    /// Follows the plan up to its next subscription. Returns how long it has paused.
    Duration reach_subscribe() {
        const TimePoint began = now;
        Step step = next();
        if (step == Step::close) step = next();
        for (; step == Step::pause && plan.wake_at(now) > now; step = next()) now = plan.wake_at(now);
        EXPECT_EQ(step, Step::subscribe);
        return now - began;
    }

    /// Follows the plan until it listens. Returns how long it has paused.
    Duration open() {
        const Duration paused = reach_subscribe();
        plan.note_subscribed(true, now);
        if (next() == Step::check) plan.note_checked(true, now);
        EXPECT_EQ(next(), Step::listen);
        return paused;
    }

    TimePoint now{1h};
    SubscriptionPlan plan;
};

TEST(SubscriptionPlanTest, offers_the_queue_only_after_a_subscription_and_its_check) {
    for (const bool is_heard : {false, true}) {
        Rig rig;
        ASSERT_EQ(rig.next(), Step::subscribe);
        rig.plan.note_subscribed(true, rig.now);
        ASSERT_EQ(rig.next(), Step::check);
        EXPECT_FALSE(rig.plan.queue_node());
        rig.plan.note_checked(is_heard, rig.now);
        EXPECT_EQ(rig.plan.queue_node().has_value(), is_heard);
        EXPECT_EQ(rig.next(), is_heard ? Step::listen : Step::close);
    }
}

TEST(SubscriptionPlanTest, follows_the_commands_of_a_single_server_to_a_new_connection) {
    Rig rig;
    rig.open();
    rig.plan.note_new_server(rig.now - 1s);
    EXPECT_EQ(rig.next(), Step::listen);
    rig.now += 1s;
    rig.plan.note_new_server(rig.now);
    EXPECT_FALSE(rig.plan.queue_node());
    EXPECT_EQ(rig.open(), 0s);
    rig.plan.note_new_server(rig.now);
    EXPECT_EQ(rig.next(), Step::listen);
}

TEST(SubscriptionPlanTest, ends_five_seconds_after_the_last_wait_and_can_begin_again) {
    Rig rig;
    rig.open();
    rig.plan.add_waiter();
    rig.plan.remove_waiter(rig.now);
    rig.now += 1min;
    EXPECT_EQ(rig.next(), Step::listen);
    rig.plan.remove_waiter(rig.now);
    EXPECT_EQ(rig.plan.wake_at(rig.now), rig.now + 1s);
    EXPECT_EQ(rig.plan.next(rig.now + 5s - 1ns), Step::listen);
    rig.now += 5s;
    EXPECT_EQ(rig.next(), Step::close);
    EXPECT_EQ(rig.next(), Step::end);
    EXPECT_FALSE(rig.plan.queue_node());
    rig.plan.add_waiter();
    EXPECT_EQ(rig.open(), 0s);
    EXPECT_EQ(rig.plan.session(), 2U);
}

TEST(SubscriptionPlanTest, keeps_the_queue_and_needs_no_check_after_the_server_has_closed_it) {
    Rig rig;
    rig.open();
    rig.plan.note_closed(rig.now);
    EXPECT_EQ(rig.reach_subscribe(), 0s);
    EXPECT_EQ(rig.plan.queue_node(), 0U);
    rig.plan.note_subscribed(true, rig.now);
    EXPECT_EQ(rig.next(), Step::listen);
    EXPECT_EQ(rig.plan.session(), 2U);
}

TEST(SubscriptionPlanTest, backs_off_up_to_two_seconds_after_closes_until_a_subscription_has_lasted) {
    Rig rig;
    rig.open();
    for (const Duration longest : {0ms, 100ms, 200ms, 400ms, 800ms, 1600ms, 2000ms, 2000ms}) {
        rig.plan.note_closed(rig.now);
        const Duration paused = rig.open();
        EXPECT_TRUE(longest / 2 <= paused && paused <= longest) << paused.count();
    }
    rig.now += 4s;
    rig.plan.note_closed(rig.now);
    EXPECT_EQ(rig.open(), 0s);
}

TEST(SubscriptionPlanTest, backs_off_up_to_ten_seconds_after_failures) {
    Rig rig;
    Duration paused{0};
    for (int failures = 0; failures < 100; ++failures) {
        paused = rig.reach_subscribe();
        EXPECT_EQ(paused > 0s, failures > 1);
        rig.plan.note_subscribed(false, rig.now);
    }
    EXPECT_TRUE(5s <= paused && paused <= 10s) << paused.count();
}

TEST(SubscriptionPlanTest, tries_the_nodes_by_address_and_pauses_only_after_the_last) {
    Rig rig{{"c", "a", "b"}};
    for (int round = 0; round < 3; ++round) {
        for (const NodeIndex node : {1U, 2U, 0U}) {
            EXPECT_EQ(rig.reach_subscribe() > 0s, round == 2 && node == 1);
            EXPECT_EQ(rig.plan.node(), node);
            rig.plan.note_subscribed(false, rig.now);
        }
    }
}

TEST(SubscriptionPlanTest, returns_to_the_first_node_after_ten_seconds) {
    Rig rig{{"a", "b", "c"}};
    rig.open();
    ASSERT_TRUE(rig.plan.note({.session = 1}, rig.now));
    rig.open();
    EXPECT_EQ(rig.plan.next(rig.now + 10s - 1ns), Step::listen);
    EXPECT_EQ(rig.plan.queue_node(), 1U);
    rig.now += 10s;
    rig.open();
    EXPECT_EQ(rig.plan.queue_node(), 0U);
    EXPECT_EQ(rig.plan.next(rig.now + 1h), Step::listen);
}

TEST(SubscriptionPlanTest, leaves_a_node_of_a_redlock_after_a_second_of_timeouts) {
    Rig rig{{"a", "b", "c"}};
    rig.open();
    const auto leaves_after = [&](Duration time) {
        return rig.plan.note({.session = rig.plan.session(), .silent_node = 0}, rig.now += time);
    };
    EXPECT_FALSE(leaves_after(0s) || leaves_after(999ms));
    rig.plan.note_answer(rig.now);
    EXPECT_FALSE(leaves_after(1s));
    rig.plan.note_message(rig.now);
    rig.plan.note_answer(rig.now - 1ms);
    EXPECT_TRUE(leaves_after(1s));
    EXPECT_EQ(rig.plan.node(), 1U);
}

/// Whether the client leaves its node at a timeout that comes after `time`. The node answers again at once.
bool leaves_at_a_stall(Rig& rig, Duration time, bool were_others_prompt = true) {
    const bool leaves = rig.plan.note(
        {.session = rig.plan.session(), .silent_node = 0, .were_others_prompt = were_others_prompt},
        rig.now += time);
    rig.plan.note_answer(rig.now);
    return leaves;
}

TEST(SubscriptionPlanTest,
     leaves_a_node_that_answers_between_its_stalls_once_they_have_gone_on_for_four_seconds) {
    Rig rig{{"a", "b", "c"}};
    rig.open();
    for (const Duration time : {0ms, 2000ms, 1999ms, 10'001ms, 3999ms})
        EXPECT_FALSE(leaves_at_a_stall(rig, time)) << time.count();
    EXPECT_TRUE(leaves_at_a_stall(rig, 1ms));
    rig.open();
    EXPECT_FALSE(leaves_at_a_stall(rig, 1ms)) << "the next node begins anew";
}

TEST(SubscriptionPlanTest, stays_through_any_number_of_stalls_that_hit_the_other_nodes_too) {
    Rig rig{{"a", "b", "c"}};
    rig.open();
    for (int i = 0; i < 20; ++i) EXPECT_FALSE(leaves_at_a_stall(rig, 1s, false));
}

TEST(SubscriptionPlanTest, leaves_a_node_at_its_first_timeout_soon_after_it_has_returned_there) {
    for (const Duration calm : {10'000ms, 10'001ms}) {
        Rig rig{{"a", "b", "c"}};
        rig.open();
        ASSERT_TRUE(rig.plan.note({.session = 1}, rig.now));
        rig.open();
        rig.now += 10s;
        rig.open();
        ASSERT_EQ(rig.plan.queue_node(), 0U);
        EXPECT_EQ(leaves_at_a_stall(rig, calm), calm == 10s);
    }
}

TEST(SubscriptionPlanTest, counts_one_failure_however_many_waiters_report_it) {
    Rig rig{{"a", "b", "c"}};
    rig.open();
    EXPECT_TRUE(rig.plan.note({.session = 1}, rig.now));
    EXPECT_FALSE(rig.plan.queue_node());
    EXPECT_FALSE(rig.plan.note({.session = 1}, rig.now));
    rig.plan.note_closed(rig.now);  // the report has interrupted the subscription
    rig.open();
    EXPECT_FALSE(rig.plan.note({.session = 1}, rig.now));
    EXPECT_EQ(rig.plan.queue_node(), 1U);
}

TEST(SubscriptionPlanTest, drops_a_subscription_whose_node_has_failed_while_it_was_made) {
    for (const bool succeeds : {false, true}) {
        Rig rig{{"a", "b", "c"}};
        rig.open();
        rig.plan.note_closed(rig.now);
        rig.reach_subscribe();
        EXPECT_TRUE(rig.plan.note({.session = 1}, rig.now));
        rig.plan.note_subscribed(succeeds, rig.now);
        EXPECT_EQ(rig.next(), Step::close);
        EXPECT_EQ(rig.plan.node(), 1U);
        EXPECT_FALSE(rig.plan.queue_node());
    }
}

TEST(SubscriptionPlanTest, gives_a_missing_message_one_second) {
    Rig rig;
    rig.open();
    const QueueTrouble missing{1, rig.now};
    EXPECT_FALSE(rig.plan.note(missing, rig.now));
    EXPECT_FALSE(rig.plan.note(missing, rig.now + 500ms));
    EXPECT_EQ(rig.plan.wake_at(rig.now + 500ms), rig.now + 1s);
    EXPECT_EQ(rig.plan.next(rig.now + 1s - 1ns), Step::listen);
    EXPECT_EQ(rig.plan.next(rig.now + 1s), Step::close);
    EXPECT_FALSE(rig.plan.queue_node());
}

TEST(SubscriptionPlanTest, trusts_a_subscription_that_has_shown_life_since_the_message_went_missing) {
    Rig newer;
    Rig heard_before;
    Rig heard_after;
    for (Rig* rig : {&newer, &heard_before, &heard_after}) {
        rig->open();
        const QueueTrouble missing{1, rig == &newer ? rig->now - 1ms : rig->now};
        rig->now += 1ms;
        if (rig == &heard_before) rig->plan.note_message(rig->now);
        EXPECT_FALSE(rig->plan.note(missing, rig->now));
        if (rig == &heard_after) rig->plan.note_message(rig->now);
        EXPECT_EQ(rig->plan.next(rig->now + 1min), Step::listen);
    }
}

}  // namespace kunci::detail::protocol::subscription_plan_test
