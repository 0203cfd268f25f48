// A `DistributedMutex` with `std::shared_lock`.
#include <kunci/distributed_mutex.hpp>

#include "shared_bench.hpp"
#include "support/lasting_keys.hpp"
#include "support/notes_of_groups.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <mutex>
#include <shared_mutex>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test::hand_off::mutexes {

class SharedMutex : public ::testing::Test {
  protected:
    /// Returns what `action` returns on another thread.
    static auto elsewhere(auto action) { return std::async(std::launch::async, std::move(action)).get(); }

    const RedisServer server_;
    Locks locks_ = client(server_);
    DistributedMutex mutex_{locks_, "k", at_once};
};

TEST_F(SharedMutex, gives_each_reading_thread_a_tenure_of_its_own) {
    std::shared_lock own{mutex_};
    elsewhere([&] {
        EXPECT_FALSE(mutex_.held());
        EXPECT_FALSE(mutex_.try_lock());
        const std::shared_lock other{mutex_, std::try_to_lock};
        EXPECT_TRUE(other && mutex_.held());
        EXPECT_EQ(members_on(server_).size(), 2U);
    });
    EXPECT_TRUE(mutex_.held());
    EXPECT_EQ(members_on(server_).size(), 1U);
    own.unlock();
    EXPECT_EQ(server_.cli({"KEYS", "lock:*"}), "");
}

TEST_F(SharedMutex, unlocks_a_lost_tenure_and_not_the_newer_one_of_the_other_kind) {
    const auto unlock_lost = [&](auto lost, auto later) {
        server_.command({"DEL", "lock:k"});
        ASSERT_TRUE(later.try_lock());
        lost.unlock();
        EXPECT_TRUE(mutex_.held());
        EXPECT_FALSE(locks_.try_lock("k").was_free());
    };
    unlock_lost(std::shared_lock{mutex_}, std::unique_lock{mutex_, std::defer_lock});
    unlock_lost(std::unique_lock{mutex_}, std::shared_lock{mutex_, std::defer_lock});
    EXPECT_EQ(server_.cli({"KEYS", "lock:*"}), "");
}

TEST_F(SharedMutex, unlock_of_another_thread_ends_a_tenure_whose_loss_is_not_noticed_yet) {
    const auto unlock_lost = [&](auto later) {
        std::unique_lock lost{mutex_, std::defer_lock};
        std::jthread{[&] { lost.lock(); }}.join();
        server_.command({"DEL", "lock:k"});
        ASSERT_TRUE(later.try_lock());
        elsewhere([&] { lost.unlock(); });
        EXPECT_TRUE(mutex_.held());
        later.unlock();
        std::unique_lock next{mutex_, std::try_to_lock};
        ASSERT_TRUE(next.owns_lock());
        elsewhere([&] { next.unlock(); });
        EXPECT_EQ(server_.cli({"KEYS", "lock:*"}), "");
    };
    unlock_lost(std::unique_lock{mutex_, std::defer_lock});
    unlock_lost(std::shared_lock{mutex_, std::defer_lock});
}

TEST_F(SharedMutex, timed_forms_wait_for_a_writer_as_long_as_they_are_told) {
    std::unique_lock writing{mutex_};
    elsewhere([&] {
        EXPECT_GE(time_of([&] { EXPECT_TRUE(is_refused([&] { return std::shared_lock{mutex_, 200ms}; })); }),
                  190ms);
        const auto soon = std::chrono::system_clock::now() + 200ms;
        EXPECT_TRUE(is_refused([&] { return std::shared_lock{mutex_, soon}; }));
        EXPECT_GE(std::chrono::system_clock::now(), soon - 10ms);
        EXPECT_FALSE(mutex_.try_lock_shared_for(-1s) || mutex_.try_lock_shared_until(soon));
    });
    ASSERT_TRUE(queue_reaches(server_, 0));
    auto reads = std::async(std::launch::async, [&] { return std::shared_lock{mutex_, 30s}.owns_lock(); });
    ASSERT_TRUE(queue_reaches(server_, 1));
    writing.unlock();
    EXPECT_TRUE(reads.get());
    EXPECT_TRUE(std::shared_lock(mutex_, std::chrono::steady_clock::now() - 1s));
}

TEST_F(SharedMutex, limit_counts_for_readers_and_lock_is_always_exclusive) {
    DistributedMutex mutex{locks_, "k", reading(one_of(2))};
    {
        const LockGuard other = locks_.lock("k", reading());
        EXPECT_FALSE(mutex.try_lock());
        const std::shared_lock second{mutex};
        EXPECT_FALSE(elsewhere([&] { return mutex.try_lock_shared(); }));
    }
    const std::unique_lock writing{mutex};
    EXPECT_FALSE(locks_.try_lock("k", reading()).was_free());
}

TEST_F(SharedMutex, only_reader_is_released_by_the_thread_that_its_lock_was_moved_to) {
    std::shared_lock moved{mutex_};
    elsewhere([&] { moved.unlock(); });
    EXPECT_FALSE(mutex_.held());
    EXPECT_EQ(server_.cli({"KEYS", "lock:*"}), "");
}

TEST_F(SharedMutex, unlock_from_another_thread_ends_no_tenure_that_is_still_in_use) {
    std::shared_lock own{mutex_};
    std::shared_lock<DistributedMutex> moved;
    std::promise<void> is_taken;
    std::promise<void> is_over;
    const std::jthread taker{[&] {
        moved = std::shared_lock{mutex_};
        is_taken.set_value();
        is_over.get_future().wait();  // or the next thread could get its id
    }};
    is_taken.get_future().wait();
    elsewhere([&] { moved.unlock(); });
    EXPECT_TRUE(mutex_.held());
    own.unlock();
    EXPECT_EQ(server_.cli({"KEYS", "lock:*"}), "");
    is_over.set_value();
}

TEST_F(SharedMutex, std_lock_copies_between_two_locks_in_both_directions) {
    std::atomic<int> copying{0};
    const auto copy = [&](const char* source, const char* target) {
        auto locks = client(server_);
        DistributedMutex from{locks, source, at_once};
        DistributedMutex to{locks, target, at_once};
        for (int i = 0; i < 5; ++i) {
            std::shared_lock reading_lock{from, std::defer_lock};
            std::unique_lock writing_lock{to, std::defer_lock};
            std::lock(reading_lock, writing_lock);
            EXPECT_EQ(++copying, 1);
            EXPECT_TRUE(from.held() && to.held());
            let_pass(5ms);
            --copying;
        }
    };
    std::vector<std::jthread> threads;
    for (int i = 0; i < 2; ++i) {
        threads.emplace_back(copy, "a", "b");
        threads.emplace_back(copy, "b", "a");
    }
    threads.clear();
    EXPECT_TRUE(poll_until([&] { return keys_on(server_) == notes_of_groups(server_); }, in_the_end));
}

TEST_F(SharedMutex, std_lock_of_a_reader_and_a_writer_for_one_key_reports_the_deadlock) {
    DistributedMutex twin{locks_, "k", at_once};
    std::shared_lock reading_lock{mutex_, std::defer_lock};
    std::unique_lock writing_lock{twin, std::defer_lock};
    const auto error = thrown_by([&] { std::lock(reading_lock, writing_lock); });
    EXPECT_EQ(error.code(), std::errc::resource_deadlock_would_occur);
    EXPECT_TRUE(becomes_empty(server_));
}

}  // namespace kunci::test::hand_off::mutexes
