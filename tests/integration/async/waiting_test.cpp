// Waiters on an event loop take turns with each other, with blocking clients, and across threads.
#include "event_loop.hpp"
#include "integration/faults/hand_off_bench.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <thread>
#include <vector>

namespace kunci::test::on_loop::waiting {

class AsyncWaiting : public OneServer {
  protected:
    Locks blocking_ = client(server_);
    LockToken held_ = blocking_.acquire("k", {.ttl = 5min});
};

TEST_F(AsyncWaiting, shares_the_queue_with_blocking_clients) {
    AsyncDistributedLock other = loop_.client(server_.url());
    Answer<AsyncLockGuard> first;
    Answer<AsyncLockGuard> third;
    locks_.lock("k", sleepy, first.handler());
    ASSERT_TRUE(queue_reaches(1));
    hand_off::Queued second{server_, 1};
    other.lock("k", sleepy, third.handler());
    ASSERT_TRUE(queue_reaches(3));

    EXPECT_TRUE(blocking_.release(held_));
    ASSERT_TRUE(loop_.ends(first)) << repeat_if_stalled(hand_off::missed_turn);
    EXPECT_TRUE(loop_.await(first.value->release()));
    ASSERT_TRUE(loop_.run_until([&] { return second[0].has_got_it() || third.has_ended(); }));
    ASSERT_FALSE(second[0].has_got_it() && third.has_ended()) << "two holders";
    ASSERT_FALSE(third.has_ended()) << repeat_if_stalled(hand_off::missed_turn);
    second[0].let_go();
    ASSERT_TRUE(loop_.ends(third));
    EXPECT_TRUE(loop_.await(third.value->release()));
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_EQ(keys_on(server_), 0);
}

TEST_F(AsyncWaiting, passes_on_a_turn_that_comes_with_the_cancellation) {
    Answer<AsyncLockGuard> first;
    locks_.lock("k", sleepy, first.cancellable());
    ASSERT_TRUE(queue_reaches(1));
    hand_off::Queued second{server_, 1};
    EXPECT_TRUE(blocking_.release(held_));
    first.signal.emit(Cancellation::terminal);
    ASSERT_TRUE(loop_.runs_dry());
    EXPECT_EQ(first.error, Errc::cancelled);
    EXPECT_TRUE(second.are_served());
}

TEST_F(AsyncWaiting, goes_on_when_the_oldest_waiter_of_a_client_is_cancelled) {
    std::array<Answer<AsyncLockGuard>, 2> waiters;
    for (auto& each : waiters) locks_.lock("k", sleepy, each.cancellable());
    ASSERT_TRUE(queue_reaches(1));
    waiters[0].signal.emit(Cancellation::terminal);
    ASSERT_TRUE(loop_.ends(waiters[0]));
    EXPECT_TRUE(blocking_.release(held_));
    ASSERT_TRUE(loop_.ends(waiters[1]));
    EXPECT_TRUE(waiters[1].value->held());
}

TEST_F(AsyncWaiting, survives_a_killed_subscription) {
    Answer<AsyncLockGuard> waiter;
    locks_.lock("k", sleepy, waiter.handler());
    ASSERT_TRUE(queue_reaches(1));
    ASSERT_EQ(server_.command({"CLIENT", "KILL", "TYPE", "pubsub"}).integer(), 1);
    EXPECT_TRUE(blocking_.release(held_));
    ASSERT_TRUE(loop_.ends(waiter));
    EXPECT_TRUE(waiter.value->held());
}

TEST_F(AsyncWaiting, finds_that_its_subscription_was_killed_while_the_client_was_idle) {
    for (int round = 0; round < 2; ++round) {
        Answer<AsyncLockGuard> waiter;
        locks_.lock("k", sleepy, waiter.handler());
        ASSERT_TRUE(queue_reaches(1));
        EXPECT_TRUE(blocking_.release(held_));
        ASSERT_TRUE(loop_.ends(waiter));
        EXPECT_TRUE(loop_.await(waiter.value->release()));
        ASSERT_TRUE(loop_.runs_dry());
        server_.command({"CLIENT", "KILL", "TYPE", "pubsub"});
        held_ = blocking_.acquire("k", {.ttl = 5min});
    }
}

TEST_F(AsyncWaiting, takes_the_lock_of_a_dead_holder_at_its_expiry) {
    server_.command({"PEXPIRE", "lock:k", "300"});
    EXPECT_TRUE(loop_.await(locks_.lock("k", sleepy)).held());
}

TEST_F(AsyncWaiting, serves_a_thousand_coroutines_in_their_order) {
    constexpr int count = 1000;
    std::vector<int> served;
    std::vector<Job> jobs;
    for (int i = 0; i < count; ++i) {
        const Work work = [&served, i](AsyncLockGuard&) {
            served.push_back(i);
            return yield();
        };
        jobs.push_back(loop_.spawn(locks_.with_lock("k", sleepy, work)));
        // Until there is a line, each waiter sends a try of its own, and the replies decide the order.
        ASSERT_TRUE(i != 0 || queue_reaches(1));
    }
    EXPECT_TRUE(blocking_.release(held_));
    report("1000 turns", time_of([&] { EXPECT_TRUE(loop_.runs_dry(2min)); }));
    for (const Job& each : jobs) loop_.join(each);
    EXPECT_EQ(served.size(), std::size_t{count});
    EXPECT_TRUE(std::ranges::is_sorted(served)) << repeat_if_stalled(hand_off::overdue_poll);
    EXPECT_LT(server_.executed("set") + server_.executed("evalsha"), std::size_t{6 * count});
    EXPECT_EQ(keys_on(server_), 0);
}

using AsyncThreads = OneServer;

/// Adds to `counter` in two steps, between which other coroutines run.
Task<> increment(int& counter) {
    const int before = counter;
    co_await yield();
    counter = before + 1;
}

Task<> count_under_lock(AsyncLockOperations& locks, int& counter, int rounds) {
    const Work work = [&counter](AsyncLockGuard&) { return increment(counter); };
    const AsyncLockOptions options{.ttl = 5min, .wait_timeout = 5min};
    for (int i = 0; i < rounds; ++i) {
        if (i % 3 == 0) {
            co_await locks.with_lock("k", options, work);
        } else {
            AsyncLockGuard guard = co_await locks.lock("k", options);
            co_await increment(counter);
            if (i % 3 == 1) co_await guard.release();
        }
    }
}

TEST_F(AsyncThreads, keep_a_plain_counter_right) {
    constexpr int coroutines = 64;
    constexpr int rounds = 12;
    int counter = 0;
    std::vector<Job> jobs;
    for (int i = 0; i < coroutines; ++i)
        jobs.push_back(loop_.spawn(count_under_lock(locks_, counter, rounds)));
    loop_.run_on(4);
    for (const Job& each : jobs) loop_.join(each);
    EXPECT_EQ(counter, coroutines * rounds);
    EXPECT_EQ(keys_on(server_), 0);
}

TEST_F(AsyncThreads, leave_no_key_when_coroutines_on_strands_are_cancelled) {
    int counter = 0;
    for (int round = 0; round < 10; ++round) {
        std::vector<Job> jobs;
        for (int i = 0; i < 64; ++i) {
            const Executor strand = make_strand(loop_.executor());
            const Job job = jobs.emplace_back(strand, count_under_lock(locks_, counter, 1'000'000));
            call_after(strand, i * (round + 1) * 100us, [job] { job.cancel(); });
        }
        loop_.run_on(4);
        for (const Job& each : jobs) EXPECT_TRUE(is_abort(thrown_by([&] { loop_.join(each); })));
        ASSERT_EQ(keys_on(server_), 0) << round;
    }
}

TEST_F(AsyncThreads, outside_the_loop_may_use_the_client_and_its_guards) {
    AsyncLockGuard keeps_the_loop_busy = loop_.await(locks_.lock("k", {.ttl = 5min}));
    const std::jthread runner{[&] { loop_.run_on(2); }};
    {
        std::vector<std::jthread> callers;
        for (int i = 0; i < 3; ++i) {
            callers.emplace_back([&] {
                for (int round = 0; round < 50; ++round) {
                    const AsyncLockGuard guard = locks_.lock("shared", sleepy, use_future).get();
                    EXPECT_TRUE(guard.held() && keeps_the_loop_busy.held());
                }
            });
        }
    }
    keeps_the_loop_busy = {};
    EXPECT_TRUE(hand_off::becomes_empty(server_));
}

TEST_F(AsyncThreads, have_left_the_observer_when_the_client_and_its_guards_are_gone) {
    struct SlowObserver final : Observer {
        void on_event(const Event& event) override {
            if (event.kind != Event::Kind::refreshed || has_begun.exchange(true)) return;
            let_pass(300ms);
            has_ended = true;
        }
        std::atomic<bool> has_begun{false};
        std::atomic<bool> has_ended{false};
    } slow;
    std::jthread runner;
    {
        AsyncDistributedLock locks =
            loop_.client(server_.url(), {.operation_timeout = 10s, .observer = &slow});
        AsyncLockGuard guard = loop_.await(locks.lock("k", {.ttl = 3s}));
        runner = std::jthread{[&] { loop_.run_on(2); }};
        ASSERT_TRUE(poll_until([&] { return slow.has_begun.load(); }, in_the_end));
        guard.release(use_future).get();
    }
    // The observer need not live any longer.
    EXPECT_TRUE(slow.has_ended);
}

}  // namespace kunci::test::on_loop::waiting
