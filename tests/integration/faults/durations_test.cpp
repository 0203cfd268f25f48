// Times: what is given, what is kept, and what a clock does meanwhile.
#include "support/actor.hpp"
#include "support/locks_on_redis.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <optional>
#include <string>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

milliseconds pttl(const RedisServer& server, const std::string& key = "lock:k") {
    return milliseconds{server.command({"PTTL", key}).integer()};
}

// redis/redis-py#498
TEST(Durations, wait_goes_on_after_a_lost_race) {
    const RedisServer server;
    std::atomic<int> turns = 0;
    {
        std::vector<std::jthread> waiters;
        for (int i = 0; i < 5; ++i) {
            waiters.emplace_back([&] {
                auto locks = client(server);
                const auto end = std::chrono::steady_clock::now() + 2s;
                while (std::chrono::steady_clock::now() < end) {
                    std::optional<LockGuard> guard;
                    const auto took =
                        time_of([&] { guard = locks.try_lock("k", {.ttl = 5s, .wait_timeout = 2s}); });
                    EXPECT_TRUE(guard || took >= 2s) << "gave up early";
                    if (!guard) continue;
                    ++turns;
                    let_pass(100ms);
                }
            });
        }
    }
    EXPECT_GE(turns, 10);
}

// sewenew/redis-plus-plus#659
TEST(Durations, steps_of_the_clients_wall_clock_do_not_matter) {
    const RedisServer server;
    WallClock clock;
    Actor holder{server.url(), clock.environment()};
    ASSERT_EQ(holder.ask("lock k 2000 10000"), "locked");
    const auto token = to_text(server.command({"GET", "lock:k"}));
    for (const auto step : {1h, -2h, 3h}) {
        clock.step(step);
        let_pass(2100ms);  // longer than the lock lives without a refresh
        EXPECT_EQ(holder.ask("held k"), "yes");
        EXPECT_EQ(holder.ask("lost k"), "0");
        EXPECT_EQ(to_text(server.command({"GET", "lock:k"})), token);
    }
    server.command({"SET", "lock:taken", "stranger", "PX", "60000"});
    const auto took = time_of([&] { EXPECT_EQ(holder.ask("lock taken 1000 1000"), "refused"); });
    EXPECT_GE(took, 1s);
    EXPECT_LT(took, 1s + slack);
    holder.tell("exit");
    EXPECT_EQ(holder.wait_for_exit(5s), 0);
}

/// Whether so many more refreshes come. Each asks for PTTL once.
bool await_refreshes(const RedisServer& server, std::size_t count) {
    const std::size_t before = server.executed("pttl");
    return poll_until([&] { return server.executed("pttl") >= before + count; }, 10s);
}

// valkey-io/valkey#2651
TEST(Durations, step_back_of_the_servers_wall_clock_outlives_a_dead_holder_by_one_refresh_at_most) {
    WallClock clock;
    const RedisServer server{{}, clock.environment()};
    Actor holder{server.url(), clock.environment()};
    ASSERT_EQ(holder.ask("lock k 1000 10000"), "locked");
    clock.step(-1h);
    EXPECT_GT(pttl(server), 30min);
    EXPECT_TRUE(poll_until([&] { return pttl(server) <= 1s; }, 1s + slack));
    EXPECT_EQ(holder.ask("held k"), "yes");
    holder.kill();
    EXPECT_TRUE(gone(server, "lock:k", 1s + slack));
}

TEST(Durations, longer_refresh_by_another_process_outlives_the_guard) {
    const RedisServer server;
    Actor holder{server.url()};
    ASSERT_EQ(holder.ask("lock k 600 10000"), "locked");
    // Read from the server: the guard cannot know that anybody has it.
    LockToken token{"lock:k", server.command({"GET", "lock:k"}).text()};
    ASSERT_TRUE(client(server).refresh(token, 1min));
    ASSERT_TRUE(await_refreshes(server, 2)) << repeat_if_stalled(200ms);
    holder.kill();
    const auto left = pttl(server);  // first, so that a stall cannot make the key look shorter
    EXPECT_LE(token.valid_until(), SteadyClock::now() + left + slack.time());
}

// The refresh finds an hour left, so it writes nothing that the guard could see.
TEST(Durations, longer_refresh_holds_though_the_servers_wall_clock_was_set_back_before_it) {
    WallClock clock;
    const RedisServer server{{}, clock.environment()};
    auto locks = client(server);
    const auto guard = locks.lock("k", {.ttl = 1s, .wait_timeout = 10s});
    LockToken token = guard.token();
    clock.step(-1h);
    ASSERT_TRUE(client(server).refresh(token, 1min));
    ASSERT_TRUE(await_refreshes(server, 2)) << repeat_if_stalled(200ms);
    EXPECT_GE(token.valid_until(), SteadyClock::now() + 30s);
    const auto left = pttl(server);  // first, so that a stall cannot make the key look shorter
    EXPECT_LE(token.valid_until(), SteadyClock::now() + left + slack.time());
}

// sibson/redbeat#218
TEST(Durations, paused_holder_sees_at_its_first_look_that_the_lock_is_lost) {
    const RedisServer server;
    Actor holder{server.url()};
    ASSERT_EQ(holder.ask("lock k 600 10000"), "locked");
    holder.pause();
    auto other = client(server);
    const auto owner = other.lock("k", {.ttl = 10s, .wait_timeout = 5s});
    holder.resume();
    EXPECT_EQ(holder.ask("held k"), "no");
    EXPECT_TRUE(poll_until([&] { return holder.ask("lost k") == "1"; }, 5s));
    EXPECT_EQ(to_text(server.command({"GET", "lock:k"})), owner.token().token());
    EXPECT_EQ(holder.ask("release k"), "false");
    EXPECT_EQ(holder.ask("lost k"), "1");
    EXPECT_EQ(to_text(server.command({"GET", "lock:k"})), owner.token().token());
}

}  // namespace
}  // namespace kunci::test
