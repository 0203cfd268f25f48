// The lock on a real server: what it sends, and what happens when somebody dies.
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "support/actor.hpp"
#include "support/child_process.hpp"
#include "support/locks_on_redis.hpp"
#include "support/monitor.hpp"
#include "support/process_facts.hpp"
#include "support/redis_server.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <set>
#include <string>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

namespace scripts = kunci::detail::scripts;
using namespace std::chrono_literals;

// ---- what goes over the wire ----

TEST(LockOnRedis, sends_exactly_one_set_and_one_evalsha) {
    const RedisServer server;
    auto locks = client(server);
    warm_up(locks);  // the server knows the script from here on
    Monitor monitor{server};
    std::string secret;
    {
        auto guard = locks.try_lock("daily-notif", {.ttl = 60s});
        ASSERT_TRUE(guard);
        secret = std::string{guard->token().token()};
    }
    const std::vector<std::vector<std::string>> expected{
        {"SET", "lock:daily-notif", secret, "NX", "EX", "60"},
        {"EVALSHA", std::string{scripts::hand_over.sha1}, "2", "lock:daily-notif",
         "waiters:{lock:daily-notif}", secret}};
    EXPECT_EQ(monitor.stop(), expected);
}

TEST(LockOnRedis, loads_no_script_beforehand_and_says_each_text_once) {
    const RedisServer server;
    auto locks = client(server);
    Monitor monitor{server};
    for (int i = 0; i < 10; ++i) ASSERT_TRUE(locks.release(locks.acquire("k")));
    std::vector<std::string> names;
    for (const auto& command : monitor.stop()) names.push_back(command[0]);
    EXPECT_EQ(std::ranges::count(names, "SCRIPT"), 0);
    EXPECT_EQ(std::ranges::count(names, "EVAL"), 1);
    EXPECT_EQ(std::ranges::count(names, "SET"), 10);
}

TEST(LockOnRedis, agrees_with_the_server_about_the_digest_of_every_script) {
    const RedisServer server;
    for (const auto& script :
         {scripts::claim, scripts::refresh, scripts::release, scripts::queue_up, scripts::hand_over}) {
        EXPECT_EQ(server.command({"SCRIPT", "LOAD", script.text}).text(), script.sha1);
    }
}

// redisson/redisson#7272
TEST(LockOnRedis, sends_nothing_of_a_tenure_after_its_release) {
    const RedisServer server;
    auto locks = client(server);
    Monitor monitor{server};
    constexpr std::size_t cycles = 2000;
    std::set<std::string> held;
    for (std::size_t i = 0; i < cycles; ++i) {
        // So short that refreshes are always due around the release.
        auto guard = locks.lock("k", {.ttl = 30ms, .wait_timeout = 10s});
        ASSERT_TRUE(held.emplace(guard.token().token()).second);
        const auto valid_until = guard.valid_until();
        const bool released = guard.release();
        const auto now = locks.now();
        ASSERT_TRUE(released || now >= valid_until)
            << "cycle " << i << ": not ours " << (valid_until - now).count()
            << " ns before its time; the key is " << to_text(server.command({"GET", "lock:k"}));
    }
    const auto seen = monitor.stop();
    EXPECT_TRUE(poll_until([&] { return server.command({"DBSIZE"}).integer() == 0; }, 10s));
    std::set<std::string> tokens = held;
    std::set<std::string> released;
    std::size_t sets = 0;
    for (const auto& command : seen) {
        if (command.at(0) == "SET") {
            ++sets;
            tokens.insert(command.at(2));  // its grant may have come too late for a guard
        }
        // After a stall there are also commands of no tenure, such as those of a waiter.
        const auto token =
            std::ranges::find_if(command, [&](const auto& word) { return tokens.contains(word); });
        if (token == command.end()) continue;
        const bool is_release =
            command.at(1) == scripts::hand_over.sha1 || command.at(1) == scripts::hand_over.text;
        ASSERT_TRUE(is_release || !released.contains(*token)) << "a command after the release";
        if (is_release) released.insert(*token);
    }
    for (const std::string& token : held) EXPECT_TRUE(released.contains(token)) << token;
    EXPECT_EQ(sets, cycles);
}

// laravel/framework#31166
TEST(LockOnRedis, is_never_seen_without_an_expiry) {
    const RedisServer server;
    std::atomic<bool> done = false;
    std::atomic<int> looks = 0;
    std::jthread watcher{[&] {
        auto control = server.control();
        while (!done) {
            EXPECT_NE(control.command({"PTTL", "lock:k"}).integer(), -1);
            ++looks;
        }
    }};
    auto locks = client(server);
    // The watcher may get no processor for a while.
    const Deadline end = within(20s);
    for (int i = 0; i < 1000 || (looks <= 100 && SteadyClock::now() < end); ++i) {
        auto guard = locks.lock("k", {.ttl = 1min});
        EXPECT_TRUE(guard.held());
    }
    done = true;
    watcher.join();
    EXPECT_GT(looks, 100);
}

// ---- when somebody dies ----

TEST(LockOnRedis, is_free_again_after_the_ttl_when_its_holder_was_killed) {
    const RedisServer server;
    Actor holder{server.url()};
    ASSERT_EQ(holder.ask("lock k 1000 10000"), "locked");
    auto locks = client(server);
    EXPECT_FALSE(locks.try_lock("k").was_free());
    holder.kill();
    const auto waited =
        time_of([&] { EXPECT_TRUE(locks.lock("k", {.ttl = 1s, .wait_timeout = 10s}).held()); });
    EXPECT_LE(waited, 1s + slack);
}

TEST(LockOnRedis, leaves_no_thread_behind) {
    const RedisServer server;
    const auto before = threads_of_this_process();
    {
        auto locks = client(server);
        EXPECT_EQ(threads_of_this_process(), before) << "an idle client needs no thread";
        std::vector<LockGuard> guards;
        for (int i = 0; i < 20; ++i) guards.push_back(locks.lock(std::to_string(i)));
        EXPECT_GT(threads_of_this_process(), before);
        guards.clear();
    }
    EXPECT_TRUE(poll_until([&] { return threads_of_this_process() == before; }, 5s));
}

}  // namespace
}  // namespace kunci::test
