#include <kunci/distributed_mutex.hpp>

#include "support/model_bench.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <mutex>
#include <stdexcept>
#include <system_error>
#include <thread>

namespace {

using namespace std::chrono_literals;
using kunci::DistributedMutex;
using kunci::test::ModelBench;
using kunci::test::StopAwaiter;

TEST(DistributedMutex, works_with_the_standard_lock_types) {
    ModelBench bench;
    DistributedMutex from{bench.locks, "account:1", {.ttl = 5s}};
    DistributedMutex to{bench.locks, "account:2", {.ttl = 5s}};
    {
        const std::scoped_lock both{from, to};
        EXPECT_TRUE(bench.exists("lock:account:1"));
        EXPECT_TRUE(bench.exists("lock:account:2"));
    }
    EXPECT_FALSE(bench.exists("lock:account:1"));
    EXPECT_FALSE(bench.exists("lock:account:2"));
    const std::unique_lock timed{from, 200ms};
    EXPECT_TRUE(timed.owns_lock());
    const std::unique_lock tried{to, std::try_to_lock};
    EXPECT_TRUE(tried.owns_lock());
}

TEST(DistributedMutex, tells_at_the_start_of_options_that_an_exclusive_lock_would_ignore) {
    ModelBench bench;
    EXPECT_THROW((DistributedMutex{bench.locks, "m", {.limit = 2}}.validate_exclusive()),
                 std::invalid_argument);
    EXPECT_THROW((DistributedMutex{bench.locks, "m", {.shared = true}}.validate_exclusive()),
                 std::invalid_argument);
    EXPECT_NO_THROW((DistributedMutex{bench.locks, "m", {.ttl = 5s, .limit = 1}}.validate_exclusive()));
}

TEST(DistributedMutex, gives_back_the_first_when_the_second_is_taken) {
    ModelBench bench;
    const auto taken = bench.stranger.acquire("b");
    DistributedMutex a{bench.locks, "a", {.ttl = 5s}};
    DistributedMutex b{bench.locks, "b", {.ttl = 5s}};
    EXPECT_EQ(std::try_lock(a, b), 1);
    EXPECT_FALSE(bench.exists("lock:a"));
}

TEST(DistributedMutex, counts_as_held_for_an_observer_until_it_is_unlocked) {
    ModelBench bench;
    DistributedMutex mutex{bench.locks, "k", {.ttl = 5s}};
    mutex.lock();
    EXPECT_EQ(bench.observer.held(), 1);
    mutex.unlock();
    EXPECT_EQ(bench.observer.held(), 0);
}

TEST(DistributedMutex, bounds_lock_where_it_was_told_to) {
    ModelBench bench;
    const auto taken = bench.stranger.acquire("k", {.ttl = 1h});
    DistributedMutex mutex{bench.locks, "k", {.wait_timeout = 1s}};
    std::jthread waiter{[&] { EXPECT_THROW(mutex.lock(), kunci::LockAcquisitionFailed); }};
    ASSERT_TRUE(bench.observer.await(kunci::Event::Kind::waiting));
    ASSERT_TRUE(bench.clock.await_sleepers(1));
    bench.clock.advance(1s);
}

TEST(DistributedMutex, excludes_the_threads_of_one_process_too) {
    ModelBench bench;
    DistributedMutex mutex{bench.locks, "k", {.ttl = 5s}};
    mutex.lock();
    std::jthread{[&] {
        EXPECT_FALSE(mutex.try_lock());
        EXPECT_FALSE(mutex.held());  // it is the other thread that holds it
    }}.join();
    mutex.unlock();
    std::jthread{[&] {
        EXPECT_TRUE(mutex.try_lock());
        mutex.unlock();
    }}.join();
}

TEST(DistributedMutex, ends_the_tenure_of_the_thread_that_unlocks_not_the_next_ones) {
    ModelBench bench;
    DistributedMutex mutex{bench.locks, "k", {.ttl = 3s, .auto_refresh = false}};
    ASSERT_TRUE(mutex.try_lock());
    StopAwaiter lost{mutex.stop_token()};
    bench.clock.advance(4s);
    EXPECT_TRUE(lost.await());
    EXPECT_FALSE(mutex.held());
    std::jthread{[&] {
        ASSERT_TRUE(mutex.try_lock());
        EXPECT_TRUE(mutex.held());
    }}.join();
    mutex.unlock();  // ends our lost tenure, and leaves the other thread's alone
    EXPECT_TRUE(bench.exists("lock:k"));
    mutex.unlock();  // the only one left
    EXPECT_FALSE(bench.exists("lock:k"));
}

TEST(DistributedMutex, may_be_unlocked_where_nothing_is_locked) {
    ModelBench bench;
    DistributedMutex mutex{bench.locks, "k"};
    mutex.unlock();
    EXPECT_EQ(bench.server.command_count(), 0U);
}

TEST(DistributedMutex, unlocks_a_moved_lock_that_was_lost_before_one_that_is_held) {
    ModelBench bench;
    DistributedMutex mutex{bench.locks, "k", {.ttl = 3s, .auto_refresh = false}};
    const auto lock_elsewhere = [&] { std::jthread{[&] { ASSERT_TRUE(mutex.try_lock()); }}.join(); };
    lock_elsewhere();
    bench.clock.advance(4s);
    lock_elsewhere();
    mutex.unlock();
    EXPECT_TRUE(bench.exists("lock:k"));
    mutex.unlock();
    EXPECT_FALSE(bench.exists("lock:k"));
}

TEST(DistributedMutex, takes_any_instant_for_a_limit) {
    ModelBench bench;
    const auto taken = bench.stranger.acquire("k");
    DistributedMutex mutex{bench.locks, "k"};
    EXPECT_FALSE(mutex.try_lock_until(std::chrono::system_clock::time_point::min()));
    EXPECT_FALSE(mutex.try_lock_until(std::chrono::steady_clock::time_point{}));
}

TEST(DistributedMutex, refuses_what_makes_no_sense_at_once) {
    ModelBench bench;
    EXPECT_THROW((DistributedMutex{bench.locks, ""}), std::invalid_argument);
    EXPECT_THROW((DistributedMutex{bench.locks, "k", {.retry_interval = 0ms}}), std::invalid_argument);
    EXPECT_THROW((DistributedMutex{bench.locks, "k", {.ttl = 0ms}}), std::invalid_argument);
}

TEST(DistributedMutex, does_not_take_a_new_thread_for_one_that_has_ended) {
    ModelBench bench;
    DistributedMutex mutex{bench.locks, "k", {.ttl = 3s, .auto_refresh = false}};
    std::jthread{[&] { mutex.lock(); }}.join();
    std::jthread{[&] { EXPECT_FALSE(mutex.held()); }}.join();
}

TEST(DistributedMutex, gives_a_thread_the_tenure_that_it_took_last) {
    ModelBench bench;
    DistributedMutex mutex{bench.locks, "k", {.ttl = 3s, .auto_refresh = false}};
    const std::unique_lock handed_on{mutex};
    bench.clock.advance(4s);
    {
        const std::scoped_lock again{mutex};
        EXPECT_TRUE(mutex.held());
    }
    EXPECT_FALSE(bench.exists("lock:k"));
}

TEST(DistributedMutex, shares_one_tenure_with_mutexes_for_the_same_lock_under_one_std_lock) {
    ModelBench bench;
    DistributedMutex a{bench.locks, "k"};
    DistributedMutex b{bench.locks, "k"};
    DistributedMutex c{bench.stranger, "k"};
    std::lock(a, b, c);
    EXPECT_FALSE(a.try_lock()) << "it is not recursive";
    EXPECT_LT(bench.server.command_count(), 60U);
    for (DistributedMutex* each : {&a, &b, &c}) {
        EXPECT_TRUE(each->held() && bench.exists("lock:k"));
        each->unlock();
    }
    EXPECT_FALSE(bench.exists("lock:k"));
}

TEST(DistributedMutex, refuses_to_be_locked_together_with_one_for_the_same_lock_and_other_options) {
    ModelBench bench;
    DistributedMutex plain{bench.locks, "k"};
    DistributedMutex fenced{bench.locks, "k", {.fencing = true}};
    try {
        const std::scoped_lock both{plain, fenced};
        ADD_FAILURE() << "locked";
    } catch (const std::system_error& e) {
        EXPECT_EQ(e.code(), std::errc::resource_deadlock_would_occur);
    }
    EXPECT_FALSE(bench.exists("lock:k"));
}

TEST(DistributedMutex, keeps_out_another_mutex_of_the_same_thread_however_often_that_tries) {
    ModelBench bench;
    DistributedMutex a{bench.locks, "k"};
    DistributedMutex b{bench.locks, "k"};
    for (int i = 0; i < 20; ++i) {
        const std::scoped_lock locked{a};
        for (int tries = 0; tries <= i / 10; ++tries) EXPECT_FALSE(b.try_lock());
    }
}

TEST(DistributedMutex, leaves_nothing_taken_when_it_backs_off) {
    ModelBench bench;
    const auto taken = bench.stranger.acquire("c");
    DistributedMutex a{bench.locks, "a", {.hold_at_least = 1h}};
    DistributedMutex b{bench.locks, "b", {.hold_at_least = 1h}};
    DistributedMutex c{bench.locks, "c"};
    EXPECT_EQ(std::try_lock(a, b, c), 2);
    EXPECT_FALSE(bench.exists("lock:a") || bench.exists("lock:b"));
    {
        const std::scoped_lock both{a, b};
    }
    EXPECT_TRUE(bench.exists("lock:a") && bench.exists("lock:b"));
}

TEST(DistributedMutex, stays_taken_for_its_least_hold_after_work_in_which_a_try_has_failed) {
    ModelBench bench;
    const auto taken = bench.stranger.acquire("busy");
    DistributedMutex job{bench.locks, "job", {.hold_at_least = 1h}};
    DistributedMutex busy{bench.locks, "busy"};
    {
        const std::scoped_lock locked{job};
        bench.clock.advance(1ms);
        EXPECT_FALSE(busy.try_lock());
    }
    EXPECT_TRUE(bench.exists("lock:job"));
}

}  // namespace
