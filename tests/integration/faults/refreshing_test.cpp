// The threads that keep a blocking guard's lock alive.
#include "support/locks_on_redis.hpp"
#include "support/process_facts.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

// ionelmc/python-redis-lock#33
TEST(Refreshing, ends_with_its_guard_however_that_ends) {
    const RedisServer server;
    const auto threads = threads_of_this_process();
    {
        auto locks = client(server);
        const auto is_free = [&](const char* key) {
            return server.command({"EXISTS", std::string{"lock:"} + key}).integer() == 0;
        };
        {
            const auto destroyed = locks.lock("a", {.ttl = 60s});
        }
        EXPECT_TRUE(is_free("a"));

        auto from = locks.lock("b", {.ttl = 60s});
        auto to = locks.lock("c", {.ttl = 60s});
        to = std::move(from);
        EXPECT_TRUE(is_free("c")) << "what it held before is released";
        EXPECT_FALSE(is_free("b"));
        auto* same = &to;
        to = std::move(*same);
        EXPECT_TRUE(to.held()) << "moved onto itself";
        EXPECT_FALSE(from.held());  // NOLINT(bugprone-use-after-move): that is the question
        EXPECT_FALSE(from.release());
        EXPECT_TRUE(to.release());

        std::vector<LockGuard> many;
        for (const auto* key : {"d", "e", "f"}) many.push_back(locks.lock(key, {.ttl = 60s}));
        many.erase(many.begin());
        EXPECT_TRUE(is_free("d"));
        EXPECT_FALSE(is_free("e"));
        many.clear();
        EXPECT_EQ(server.cli({"DBSIZE"}), "0");
    }
    EXPECT_TRUE(poll_until([&] { return threads_of_this_process() == threads; }, 5s));
}

// spring-projects/spring-integration#10446
TEST(Refreshing, release_may_run_into_the_loss_callback) {
    const RedisServer server;
    auto locks = client(server);
    for (int i = 0; i < 20; ++i) {
        // A name of its own: what is lost is given back in the background.
        auto guard =
            locks.lock("k" + std::to_string(i), {.ttl = 20ms, .wait_timeout = 10s, .auto_refresh = false});
        std::atomic<int> released = 0;
        const std::stop_callback also{guard.stop_token(), [&] { released += guard.release() ? 1 : 0; }};
        while (guard.remaining() > 1ms) {
        }
        released += guard.release() ? 1 : 0;
        EXPECT_LE(released, 1);
    }
}

// What has nothing to do sleeps: a process may hold hundreds of locks for hours.
TEST(Refreshing, wakes_no_thread_that_has_nothing_to_do) {
    const RedisServer server;
    auto locks = client(server, {.operation_timeout = 10s, .heartbeat = false});
    const auto before = sleeps_of_threads();
    std::vector<LockGuard> guards;
    for (int i = 0; i < 20; ++i) guards.push_back(locks.lock(std::to_string(i), {.ttl = 10min}));
    const auto ours = [&](const auto& thread) { return !before.contains(thread.first); };
    const auto all_sleep = [&] {
        return std::ranges::all_of(sleeps_of_threads(),
                                   [&](const auto& each) { return !ours(each) || sleeps(each.first); });
    };
    ASSERT_TRUE(poll_until(all_sleep, 10s));
    const auto asleep = sleeps_of_threads();
    let_pass(2500ms);
    int woken = 0;
    for (const auto& each : sleeps_of_threads()) {
        if (ours(each) && each.second != asleep.at(each.first)) ++woken;
    }
    EXPECT_LE(woken, 1) << "one may watch for the others whether the machine was suspended";
}

}  // namespace
}  // namespace kunci::test
