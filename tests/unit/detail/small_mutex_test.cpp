#include <kunci/detail/small_mutex.hpp>

#include "support/process_facts.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <mutex>
#include <thread>
#include <vector>

namespace {

using kunci::detail::SmallMutex;

TEST(SmallMutex, is_held_by_one_thread_at_a_time) {
    constexpr int rounds = 20'000;
    SmallMutex mutex;
    int count = 0;  // guarded by it
    {
        std::vector<std::jthread> threads;
        for (int i = 0; i < 4; ++i) {
            threads.emplace_back([&] {
                for (int round = 0; round < rounds; ++round) {
                    const std::lock_guard lock{mutex};
                    ++count;
                }
            });
        }
    }
    EXPECT_EQ(count, 4 * rounds);
}

TEST(SmallMutex, lets_in_all_who_have_slept_in_front_of_it) {
    SmallMutex mutex;
    std::atomic<int> inside = 0;
    std::array<std::atomic<pid_t>, 3> waiters{};
    std::vector<std::jthread> threads;
    {
        const std::lock_guard lock{mutex};
        for (auto& waiter : waiters) {
            threads.emplace_back([&] {
                waiter = ::gettid();
                const std::lock_guard theirs{mutex};
                ++inside;
            });
        }
        for (const auto& waiter : waiters) {
            while (waiter == 0 || !kunci::test::sleeps(waiter)) std::this_thread::yield();
        }
        EXPECT_EQ(inside, 0);
    }
    threads.clear();
    EXPECT_EQ(inside, 3);
}

TEST(SmallMutex, is_refused_at_once_to_a_thread_that_does_not_wait) {
    SmallMutex mutex;
    EXPECT_TRUE(mutex.try_lock());
    EXPECT_FALSE(mutex.try_lock());
    mutex.unlock();
    EXPECT_TRUE(mutex.try_lock());
    mutex.unlock();
}

}  // namespace
