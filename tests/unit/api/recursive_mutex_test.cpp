#include <kunci/recursive_mutex.hpp>

#include "support/mentions.hpp"
#include "support/model_bench.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <thread>
#include <utility>

namespace kunci::test::recursive_mutex {

using namespace std::chrono_literals;
using Mutex = kunci::RecursiveMutex;

class RecursiveMutex : public ::testing::Test {
  protected:
    ModelBench bench_;
    Mutex mutex_{bench_.locks, "k", {.ttl = 3s, .fencing = true}};
};

TEST_F(RecursiveMutex, nests_through_any_object_without_a_command_and_releases_at_the_outermost_unlock) {
    std::unique_lock outermost{mutex_};
    bench_.server.clear_commands();
    {
        Mutex other{bench_.locks, "k"};
        const std::lock_guard again{mutex_};
        const std::unique_lock tried{other, std::try_to_lock};
        const std::unique_lock timed{other, 1s};
        const std::unique_lock until{other, std::chrono::steady_clock::now() - 1s};
        EXPECT_TRUE(tried && timed && until && other.held());
        EXPECT_TRUE(other.fencing_token());
        EXPECT_EQ(other.fencing_token(), mutex_.fencing_token());
        EXPECT_EQ(other.stop_token(), mutex_.stop_token());
    }
    EXPECT_EQ(bench_.server.command_count(), 0U);
    EXPECT_TRUE(mutex_.held());
    outermost.unlock();
    EXPECT_FALSE(bench_.exists("lock:k"));
    EXPECT_FALSE(mutex_.held());
    EXPECT_FALSE(mutex_.fencing_token());
}

TEST_F(RecursiveMutex, keeps_the_lock_until_the_last_unlock_in_any_order_of_the_objects) {
    std::optional<Mutex> first{std::in_place, bench_.locks, "k"};
    Mutex second{bench_.locks, "k"};
    first->lock();
    second.lock();
    first->unlock();
    first.reset();
    EXPECT_TRUE(second.held());
    second.unlock();
    EXPECT_FALSE(bench_.exists("lock:k"));
}

TEST_F(RecursiveMutex, is_another_holder_to_other_threads_clients_keys_and_guards) {
    const std::lock_guard lock{mutex_};
    std::jthread{[&] {
        EXPECT_FALSE(mutex_.try_lock());
        EXPECT_FALSE(mutex_.held());
        mutex_.unlock();
    }}.join();
    EXPECT_TRUE(mutex_.held());
    EXPECT_FALSE(Mutex(bench_.stranger, "k").try_lock());
    EXPECT_FALSE(Mutex(bench_.locks, "other").held());
    EXPECT_FALSE(bench_.locks.try_lock("k").was_free());
}

TEST_F(RecursiveMutex, waits_without_a_limit_by_default) {
    std::unique_lock lock{mutex_};
    auto waiter = std::async(std::launch::async, [&] { const std::lock_guard next{mutex_}; });
    ASSERT_TRUE(bench_.clock.await_waiters("k"));
    ASSERT_TRUE(bench_.clock.advance_in_steps(5s));
    lock.unlock();
    EXPECT_NO_THROW(waiter.get());
}

TEST_F(RecursiveMutex, throws_at_a_nested_lock_after_a_loss_until_the_outermost_unlock) {
    mutex_.lock();
    StopAwaiter lost{mutex_.stop_token()};
    bench_.server.command({"DEL", "lock:k"});
    ASSERT_TRUE(bench_.clock.advance_in_steps(1100ms));
    ASSERT_TRUE(lost.await());
    EXPECT_THROW(mutex_.lock(), LeaseLost);
    EXPECT_THROW(static_cast<void>(Mutex(bench_.locks, "k").try_lock()), LeaseLost);
    mutex_.unlock();  // the locks that have thrown do not count
    const std::lock_guard anew{mutex_};
    EXPECT_TRUE(mutex_.held());
}

TEST_F(RecursiveMutex, refuses_a_nested_lock_only_if_the_outermost_lacks_a_protection) {
    Mutex outermost{bench_.locks, "k", {.ttl = 5s, .hold_at_least = 1s, .lock_delay = 1s}};
    const std::lock_guard lock{outermost};
    const auto refusal = [&](const LockOptions& options) {
        Mutex nested{bench_.locks, "k", options};
        return words_of_refusal([&] { const std::lock_guard again{nested}; });
    };
    EXPECT_TRUE(mentions(refusal({.fencing = true}), "asks for fencing"));
    EXPECT_TRUE(mentions(refusal({.hold_at_least = 2s}), "a longer hold_at_least"));
    EXPECT_TRUE(mentions(refusal({.lock_delay = 2s}), "a longer lock_delay"));
    EXPECT_EQ(refusal({.ttl = 1h, .wait_timeout = 1s, .max_hold = 1s, .label = "nested"}), "");
    EXPECT_EQ(bench_.pttl("lock:k"), 6000);
}

TEST_F(RecursiveMutex, refuses_shared_locks_and_invalid_arguments) {
    EXPECT_THROW(Mutex(bench_.locks, "k", {.shared = true}), std::invalid_argument);
    EXPECT_THROW(Mutex(bench_.locks, "k", {.limit = 2}), std::invalid_argument);
    EXPECT_THROW(Mutex(bench_.locks, ""), std::invalid_argument);
}

TEST_F(RecursiveMutex, follows_a_client_that_is_moved) {
    mutex_.lock();
    auto moved = std::move(bench_.locks);
    Mutex of_moved{moved, "k"};
    EXPECT_TRUE(std::unique_lock(of_moved, std::try_to_lock).owns_lock());
    mutex_.unlock();
    EXPECT_FALSE(bench_.exists("lock:k"));
    EXPECT_TRUE(mentions(thrown_by<std::logic_error>([&] { mutex_.lock(); }).what(), "moved or replaced"));
}

TEST_F(RecursiveMutex, does_not_nest_in_the_lock_of_an_earlier_client_at_the_same_address) {
    Mutex before{bench_.stranger, "k"};
    const std::lock_guard lock{before};
    bench_.stranger = DistributedLock{bench_.server.connect(), bench_.clock};
    EXPECT_FALSE(Mutex(bench_.stranger, "k").try_lock());
}

TEST_F(RecursiveMutex, is_released_when_its_thread_ends) {
    std::jthread{[&] {
        mutex_.lock();
        mutex_.lock();
        Mutex{bench_.locks, "other"}.lock();
    }}.join();
    EXPECT_FALSE(bench_.exists("lock:k"));
    EXPECT_FALSE(bench_.exists("lock:other"));
}

TEST_F(RecursiveMutex, works_in_the_destructor_of_a_thread_local_object) {
    struct LocksAtItsEnd {
        ~LocksAtItsEnd() {
            const std::scoped_lock twice{mutex, mutex};
            has_held = mutex.held();
        }
        Mutex& mutex;
        bool& has_held;
    };
    bool has_held = false;
    std::jthread{[&] {
        static thread_local const LocksAtItsEnd earlier_than_the_first_lock{mutex_, has_held};
        const std::lock_guard lock{mutex_};
    }}.join();
    EXPECT_TRUE(has_held);
    EXPECT_FALSE(bench_.exists("lock:k"));
}

TEST_F(RecursiveMutex, takes_two_in_a_scoped_lock_also_of_one_key_or_of_a_key_that_is_held) {
    Mutex same{bench_.locks, "k"};
    Mutex other{bench_.locks, "other"};
    {
        const std::scoped_lock one_key{mutex_, same};
        const std::scoped_lock two_keys{other, same};
        EXPECT_TRUE(other.held() && same.held());
    }
    EXPECT_FALSE(bench_.exists("lock:k") || bench_.exists("lock:other"));
    const auto taken = bench_.stranger.acquire("other");
    EXPECT_EQ(std::try_lock(mutex_, other), 1);
    EXPECT_FALSE(bench_.exists("lock:k"));
}

TEST_F(RecursiveMutex, is_named_by_the_error_of_a_thread_that_waits_for_itself) {
    const auto wait_for_itself = [&] {
        bench_.locks.with_lock(
            "k", {}, [&] { bench_.locks.with_lock("k", {.wait_timeout = TimeSpan::max()}, [] {}); });
    };
    EXPECT_TRUE(mentions(thrown_by<Error>(wait_for_itself).what(), "RecursiveMutex"));
}

}  // namespace kunci::test::recursive_mutex
