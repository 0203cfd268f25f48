// Who may hold a lock beside whom: readers, writers, and the holders of a semaphore.
#include <kunci/detail/process_label.hpp>
#include <kunci/fenced_store.hpp>
#include <kunci/fencing_gate.hpp>

#include "shared_bench.hpp"
#include "support/mentions.hpp"
#include "support/thrown_by.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>

#include <cstddef>
#include <stdexcept>
#include <string>
#include <vector>

namespace kunci::test::hand_off::holders {

class SharedLocks : public ::testing::Test {
  protected:
    /// Whether the lock can be had with `options`. It is released again.
    [[nodiscard]] bool admits(const LockOptions& options) { return other_.try_lock("k", options).was_free(); }

    const RedisServer server_;
    Locks locks_ = client(server_);
    Locks other_ = client(server_);
};

class Semaphores : public SharedLocks {};

class GroupFencing : public SharedLocks {
  protected:
    const LockOptions fenced_{.ttl = 5min, .fencing = true};
};

// redisson/redisson#4023
TEST_F(SharedLocks, reader_and_writer_of_one_name_exclude_each_other) {
    for (const bool fencing : {false, true}) {
        const LockOptions writing{.ttl = 5min, .fencing = fencing};
        LockGuard writer = locks_.lock("k", writing);
        EXPECT_FALSE(admits(reading(writing)));
        EXPECT_FALSE(admits(one_of(2, writing)));
        EXPECT_TRUE(writer.release());

        LockGuard reader = locks_.lock("k", reading(writing));
        EXPECT_FALSE(admits(writing));
        EXPECT_FALSE(admits(one_of(1, reading(writing))));
        EXPECT_EQ(server_.cli({"SET", "lock:k", "foreign", "NX"}), "(nil)");
        EXPECT_TRUE(admits(reading(writing)));
        EXPECT_TRUE(reader.release());
    }
}

// redisson/redisson#5379, madelson/DistributedLock#125
TEST_F(SharedLocks, new_reader_queues_behind_a_waiting_writer) {
    LockGuard first = locks_.lock("k", reading());
    Queued waiters{server_, 1};
    EXPECT_FALSE(admits(reading()));
    waiters.add(client(server_), reading(sleepy));
    EXPECT_TRUE(first.release());
    EXPECT_TRUE(waiters.are_served_in_order());
    EXPECT_TRUE(becomes_empty(server_));
}

// redisson/redisson#1542
TEST_F(SharedLocks, readers_behind_a_writer_enter_together_up_to_the_next_writer) {
    LockGuard writer = locks_.lock("k", at_once);
    Queued waiters{server_, 4, reading(sleepy)};
    const Contender& next_writer = waiters.add(client(server_));
    const Contender& late_reader = waiters.add(client(server_), reading(sleepy));
    EXPECT_TRUE(writer.release());
    for (std::size_t i = 0; i < 4; ++i)
        ASSERT_TRUE(waiters[i].gets_it()) << repeat_if_stalled(missed_turn) << i;
    EXPECT_FALSE(next_writer.has_got_it()) << "a writer beside readers";
    EXPECT_FALSE(late_reader.has_got_it()) << repeat_if_stalled(missed_turn);
    ASSERT_TRUE(waiters.are_served());
    EXPECT_LT(next_writer.turn(), late_reader.turn()) << repeat_if_stalled(missed_turn);
    EXPECT_TRUE(becomes_empty(server_));
}

// redisson/redisson#7098, redisson/redisson#5462
TEST_F(SharedLocks, live_reader_does_not_keep_a_dead_one_alive) {
    LockToken live = locks_.acquire("k", reading());
    LockToken dead = other_.acquire("k", reading({.ttl = 500ms, .wait_timeout = in_the_end}));
    const Deadline end = within(510ms);
    for (; SteadyClock::now() < end; let_pass(50ms)) EXPECT_TRUE(locks_.refresh(live, 5min));
    EXPECT_FALSE(other_.refresh(dead, 5min));
    EXPECT_TRUE(locks_.release(live));
    EXPECT_TRUE(admits(at_once));
    EXPECT_TRUE(becomes_empty(server_));
}

TEST_F(SharedLocks, dead_reader_blocks_a_writer_for_its_own_ttl) {
    LockGuard lasting = locks_.lock("k", reading());
    const TimePoint end = die_holding(locks_, reading({.ttl = 500ms}));
    EXPECT_TRUE(lasting.release());
    EXPECT_LE(ttl_on(server_), 500ms);
    EXPECT_TRUE(admits({.wait_timeout = in_the_end, .retry_interval = 1min}));
    EXPECT_GE(SteadyClock::now(), end);
}

// redisson/redisson#4796
TEST_F(SharedLocks, reader_that_asks_to_write_is_told_of_its_own_guard) {
    LockGuard reader = locks_.lock("k", reading());
    const auto error =
        thrown_by<Error>([&] { static_cast<void>(locks_.lock("k", {.wait_timeout = 500ms})); });
    EXPECT_TRUE(mentions(error.what(), "held by this process")) << repeat_if_stalled(300ms) << error.what();
    EXPECT_TRUE(queue_reaches(server_, 0));
    EXPECT_TRUE(reader.release());
    EXPECT_TRUE(becomes_empty(server_));
}

// redisson/redisson#891
TEST_F(SharedLocks, late_release_or_refresh_touches_no_holder_of_the_other_kind) {
    for (const bool reader_is_late : {true, false}) {
        LockToken late = locks_.acquire("k", {.shared = reader_is_late});
        server_.command({"DEL", "lock:k"});
        LockToken next = other_.acquire("k", {.shared = !reader_is_late});
        const std::string before = server_.cli({"DUMP", "lock:k"});
        EXPECT_FALSE(locks_.refresh(late, 1h));
        EXPECT_FALSE(locks_.release(LockToken{late.key(), late.token()}));
        EXPECT_EQ(server_.cli({"DUMP", "lock:k"}), before);
        EXPECT_LE(ttl_on(server_), 30s);
        EXPECT_TRUE(other_.release(next));
    }
}

TEST_F(SharedLocks, token_that_is_rebuilt_from_its_strings_is_refreshed_and_released_by_another_client) {
    auto labelled = client(server_, {.operation_timeout = 10s, .label = "web/7*2"});
    for (const LockOptions& options : {reading(), one_of(2)}) {
        LockGuard stays = locks_.lock("k", options);
        const LockToken original = labelled.acquire("k", options);
        EXPECT_EQ(label_of(original.token()), "web/7*2");
        EXPECT_EQ(label_of(stays.token().token()), detail::label_of_this_process());
        LockToken rebuilt{std::string{original.key()}, std::string{original.token()}};
        EXPECT_TRUE(other_.refresh(rebuilt, 1h));
        EXPECT_GT(ttl_on(server_), 30min);
        EXPECT_TRUE(other_.release(rebuilt));
        EXPECT_EQ(members_on(server_), Names{std::string{stays.token().token()}});
        EXPECT_LE(ttl_on(server_), 5min);
    }
    EXPECT_TRUE(becomes_empty(server_));
}

TEST_F(SharedLocks, data_under_the_name_of_the_lock_is_left_alone) {
    for (const Names& make : {Names{"ZADD", "lock:k", "5", "alice"}, Names{"HSET", "lock:k", "a", "b"}}) {
        server_.command(make);
        const std::string before = server_.cli({"DUMP", "lock:k"});
        EXPECT_FALSE(admits(reading()));
        EXPECT_TRUE(is_refused([&] { return admits(one_of(2, {.wait_timeout = 300ms})); }));
        EXPECT_EQ(server_.cli({"DUMP", "lock:k"}), before);
        EXPECT_EQ(ttl_on(server_), -1ms);
        server_.command({"FLUSHALL"});
    }
}

TEST_F(Semaphores, lock_all_takes_one_place_of_each_key) {
    const MultiLockGuard first = locks_.lock_all({"k", "a"}, one_of(2));
    MultiLockGuard second = other_.lock_all({"z", "k"}, one_of(2));
    EXPECT_FALSE(other_.try_lock_all({"a", "k"}, one_of(2)).was_free());
    EXPECT_TRUE(other_.try_lock("a", one_of(2)).was_free())
        << "the call that failed has given its place back";
    EXPECT_TRUE(second.release());
    EXPECT_TRUE(admits(one_of(2)));
}

TEST_F(Semaphores, limit_out_of_range_is_refused_before_anything_is_sent) {
    for (const int limit : {-1, 0, 1'000'000'001}) {
        const auto error =
            thrown_by<std::invalid_argument>([&] { static_cast<void>(admits(one_of(limit))); });
        EXPECT_TRUE(mentions(error.what(), "limit must be from 1 to"));
    }
    EXPECT_EQ(server_.executed("evalsha") + server_.executed("set"), 0U);
    EXPECT_TRUE(admits(one_of(1'000'000'000)));
}

// redisson/redisson#4462, redisson/redisson#2045
TEST_F(Semaphores, place_of_a_dead_holder_is_back_after_its_ttl) {
    const LockGuard live = locks_.lock("k", one_of(2));
    const TimePoint end = die_holding(locks_, one_of(2, {.ttl = 500ms}));
    EXPECT_TRUE(admits(one_of(2, {.wait_timeout = in_the_end, .retry_interval = 1min})));
    EXPECT_GE(SteadyClock::now(), end);
}

// redisson/redisson#3046, redisson/redisson#1395
TEST_F(Semaphores, guard_refreshes_its_place_and_tells_of_its_loss) {
    const LockGuard stays = locks_.lock("k", one_of(2));
    const LockGuard guard = locks_.lock("k", one_of(2, {.ttl = 1500ms, .wait_timeout = in_the_end}));
    for (int i = 0; i < 3; ++i) ASSERT_TRUE(is_refreshed(guard)) << repeat_if_stalled(300ms);
    EXPECT_TRUE(!admits(one_of(2)) || !guard.held());
    static_cast<void>(other_.release(guard.token()));
    EXPECT_TRUE(poll_until([&] { return guard.stop_token().stop_requested(); }, in_the_end));
    EXPECT_FALSE(guard.held());
    EXPECT_EQ(members_on(server_), Names{std::string{stays.token().token()}});
}

// redisson/redisson#5066
TEST_F(Semaphores, second_release_makes_no_new_place) {
    const LockGuard stays = locks_.lock("k", one_of(2));
    const LockToken token = locks_.acquire("k", one_of(2));
    EXPECT_TRUE(locks_.release(LockToken{token.key(), token.token()}));
    const LockGuard next = other_.lock("k", one_of(2));
    EXPECT_FALSE(locks_.release(LockToken{token.key(), token.token()}));
    EXPECT_FALSE(admits(one_of(2)));
}

// dv/redis-semaphore#13
TEST(SemaphoreClocks, only_that_of_the_server_decides_who_is_stale) {
    for (const auto offset : {-3h, 3h}) {
        WallClock clock;
        clock.step(offset);
        const RedisServer server{{}, clock.environment()};
        auto locks = client(server);
        LockToken lasting = locks.acquire("k", one_of(2, {.ttl = 1h}));
        LockToken brief = locks.acquire("k", one_of(2, {.ttl = 5min}));
        EXPECT_FALSE(locks.try_lock("k", one_of(2)).was_free());
        clock.step(10min);
        EXPECT_TRUE(locks.try_acquire("k", one_of(2)));
        EXPECT_FALSE(locks.try_lock("k", one_of(2)).was_free());
        EXPECT_FALSE(locks.refresh(brief, 5min));
        EXPECT_TRUE(locks.refresh(lasting, 1h));
    }
}

// madelson/DistributedLock#78
TEST_F(Semaphores, strictest_limit_counts_for_as_long_as_its_holder_stays) {
    LockGuard strict = locks_.lock("k", one_of(2));
    const LockGuard lax = locks_.lock("k", one_of(3));
    EXPECT_FALSE(admits(one_of(3)));
    EXPECT_FALSE(admits(reading()));
    EXPECT_TRUE(strict.release());
    const LockGuard second = locks_.lock("k", one_of(3));
    EXPECT_FALSE(admits(one_of(2))) << "the limit of a newcomer counts too";
    const LockGuard third = locks_.lock("k", reading());
    EXPECT_FALSE(admits(one_of(9)));
}

TEST_F(Semaphores, limit_of_a_dead_holder_ends_with_it) {
    const LockGuard lax = locks_.lock("k", reading());
    die_holding(locks_, one_of(2, {.ttl = 300ms}));
    std::vector<LockGuard> more;
    for (int i = 0; i < 3; ++i) more.push_back(other_.lock("k", reading(patient)));
    EXPECT_EQ(members_on(server_).size(), 4U);
}

TEST_F(Semaphores, hold_at_least_keeps_one_place_taken) {
    const TimePoint before = SteadyClock::now();
    EXPECT_TRUE(locks_.lock("k", one_of(2, {.hold_at_least = 1s})).release());
    LockGuard second = locks_.lock("k", one_of(2));
    EXPECT_TRUE(admits(one_of(2, patient)));
    EXPECT_GE(SteadyClock::now() - before, 990ms);
    EXPECT_TRUE(second.release());
    EXPECT_TRUE(becomes_empty(server_));
}

TEST_F(SharedLocks, hold_at_least_keeps_out_writers_and_no_readers) {
    EXPECT_TRUE(locks_.lock("k", reading({.hold_at_least = 5min})).release());
    EXPECT_TRUE(admits(reading()));
    EXPECT_FALSE(admits(at_once));
    EXPECT_GT(ttl_on(server_), 4min);
}

TEST_F(GroupFencing, members_have_one_number_between_those_of_the_writers) {
    for (const LockOptions& options : {reading(fenced_), one_of(3, fenced_)}) {
        const FencingToken before = locks_.lock("k", fenced_).fencing_token();
        LockGuard unfenced = locks_.lock("k", reading());
        LockGuard first = locks_.lock("k", options);
        const FencingToken number = first.fencing_token();
        EXPECT_GT(number, before);
        EXPECT_TRUE(first.release());
        EXPECT_EQ(other_.lock("k", options).fencing_token(), number);
        EXPECT_TRUE(unfenced.release());
        EXPECT_GT(other_.lock("k", fenced_).fencing_token(), number);
    }
    EXPECT_EQ(server_.cli({"KEYS", "*"}), "fence:{lock:k}");
}

TEST_F(GroupFencing, numbers_rise_through_the_queue) {
    const LockOptions writing{.ttl = 5min, .wait_timeout = 10min, .fencing = true};
    LockGuard first = locks_.lock("k", reading(fenced_));
    const FencingToken number = first.fencing_token();
    Queued waiters{server_, 1, writing};
    for (int i = 0; i < 2; ++i) waiters.add(client(server_), reading(writing));
    EXPECT_TRUE(first.release());
    waiters[0].let_go();
    ASSERT_TRUE(waiters[1].gets_it() && waiters[2].gets_it());
    EXPECT_EQ(waiters[1].fencing_token(), waiters[2].fencing_token());
    ASSERT_TRUE(waiters[0].has_got_it()) << repeat_if_stalled(missed_turn);
    EXPECT_GT(waiters[0].fencing_token(), number);
    EXPECT_GT(waiters[1].fencing_token(), waiters[0].fencing_token());
}

TEST_F(GroupFencing, gate_and_store_refuse_a_late_reader_and_a_late_writer) {
    FencingGate gate;
    FencedStore store{HiredisConnection{server_.url()}, 10s};
    const auto passes = [&](const LockToken& token) {
        const bool is_admitted = gate.admit(token.fencing_token());
        const auto read = [&] { static_cast<void>(store.get("stock", token.fencing_token())); };
        if (is_admitted) read();
        if (!is_admitted) {
            EXPECT_EQ(thrown_by<Error>(read).code(), Errc::fenced_out);
        }
        return is_admitted;
    };
    const auto after_a_loss = [&](const LockOptions& options) {
        server_.command({"DEL", "lock:k"});
        return other_.acquire("k", options);
    };
    const LockToken first = locks_.acquire("k", reading(fenced_));
    EXPECT_TRUE(passes(other_.acquire("k", reading(fenced_))));
    EXPECT_TRUE(passes(first));
    const LockToken writer = after_a_loss(fenced_);
    EXPECT_TRUE(passes(writer));
    EXPECT_FALSE(passes(first));
    EXPECT_TRUE(passes(after_a_loss(reading(fenced_))));
    EXPECT_FALSE(passes(writer));
}

TEST_F(GroupFencing, counter_that_is_no_number_grants_nothing) {
    server_.command({"SET", "fence:{lock:k}", "many"});
    const auto error = thrown_by<ServerError>([&] { static_cast<void>(admits(reading(fenced_))); });
    EXPECT_TRUE(mentions(error.what(), "fencing counter"));
    EXPECT_EQ(server_.cli({"KEYS", "*"}), "fence:{lock:k}");
}

}  // namespace kunci::test::hand_off::holders
