// A release hands the lock to the waiter that has waited longest.
#include <kunci/connection/server_info.hpp>

#include "hand_off_bench.hpp"
#include "support/monitor.hpp"
#include "support/recording_observer.hpp"
#include "support/reserved_port.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <deque>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test::hand_off::in_order {

/// A server, and a client that holds the lock "k".
class HandOff : public ::testing::Test {
  protected:
    const RedisServer server_;
    Locks holder_ = client(server_);
    LockToken held_ = holder_.acquire("k", sleepy);
};

TEST_F(HandOff, serves_waiters_in_the_order_of_their_arrival_and_leaves_no_key) {
    Queued waiters{server_, 5};
    EXPECT_EQ(server_.cli({"ZCARD", "waiters-order:{lock:k}"}), "5");
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiters.are_served_in_order());
    EXPECT_TRUE(becomes_empty(server_));
}

TEST_F(HandOff, wakes_no_waiter_but_the_next_two) {
    constexpr int count = 12;
    Queued waiters{server_, count};
    const std::size_t before = server_.executed("evalsha");
    EXPECT_TRUE(holder_.release(held_));
    ASSERT_TRUE(waiters.are_served_in_order());
    // Each waiter polls when it becomes the first, claims, and releases.
    // One more command answers a message that its poll has overtaken.
    EXPECT_LE(server_.executed("evalsha") - before, std::size_t{1 + 4 * count})
        << repeat_if_stalled(missed_turn);
}

TEST_F(HandOff, puts_a_holder_that_asks_again_behind_the_others) {
    constexpr std::size_t count = 3;
    constexpr std::size_t turns = 10 * count;
    std::vector<std::size_t> served(turns + count);
    std::atomic<std::size_t> next{0};
    const auto take_turns = [&](const std::stop_token& stop, std::size_t me) {
        auto locks = client(server_);
        LockOptions options = sleepy;
        options.cancel = stop;
        std::error_code error;
        while (const auto guard = locks.lock("k", options, error)) {
            const std::size_t turn = next++;
            if (turn >= turns) return;
            served[turn] = me;
            EXPECT_TRUE(queue_reaches(server_, count - 1));
        }
    };
    {
        std::vector<std::jthread> threads;
        for (std::size_t i = 0; i < count; ++i) {
            threads.emplace_back(take_turns, i);
            ASSERT_TRUE(queue_reaches(server_, i + 1));
        }
        EXPECT_TRUE(holder_.release(held_));
        ASSERT_TRUE(poll_until([&] { return next == turns + count; }, in_the_end));
    }
    for (std::size_t turn = 0; turn < turns; ++turn)
        ASSERT_EQ(served[turn], turn % count) << repeat_if_stalled(missed_turn) << turn;
}

// ionelmc/python-redis-lock#58
TEST_F(HandOff, lets_no_newcomer_overtake_the_waiters) {
    Queued waiters{server_, 10};
    std::atomic<int> tries{0};
    std::atomic<bool> has_overtaken{false};
    const std::jthread newcomer{[&](const std::stop_token& stop) {
        auto locks = client(server_);
        for (; !stop.stop_requested(); ++tries) {
            if (const auto guard = locks.try_lock("k"))
                has_overtaken = has_overtaken || !waiters[9].has_got_it();
        }
    }};
    ASSERT_TRUE(poll_until([&] { return tries > 0; }, in_the_end));
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiters.are_served_in_order());
    EXPECT_FALSE(has_overtaken) << repeat_if_stalled(25ms);  // if the ten turns take 500 ms, a gap may be due
}

TEST_F(HandOff, reserves_a_free_lock_for_the_first_waiter_though_the_second_finds_it) {
    Queued waiters{server_, 1};
    waiters.add(client(server_), polling);
    server_.command({"DEL", "lock:k"});  // sends no message, so only the second waiter notices
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST_F(HandOff, gives_each_tenure_a_larger_fencing_token) {
    LockOptions fenced = sleepy;
    fenced.fencing = true;
    Queued waiters{server_};
    for (const LockOptions& options : {fenced, fenced, sleepy, fenced}) waiters.add(client(server_), options);
    EXPECT_TRUE(holder_.release(held_));
    ASSERT_TRUE(waiters.are_served_in_order());
    EXPECT_TRUE(FencingToken{} < waiters[0].fencing_token());
    EXPECT_TRUE(waiters[0].fencing_token() < waiters[1].fencing_token());
    EXPECT_TRUE(waiters[2].fencing_token() == FencingToken{});
    EXPECT_TRUE(waiters[1].fencing_token() < waiters[3].fencing_token());
}

TEST_F(HandOff, gives_the_new_holder_its_whole_ttl) {
    Queued waiters{server_, 1};
    EXPECT_TRUE(holder_.release(held_));
    ASSERT_TRUE(waiters[0].gets_it());
    EXPECT_GT(server_.command({"PTTL", "lock:k"}).integer(), 240'000);
}

TEST_F(HandOff, gives_a_client_one_turn_however_many_of_its_threads_wait) {
    RecordingObserver observer;
    auto crowded = client(server_, {.operation_timeout = 10s, .observer = &observer});
    std::deque<Contender> threads;
    for (std::size_t i = 1; i <= 4; ++i) {
        threads.emplace_back(crowded).let_go();
        ASSERT_TRUE(observer.await(Event::Kind::waiting, i));
    }
    ASSERT_TRUE(queue_reaches(server_, 1));
    Queued lone{server_, 1};
    EXPECT_EQ(queue_on(server_).size(), 2U);
    EXPECT_TRUE(holder_.release(held_));
    ASSERT_TRUE(lone.are_served());
    for (const Contender& each : threads) ASSERT_TRUE(each.gets_it());
    EXPECT_LT(threads[0].turn(), lone[0].turn()) << repeat_if_stalled(missed_turn);
    EXPECT_LT(lone[0].turn(), threads[1].turn()) << repeat_if_stalled(missed_turn);
    EXPECT_TRUE(std::ranges::is_sorted(threads, {}, &Contender::turn)) << repeat_if_stalled(overdue_poll);
}

TEST_F(HandOff, passes_the_place_of_a_thread_that_gives_up_to_the_next_thread) {
    RecordingObserver observer;
    auto locks = client(server_, {.operation_timeout = 10s, .observer = &observer});
    Contender first{locks};
    ASSERT_TRUE(queue_reaches(server_, 1));
    Contender second{locks};
    ASSERT_TRUE(observer.await(Event::Kind::waiting, 2));
    Queued other{server_, 1};
    const Names before = queue_on(server_);
    first.give_up();
    EXPECT_EQ(queue_on(server_), before);
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(second.gets_it()) << repeat_if_stalled(missed_turn);
}

TEST_F(HandOff, reaches_the_next_thread_of_a_client_whose_holder_lets_the_lock_expire) {
    RecordingObserver observer;
    auto locks = client(server_, {.operation_timeout = 10s, .observer = &observer});
    LockOptions brief = sleepy;
    brief.ttl = 300ms;
    Contender first{locks, brief};
    ASSERT_TRUE(queue_reaches(server_, 1));
    const Contender second{locks};
    ASSERT_TRUE(observer.await(Event::Kind::waiting, 2));
    EXPECT_TRUE(holder_.release(held_));
    ASSERT_TRUE(second.gets_it());
    ASSERT_TRUE(first.has_got_it()) << repeat_if_stalled(100ms) << "it has missed its short lease";
    first.let_go();
    ASSERT_TRUE(first.ends());
    EXPECT_FALSE(first.has_released());
    EXPECT_EQ(server_.cli({"EXISTS", "lock:k"}), "1");
}

TEST_F(HandOff, never_goes_to_a_waiter_whose_time_is_up) {
    std::deque<Locks> clients;
    std::deque<Contender> waiters;
    for (int i = 0; i < 5; ++i) {
        waiters.emplace_back(clients.emplace_back(client(server_)), LockOptions{.wait_timeout = 700ms});
    }
    for (const Contender& each : waiters) ASSERT_TRUE(each.ends());
    EXPECT_GT(server_.executed("zadd"), 0U) << repeat_if_stalled(200ms);
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_LT(time_of([&] { EXPECT_TRUE(holder_.lock("k", polling).held()); }), slack);
    EXPECT_TRUE(becomes_empty(server_));
}

TEST_F(HandOff, keeps_keys_that_expire_and_only_while_somebody_waits) {
    Queued waiters{server_, 2};
    const Names companions = texts_of(server_.command({"KEYS", "waiters*"}));
    EXPECT_EQ(companions.size(), 3U);
    for (const std::string& key : companions) EXPECT_GT(server_.command({"PTTL", key}).integer(), 0) << key;
    waiters[1].give_up();
    waiters[0].give_up();
    EXPECT_TRUE(poll_until([&] { return server_.cli({"KEYS", "*"}) == "lock:k"; }, in_the_end));
}

TEST_F(HandOff, has_one_subscription_for_all_locks_and_closes_it_after_the_last_wait) {
    auto locks = client(server_);
    for (int i = 0; i < 30; ++i) {
        const std::string name = "name" + std::to_string(i);
        const LockToken held = holder_.acquire(name, sleepy);
        Contender waiter{locks, sleepy, name};
        ASSERT_TRUE(queue_reaches(server_, 1));
        EXPECT_TRUE(holder_.release(held));
        ASSERT_TRUE(waiter.gets_it());
    }
    EXPECT_EQ(server_.executed("subscribe"), 1U) << repeat_if_stalled(missed_turn);
    EXPECT_TRUE(poll_until([&] { return channels_on(server_).empty(); }, 6s + slack));
    EXPECT_EQ(server_.cli({"KEYS", "*"}), "lock:k");

    const Contender later{locks};
    ASSERT_TRUE(queue_reaches(server_, 1));
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(later.gets_it());
}

TEST_F(HandOff, has_one_subscription_however_many_threads_wait) {
    constexpr std::size_t count = 4;
    auto locks = client(server_);
    std::vector<LockToken> held;
    std::deque<Contender> threads;
    for (std::size_t i = 0; i < count; ++i) {
        const std::string name = "name" + std::to_string(i);
        held.push_back(holder_.acquire(name, sleepy));
        threads.emplace_back(locks, sleepy, name);
    }
    const auto queues = [&] { return texts_of(server_.command({"KEYS", "waiters-order*"})).size(); };
    ASSERT_TRUE(poll_until([&] { return queues() == count; }, in_the_end));
    EXPECT_EQ(server_.executed("subscribe"), 1U);
    for (const LockToken& each : held) EXPECT_TRUE(holder_.release(each));
    for (const Contender& each : threads) EXPECT_TRUE(each.gets_it());
}

TEST_F(HandOff, costs_a_lone_lock_no_command_and_no_subscription) {
    auto locks = client(server_);
    warm_up(locks);
    Monitor monitor{server_};
    for (int i = 0; i < 10; ++i) EXPECT_TRUE(locks.release(locks.acquire("lone", sleepy)));
    EXPECT_FALSE(locks.try_acquire("k"));
    EXPECT_EQ(monitor.stop().size(), 2 * 10 + 1U);
    EXPECT_EQ(server_.executed("subscribe") + server_.executed("publish") + server_.executed("zrange"), 0U);
}

TEST_F(HandOff, answers_no_junk_on_the_channel_and_grants_nothing_for_a_false_turn) {
    Queued waiters{server_, 1};
    const std::string channel = channels_on(server_).at(0);
    const std::string name = queue_on(server_).at(0);
    const std::size_t polls = server_.executed("zscore");
    const std::size_t commands = server_.executed("evalsha");
    RawClient publisher = server_.control();
    const Names junk{"", "turn", "turn " + name, "first nobody lock:k", std::string(200, 'x')};
    for (std::size_t i = 0; i < 1000; ++i) publisher.command({"PUBLISH", channel, junk[i % junk.size()]});
    publisher.command({"PUBLISH", channel, "turn " + name + " lock:k"});
    ASSERT_TRUE(poll_until([&] { return server_.executed("zscore") > polls; }, in_the_end));
    EXPECT_LE(server_.executed("evalsha") - commands, 3U);
    EXPECT_FALSE(waiters[0].has_got_it());
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiters.are_served());
}

TEST_F(HandOff, lets_waiters_far_behind_poll_seldom) {
    Queued waiters{server_, 20, polling};
    const std::size_t before = server_.executed("evalsha");
    const std::chrono::duration<double> took = time_of([] { let_pass(1s); });
    // About 70 are expected. Without the queue they would send 530.
    EXPECT_LT(static_cast<double>(server_.executed("evalsha") - before) / took.count(), 150);
}

TEST_F(HandOff, waits_until_hold_at_least_is_over_and_keeps_the_order) {
    LockOptions lasting = polling;
    lasting.hold_at_least = 400ms;
    Queued waiters{server_};
    waiters.add(client(server_), lasting).let_go();
    for (int i = 0; i < 2; ++i) waiters.add(client(server_), polling);
    const auto took = time_of([&] {
        EXPECT_TRUE(holder_.release(held_));
        EXPECT_TRUE(waiters.are_served_in_order());
    });
    EXPECT_GE(took, 390ms);
}

TEST_F(HandOff, sends_its_message_if_hold_at_least_is_over_at_the_release) {
    EXPECT_TRUE(holder_.release(held_));
    auto guard = holder_.lock("k", {.ttl = 5min, .hold_at_least = 10ms});
    Queued waiters{server_, 1};
    let_pass(20ms);
    EXPECT_TRUE(guard.release());
    EXPECT_TRUE(waiters.are_served());
}

TEST_F(HandOff, goes_on_in_order_when_max_hold_ends_a_stuck_holder) {
    LockOptions stuck = sleepy;
    stuck.ttl = 600ms;
    stuck.max_hold = 300ms;
    auto locks = client(server_);
    std::optional<LockGuard> guard;
    std::atomic<bool> has_guard{false};
    const std::jthread taker{[&](const std::stop_token& stop) {
        std::error_code error;
        stuck.cancel = stop;
        guard = locks.lock("k", stuck, error);
        has_guard = guard.has_value();
    }};
    ASSERT_TRUE(queue_reaches(server_, 1));
    Queued waiters{server_, 2};
    EXPECT_TRUE(holder_.release(held_));
    ASSERT_TRUE(waiters[0].gets_it()) << repeat_if_stalled(missed_turn);
    ASSERT_TRUE(has_guard) << repeat_if_stalled(200ms) << "it has missed its short turn";
    EXPECT_FALSE(guard->held()) << "two holders";
    EXPECT_TRUE(waiters.are_served_in_order());
}

/// Hands over one lock of each shape of name.
void hand_over_odd_names(const RedisServer& server) {
    auto holder = client(server);
    auto locks = client(server);
    for (const std::string& name : Names{"plain", "{a}b", "a{b}{c}", "{}a", "a}b", "a{", "}{", "two words",
                                         std::string{"a\0\r\n\xff", 5}}) {
        SCOPED_TRACE(name);
        const LockToken held = holder.acquire(name, sleepy);
        LockOptions options = sleepy;
        options.fencing = true;
        Contender waiter{locks, options, name};
        ASSERT_TRUE(queue_reaches(server, 1));
        EXPECT_TRUE(holder.release(held));
        ASSERT_TRUE(waiter.gets_it());
        waiter.give_up();
        EXPECT_EQ(server.cli({"KEYS", "waiters*"}), "");
    }
}

TEST_F(HandOff, works_for_names_with_braces_and_any_bytes) {
    hand_over_odd_names(server_);
}

TEST_F(HandOff, keeps_the_queue_in_the_slot_of_the_lock_on_a_cluster) {
    const std::string info = server_.cli({"INFO", "server"});
    if (info_field(info, "redis_version").value().starts_with("6.")) {
        GTEST_SKIP() << "Redis 6 cannot be given a port for the cluster bus";
    }
    const ReservedPort bus;
    const RedisServer node{{"--cluster-enabled", "yes", "--cluster-port", std::to_string(bus.number())}};
    ASSERT_EQ(node.cli({"CLUSTER", "ADDSLOTSRANGE", "0", "16383"}), "OK");
    ASSERT_TRUE(poll_until([&] { return node.cli({"EXISTS", "any"}) == "0"; }, in_the_end));
    hand_over_odd_names(node);
}

TEST_F(HandOff, has_a_queue_for_a_key_of_4096_bytes) {
    const std::string name(4096 - std::string_view{"lock:"}.size(), 'n');
    const LockToken held = holder_.acquire(name, sleepy);
    auto locks = client(server_);
    const Contender waiter{locks, sleepy, name};
    ASSERT_TRUE(queue_reaches(server_, 1));
    EXPECT_TRUE(holder_.release(held));
    EXPECT_TRUE(waiter.gets_it());
}

TEST_F(HandOff, leaves_the_waiters_for_a_longer_key_to_poll) {
    const std::string name(4097 - std::string_view{"lock:"}.size(), 'n');
    const LockToken held = holder_.acquire(name, sleepy);
    auto locks = client(server_);
    const Contender waiter{locks, polling, name};
    ASSERT_TRUE(poll_until([&] { return server_.executed("pttl") >= 3; }, in_the_end));
    EXPECT_TRUE(holder_.release(held));
    EXPECT_TRUE(waiter.gets_it());
    EXPECT_EQ(server_.executed("subscribe") + server_.executed("zadd"), 0U);
}

TEST_F(HandOff, is_switched_off_by_its_option) {
    auto locks = client(server_, {.operation_timeout = 10s, .hand_off = false});
    const Contender waiter{locks, polling};
    ASSERT_TRUE(poll_until([&] { return server_.executed("pttl") >= 3; }, in_the_end));
    EXPECT_TRUE(holder_.release(held_));
    EXPECT_TRUE(waiter.gets_it());
    EXPECT_EQ(server_.executed("subscribe") + server_.executed("zadd"), 0U);
}

}  // namespace kunci::test::hand_off::in_order
