// Times: what is given, what is kept, and what a clock does meanwhile.
#include "support/actor.hpp"
#include "support/locks_on_redis.hpp"
#include "support/monitor.hpp"
#include "support/recording_observer.hpp"
#include "support/server_faults.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <limits>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using std::chrono::milliseconds;

milliseconds pttl(const RedisServer& server, const std::string& key = "lock:k") {
    return milliseconds{server.command({"PTTL", key}).integer()};
}

// redis/redis-py#4279
TEST(Durations, refresh_without_a_time_to_live_is_refused_and_changes_nothing) {
    const RedisServer server;
    auto locks = client(server);
    auto token = locks.acquire("k", {.ttl = 10s});
    const auto before = pttl(server);
    for (const TimeSpan ttl : {TimeSpan{0ms}, TimeSpan{-5s}, TimeSpan{999us}}) {
        EXPECT_THROW(static_cast<void>(locks.refresh(token, ttl)), std::invalid_argument);
        EXPECT_THROW(static_cast<void>(locks.try_acquire("other", {.ttl = ttl})), std::invalid_argument);
    }
    EXPECT_LE(pttl(server), before);
    EXPECT_GT(pttl(server), before - slack);
    EXPECT_EQ(server.cli({"EXISTS", "lock:other"}), "0");
}

// redis/redis-py#370, brainix/pottery#627
TEST(Durations, of_any_unit_and_fraction_come_out_as_they_were_meant) {
    const RedisServer server;
    auto locks = client(server);
    const auto check = [&](TimeSpan ttl, milliseconds expected) {
        const auto token = locks.acquire("k", {.ttl = ttl});
        const auto left = pttl(server);
        EXPECT_GT(left, std::max<std::chrono::nanoseconds>(expected - slack, 0ms));
        EXPECT_LE(left, expected);
        static_cast<void>(locks.release(token));
    };
    check(250ms, 250ms);
    check(250'500us, 251ms);  // rounded up
    check(std::chrono::duration<double>{0.75}, 750ms);
    check(std::chrono::duration<float, std::ratio<60>>{0.5F}, 30s);
    check(2h, 2h);
}

// redis/redis#6800
TEST(Durations, that_a_server_or_a_clock_would_overflow_are_refused) {
    const RedisServer server;
    auto locks = client(server);
    for (const TimeSpan ttl : {TimeSpan{milliseconds::max()}, TimeSpan{std::chrono::hours::max()},
                               TimeSpan{milliseconds{1'000'000'000'000'000}}, TimeSpan::max()}) {
        EXPECT_THROW(static_cast<void>(locks.try_lock("k", {.ttl = ttl})), std::invalid_argument);
    }
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
    const auto century = std::chrono::hours{24} * 365 * 100;
    const auto guard = locks.lock("k", {.ttl = century, .max_hold = TimeSpan::max()});
    EXPECT_GT(pttl(server), century - 1h);
    EXPECT_TRUE(guard.held());
    EXPECT_GT(guard.remaining(), century / 2);
}

// mike-marcacci/node-redlock#26
TEST(Durations, refresh_sets_what_remains_and_never_shortens_it) {
    const RedisServer server;
    auto locks = client(server);
    auto token = locks.acquire("k", {.ttl = 10s});
    const auto valid_until = token.valid_until();
    EXPECT_TRUE(locks.refresh(token, 2s));
    EXPECT_GT(pttl(server), 10s - slack);
    EXPECT_EQ(token.valid_until(), valid_until) << "what the server keeps may be believed in";
    for (int i = 0; i < 10; ++i) EXPECT_TRUE(locks.refresh(token, 10s));
    EXPECT_LE(pttl(server), 10s) << "refreshes do not add up";
    const auto left = pttl(server);
    EXPECT_LE(token.valid_until() - locks.now(), left + 1ms);
}

// mike-marcacci/node-redlock#299
TEST(Durations, validity_counts_from_the_attempt_that_won_and_not_from_the_wait) {
    const RedisServer server;
    auto holder = client(server);
    auto waiter = client(server);
    const auto token = holder.acquire("k", {.ttl = 1s});
    const auto guard = waiter.lock("k", {.ttl = 1s, .wait_timeout = 10s});
    const auto left = guard.remaining();
    EXPECT_GT(left, 1s - slack);
    EXPECT_LE(left, 990ms - 2ms);
    let_pass(2s);
    EXPECT_TRUE(guard.held()) << "its refresher works from there";
}

// bsm/redislock#28, redisson/redisson#2172
TEST(Durations, wait_and_ttl_know_nothing_of_each_other) {
    const RedisServer server;
    auto holder = client(server);
    auto waiter = client(server);
    for (const TimeSpan wait : {TimeSpan{5s}, TimeSpan::max()}) {
        const auto token = holder.acquire("k", {.ttl = 700ms});
        const auto took =
            time_of([&] { EXPECT_TRUE(waiter.lock("k", {.ttl = 300ms, .wait_timeout = wait}).held()); });
        EXPECT_GE(took, 700ms - slack);
        EXPECT_LE(took, 700ms + slack);
    }
    EXPECT_TRUE(waiter.try_lock("free", {.wait_timeout = 0ms}));
}

// redis/redis-py#498
TEST(Durations, wait_is_kept_to_the_end_and_not_beyond) {
    const RedisServer server;
    server.command({"SET", "lock:k", "stranger", "PX", "60000"});
    auto locks = client(server);
    for (const auto wait : {0ms, 1ms, 30ms, 333ms, 1000ms}) {
        const auto took = time_of([&] { EXPECT_FALSE(locks.try_lock("k", {.wait_timeout = wait})); });
        EXPECT_GE(took, wait);
        EXPECT_LT(took, wait + slack);
    }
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

// sewenew/redis-plus-plus#659
TEST(Durations, step_of_the_servers_wall_clock_ends_the_lock_and_the_holder_is_told) {
    WallClock clock;
    const RedisServer server{{}, clock.environment()};
    RecordingObserver observer;
    auto locks = client(server, {.observer = &observer});
    const auto guard = locks.lock("k", {.ttl = 900ms});
    clock.step(1h);  // Redis counts a TTL on its wall clock
    EXPECT_TRUE(observer.await(Event::Kind::lost));
    EXPECT_FALSE(guard.held());
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0") << "it is not created again";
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
    ASSERT_TRUE(await_refreshes(server, 2));
    holder.kill();
    EXPECT_GE(SteadyClock::now() + pttl(server) + slack, token.valid_until());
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
    ASSERT_TRUE(await_refreshes(server, 2));
    EXPECT_GE(token.valid_until(), SteadyClock::now() + 30s);
    EXPECT_GE(SteadyClock::now() + pttl(server) + slack, token.valid_until());
}

// lukas-krecan/ShedLock#6
TEST(Durations, job_that_is_shorter_than_the_clocks_differ_runs_once_with_a_least_hold) {
    const RedisServer server;
    std::atomic<int> runs = 0;
    std::vector<std::jthread> servers;
    for (int i = 0; i < 3; ++i) {
        servers.emplace_back([&server, &runs, i] {
            auto locks = client(server);
            let_pass(i * 300ms);
            const auto guard = locks.try_lock("nightly", {.ttl = 5s, .hold_at_least = 60s});
            if (!guard) return;
            ++runs;
            let_pass(50ms);
        });
    }
    servers.clear();
    EXPECT_EQ(runs, 1);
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
