// A `RecursiveMutex` on real servers.
#include <kunci/recursive_mutex.hpp>

#include "support/lasting_keys.hpp"
#include "support/locks_on_redis.hpp"
#include "support/process_facts.hpp"
#include "three_nodes.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <deque>
#include <mutex>
#include <thread>

namespace kunci::test::nested_locks {

using namespace std::chrono_literals;

[[nodiscard]] bool is_lost_to_a_nested_lock(RecursiveMutex& mutex) try {
    const std::lock_guard nested{mutex};
    return false;
} catch (const LeaseLost&) {
    return true;
}

/// Threads of both clients lock two keys in both orders, and then each key again.
void transfer_in_both_directions(LockOperations& one, LockOperations& other) {
    std::atomic<int> inside{0};
    const auto transfer = [&](LockOperations& locks, const char* from_key, const char* to_key) {
        RecursiveMutex from{locks, from_key};
        RecursiveMutex to{locks, to_key};
        for (int i = 0; i < 5; ++i) {
            const std::scoped_lock both{from, to};
            EXPECT_EQ(++inside, 1);
            for (const char* key : {from_key, to_key}) {
                RecursiveMutex nested{locks, key};
                EXPECT_FALSE(is_lost_to_a_nested_lock(nested));
            }
            --inside;
        }
    };
    std::deque<std::jthread> threads;
    for (LockOperations* locks : {&one, &other}) {
        threads.emplace_back([&, locks] { transfer(*locks, "a", "b"); });
        threads.emplace_back([&, locks] { transfer(*locks, "b", "a"); });
    }
}

TEST(NestedLocks, exclude_the_threads_of_two_clients_that_take_two_keys) {
    const RedisServer server;
    Locks one = client(server);
    Locks other = client(server);
    transfer_in_both_directions(one, other);
    EXPECT_TRUE(lasting_keys(server, "lock:*").empty());
}

TEST(NestedLocks, do_so_on_a_redlock_with_a_dead_server) {
    const hand_off::ThreeNodes nodes;
    auto one = nodes.client();
    auto other = nodes.client();
    nodes[2].kill();
    transfer_in_both_directions(one, other);
}

TEST(NestedLocks, need_no_server_while_the_lease_lasts_and_throw_afterwards) {
    RedisServer server;
    Locks locks = client(server);
    RecursiveMutex mutex{locks, "k", {.ttl = 1s}};
    std::unique_lock outermost{mutex};
    server.pause();
    const bool is_refused_early = is_lost_to_a_nested_lock(mutex);
    EXPECT_FALSE(is_refused_early && mutex.held());
    ASSERT_TRUE(poll_until([&] { return mutex.stop_token().stop_requested(); }, 10s));
    EXPECT_TRUE(is_lost_to_a_nested_lock(mutex));
    server.resume();
    outermost.unlock();
    EXPECT_FALSE(is_lost_to_a_nested_lock(mutex));
}

TEST(NestedLocks, throw_after_a_flush) {
    const RedisServer server;
    Locks locks = client(server);
    RecursiveMutex mutex{locks, "k"};
    const std::lock_guard outermost{mutex};
    server.command({"FLUSHALL"});
    EXPECT_TRUE(poll_until([&] { return is_lost_to_a_nested_lock(mutex); }, 20s));
}

#if KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS()
TEST(NestedLocks, of_the_parent_are_lost_in_a_forked_child_which_cannot_release_them) {
    const RedisServer server;
    Locks locks = client(server);
    RecursiveMutex mutex{locks, "k"};
    const std::lock_guard outermost{mutex};
    EXPECT_TRUE(holds_in_child([&] {
        RecursiveMutex own{locks, "k"};
        const bool is_lost = !own.held() && is_lost_to_a_nested_lock(own);
        own.unlock();
        return is_lost && !own.try_lock();
    }));
    EXPECT_TRUE(mutex.held());
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "1");
}
#endif

}  // namespace kunci::test::nested_locks
