#include <kunci/batch_mutex.hpp>

#include "support/mentions.hpp"
#include "support/model_bench.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <future>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test::batch_mutex {

using namespace std::chrono_literals;
using Names = std::vector<std::string>;

/// To a server that never answers a try. Releases fail at once, so that the clock finds their thread idle.
struct HangingConnection {
    Outcome execute(const Command& command, Deadline deadline) const {
        if (command.name() != "SET") return Fault::not_sent(Errc::unreachable, "no connection");
        Wakeup wakeup;
        clock->sleep_until(wakeup, deadline);
        return Fault::maybe_executed("no reply before the deadline");
    }
    Clock* clock;
};

/// The test's own thread begins each batch, and further threads join it.
class BatchMutex : public ::testing::Test {
  protected:
    /// Starts a thread that notes its name under the mutex and calls `work`. Returns when `waiters` threads wait.
    void add_waiter(std::size_t waiters, std::string name, std::function<void()> work = [] {}) {
        threads_.emplace_back([this, name = std::move(name), work = std::move(work)] {
            const std::lock_guard lock{mutex_};
            EXPECT_TRUE(mutex_.held());
            entered_.push_back(name);
            tokens_.push_back(token());
            work();
        });
        ASSERT_TRUE(bench_.clock.await_waiters("k", waiters));
    }

    void finish() {
        mutex_.unlock();
        threads_.clear();
    }

    [[nodiscard]] std::string token() const { return bench_.server.command({"GET", "lock:k"}).text(); }

    static auto start_thread(auto action) { return std::async(std::launch::async, std::move(action)); }

    ModelBench bench_;
    std::stop_source cancel_;
    kunci::BatchMutex mutex_{bench_.locks, "k", {.ttl = 3s, .cancel = cancel_.get_token()}, 100ms};
    Names entered_;
    Names tokens_;
    std::deque<std::jthread> threads_;
};

TEST_F(BatchMutex, works_with_the_standard_lock_types) {
    {
        const std::lock_guard lock{mutex_};
        EXPECT_TRUE(bench_.exists("lock:k"));
    }
    EXPECT_FALSE(bench_.exists("lock:k"));
    EXPECT_TRUE(std::unique_lock(mutex_, std::try_to_lock).owns_lock());
    EXPECT_TRUE(std::unique_lock(mutex_, 1s).owns_lock());
    EXPECT_TRUE(std::unique_lock(mutex_, std::chrono::system_clock::now() - 1s).owns_lock());
    kunci::BatchMutex other{bench_.locks, "other"};
    const std::scoped_lock both{mutex_, other};
    EXPECT_TRUE(mutex_.held() && other.held());
}

TEST_F(BatchMutex, refuses_each_option_that_it_cannot_honour_with_the_reason) {
    const auto refusal = [&](const LockOptions& options, TimeSpan batch_time = 50ms) {
        return words_of_refusal([&] { kunci::BatchMutex{bench_.locks, "k", options, batch_time}; });
    };
    EXPECT_TRUE(mentions(refusal({.fencing = true}), "the same fencing token"));
    EXPECT_TRUE(mentions(refusal({.max_hold = 1s}), "no max_hold: "));
    EXPECT_TRUE(mentions(refusal({.hold_at_least = 1s}), "no hold_at_least: "));
    EXPECT_TRUE(mentions(refusal({.auto_refresh = false}), "needs auto_refresh: "));
    EXPECT_TRUE(mentions(refusal({.shared = true}), "one thread at a time"));
    EXPECT_TRUE(mentions(refusal({.limit = 2}), "one thread at a time"));
    EXPECT_TRUE(mentions(refusal({.ttl = 0s}), "ttl"));
    EXPECT_TRUE(mentions(refusal({}, -1ms), "batch_time"));
    EXPECT_EQ(refusal({.limit = 1, .lock_delay = 1s, .label = "web-1"}, 0ms), "");
}

TEST_F(BatchMutex, lets_its_threads_use_one_tenure_in_the_order_of_their_calls) {
    mutex_.lock();
    const std::string first = token();
    bench_.server.clear_commands();
    add_waiter(1, "a");
    add_waiter(2, "b");
    add_waiter(3, "c", [&] { EXPECT_EQ(bench_.server.command_count(), 0U); });
    finish();
    EXPECT_EQ(entered_, (Names{"a", "b", "c"}));
    EXPECT_EQ(tokens_, Names(3, first));
    EXPECT_FALSE(bench_.exists("lock:k"));
    EXPECT_EQ(bench_.observer.count(Event::Kind::acquired), 1U);
}

TEST_F(BatchMutex, makes_one_batch_of_all_that_wait_for_another_client) {
    auto rival = bench_.stranger.acquire("k");
    add_waiter(1, "a");
    add_waiter(2, "b");
    add_waiter(3, "c");
    ASSERT_TRUE(bench_.stranger.release(rival));
    bench_.clock.advance(1s);
    threads_.clear();
    EXPECT_EQ(entered_, (Names{"a", "b", "c"}));
    EXPECT_EQ(tokens_, Names(3, tokens_.at(0)));
}

TEST_F(BatchMutex, takes_no_new_member_after_half_of_the_batch_time) {
    mutex_.lock();
    const std::string first = token();
    bench_.clock.advance(49ms);
    add_waiter(1, "early");
    bench_.clock.advance(1ms);
    add_waiter(2, "late");
    finish();
    ASSERT_EQ(entered_, (Names{"early", "late"}));
    EXPECT_EQ(tokens_[0], first);
    EXPECT_NE(tokens_[1], first);
}

TEST_F(BatchMutex, ends_a_batch_with_the_first_thread_that_enters_after_the_batch_time) {
    mutex_.lock();
    const std::string first = token();
    add_waiter(1, "a", [&] { bench_.clock.advance(1ms); });
    add_waiter(2, "b", [&] { EXPECT_TRUE(bench_.clock.await_waiters("k", 2)); });
    add_waiter(3, "c");
    add_waiter(4, "d");
    bench_.clock.advance(99ms);
    finish();
    ASSERT_EQ(entered_, (Names{"a", "b", "c", "d"}));
    EXPECT_EQ(tokens_, (Names{first, first, tokens_[2], tokens_[2]}));
    EXPECT_NE(tokens_[2], first);
}

TEST_F(BatchMutex, lets_no_thread_enter_a_lost_tenure) {
    mutex_.lock();
    const std::string first = token();
    StopAwaiter lost{mutex_.stop_token()};
    add_waiter(1, "a");
    add_waiter(2, "b");
    bench_.server.command({"DEL", "lock:k"});
    ASSERT_TRUE(bench_.clock.advance_in_steps(1100ms));
    ASSERT_TRUE(lost.await());
    EXPECT_FALSE(mutex_.held());
    finish();
    ASSERT_EQ(entered_, (Names{"a", "b"}));
    EXPECT_EQ(tokens_[0], tokens_[1]);
    EXPECT_NE(tokens_[0], first);
    EXPECT_NE(tokens_[0], "");
}

TEST_F(BatchMutex, leaves_a_broken_lock_to_other_clients_while_its_old_holder_is_stuck) {
    mutex_.lock();
    bench_.clock.advance(50ms);
    bench_.server.command({"DEL", "lock:k"});
    add_waiter(1, "a");
    EXPECT_FALSE(mutex_.held());  // the waiter's grant has shown the loss
    EXPECT_FALSE(bench_.exists("lock:k"));
    ASSERT_TRUE(bench_.clock.advance_in_steps(10s));
    EXPECT_EQ(bench_.observer.count(Event::Kind::acquired), 2U);
    EXPECT_EQ(entered_, Names{});
    finish();
    EXPECT_EQ(entered_, Names{"a"});
}

TEST_F(BatchMutex, is_busy_for_another_thread_without_a_word_to_the_server) {
    mutex_.lock();
    bench_.server.clear_commands();
    start_thread([&] {
        EXPECT_FALSE(mutex_.try_lock());
        EXPECT_FALSE(mutex_.held());
        EXPECT_FALSE(mutex_.stop_token().stop_possible());
    }).get();
    auto timed = start_thread([&] { return mutex_.try_lock_for(10ms); });
    ASSERT_TRUE(bench_.clock.await_waiters("k"));
    bench_.clock.advance(10ms);
    EXPECT_FALSE(timed.get());
    EXPECT_EQ(bench_.server.command_count(), 0U);
    start_thread([&] { mutex_.unlock(); }).get();  // as after a move of its std::unique_lock
    EXPECT_FALSE(bench_.exists("lock:k"));
}

TEST_F(BatchMutex, ends_each_wait_at_its_own_time_whichever_thread_asks_the_server) {
    const auto rival = bench_.stranger.acquire("k", {.ttl = 1h});
    std::vector<std::future<bool>> waits;
    for (const auto limit : {2s, 1s, 4s, 3s}) {
        waits.push_back(start_thread([this, limit] { return mutex_.try_lock_for(limit); }));
        ASSERT_TRUE(bench_.clock.await_waiters("k", waits.size()));
    }
    for (const std::size_t next : {1U, 0U, 3U, 2U}) {
        ASSERT_TRUE(bench_.clock.advance_in_steps(999ms));
        EXPECT_EQ(waits[next].wait_for(0s), std::future_status::timeout);
        ASSERT_TRUE(bench_.clock.advance_in_steps(1ms));
        EXPECT_FALSE(waits[next].get());
    }
}

TEST_F(BatchMutex, keeps_a_manual_clock_from_passing_its_last_try) {
    const auto rival = bench_.stranger.acquire("k", {.ttl = 1h});
    for (int round = 0; round < 50; ++round) {
        std::vector<std::future<bool>> waits(4);
        for (auto& each : waits) each = start_thread([this] { return mutex_.try_lock_for(10ms); });
        ASSERT_TRUE(bench_.clock.await_waiters("k", waits.size()));
        ASSERT_TRUE(bench_.clock.advance_in_steps(10s));
        for (auto& each : waits) EXPECT_FALSE(each.get());
    }
}

TEST_F(BatchMutex, throws_from_lock_when_the_wait_timeout_is_over) {
    kunci::BatchMutex bounded{bench_.locks, "k", {.wait_timeout = 1s}};
    const std::lock_guard lock{bounded};
    auto wait = start_thread([&] { bounded.lock(); });
    ASSERT_TRUE(bench_.clock.await_waiters("k"));
    ASSERT_TRUE(bench_.clock.advance_in_steps(1s));
    EXPECT_TRUE(
        mentions(thrown_by<LockAcquisitionFailed>([&] { wait.get(); }).what(), "a thread of this process"));
}

TEST_F(BatchMutex, does_not_call_a_dead_server_busy) {
    bench_.faults.cut_link();
    auto asking = start_thread([&] { return mutex_.try_lock_for(2s); });
    ASSERT_TRUE(bench_.clock.await_waiters("k", 1));
    auto behind = start_thread([&] { return mutex_.try_lock_for(1s); });
    ASSERT_TRUE(bench_.clock.await_waiters("k", 2));
    ASSERT_TRUE(bench_.clock.advance_in_steps(3s));
    EXPECT_THROW(behind.get(), ConnectionError);
    EXPECT_THROW(asking.get(), ConnectionError);
}

TEST_F(BatchMutex, ends_a_timed_wait_near_its_limit_if_the_server_hangs) {
    DistributedLock locks{HangingConnection{&bench_.clock}, bench_.clock};
    kunci::BatchMutex mutex{locks, "k"};
    auto asking = start_thread([&] { return mutex.try_lock_for(2s); });
    ASSERT_TRUE(bench_.clock.await_waiters("k", 1));
    auto behind = start_thread([&] { return mutex.try_lock_for(200ms); });
    ASSERT_TRUE(bench_.clock.await_waiters("k", 2));
    EXPECT_TRUE(bench_.clock.advance_in_steps(450ms));
    EXPECT_EQ(behind.wait_for(20s), std::future_status::ready);
    ASSERT_TRUE(bench_.clock.advance_in_steps(3s));
    EXPECT_THROW(behind.get(), ConnectionError);
    EXPECT_THROW(asking.get(), ConnectionError);
}

TEST(BatchMutexDeathTest, must_not_be_destroyed_while_it_is_locked) {
    ::testing::GTEST_FLAG(death_test_style) = "threadsafe";  // the child starts threads
    const auto lock_a_temporary = [] {
        ModelBench bench;
        kunci::BatchMutex{bench.locks, "k"}.lock();
    };
    EXPECT_DEATH(lock_a_temporary(), "~BatchMutex");
}

TEST_F(BatchMutex, cancels_members_and_the_thread_that_asks_the_server) {
    mutex_.lock();
    auto member = start_thread([&] { mutex_.lock(); });
    ASSERT_TRUE(bench_.clock.await_waiters("k", 1));
    bench_.clock.advance(50ms);
    auto asking = start_thread([&] { mutex_.lock(); });
    ASSERT_TRUE(bench_.clock.await_waiters("k", 2));
    cancel_.request_stop();
    EXPECT_THROW(member.get(), WaitCancelled);
    EXPECT_THROW(asking.get(), WaitCancelled);
    EXPECT_TRUE(mutex_.held());
    mutex_.unlock();
    EXPECT_FALSE(bench_.exists("lock:k"));
    EXPECT_THROW(static_cast<void>(mutex_.try_lock()), WaitCancelled);
}

}  // namespace kunci::test::batch_mutex
