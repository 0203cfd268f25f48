// HiredisOptions::max_connection_age.

#include <kunci/hiredis.hpp>

#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/redis_server.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <string>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// Sends PING until a reply has come over the connection with this number, and expects each to be answered.
void ping_until_origin(HiredisConnection& connection, std::uint64_t origin) {
    const auto is_there = [&] {
        const Outcome outcome = run(connection, {"PING"});
        EXPECT_EQ(text(outcome), "PONG");
        return outcome.origin() >= origin;
    };
    EXPECT_TRUE(poll_until(is_there, patience));
}

TEST(ConnectionAge, must_leave_time_to_use_a_connection) {
    EXPECT_TRUE(contains(refusal("redis://h", {.max_connection_age = 99ms}), "at least 100 ms"));
    EXPECT_TRUE(contains(refusal("redis://h", {.max_connection_age = -1s}), "at least 100 ms"));
}

TEST(ConnectionAge, may_be_longer_than_anything) {
    const RedisServer server;
    HiredisConnection connection{server.url(), {.max_connection_age = std::chrono::hours::max()}};
    for (int i = 0; i < 100; ++i) EXPECT_EQ(run(connection, {"PING"}).origin(), 1U);
}

TEST(ConnectionAge, is_not_reached_by_a_connection_that_nobody_uses) {
    const RedisServer server;
    HiredisConnection connection{server.url(), {.max_connection_age = 400ms}};
    const TimePoint begun = SteadyClock::now();
    const std::string id = text(run(connection, {"CLIENT", "ID"}));
    const auto is_replaced = [&] {
        return !contains(server.cli({"CLIENT", "LIST"}), "id=" + id + " addr=") && tcp_clients(server) == 1;
    };
    EXPECT_TRUE(poll_until(is_replaced, patience));
    EXPECT_GE(SteadyClock::now() - begun, 300ms);
    EXPECT_LT(SteadyClock::now() - begun, 400ms + slack);
}

TEST(ConnectionAge, costs_no_command_of_many_threads_and_repeats_none) {
    const RedisServer server;
    HiredisConnection connection{server.url(), {.max_connection_age = 100ms}};
    std::atomic<int> sent{0};
    const auto count = [&, end = within(patience)] {
        for (std::uint64_t origin = 0; origin < 5; ++sent) {
            ASSERT_LT(SteadyClock::now(), end);
            const Outcome outcome = run(connection, {"INCR", "n"});
            ASSERT_TRUE(outcome.has_reply()) << text(outcome);
            EXPECT_GE(outcome.origin(), origin);
            origin = outcome.origin();
        }
    };
    std::vector<std::jthread> threads;
    for (int i = 0; i < 4; ++i) threads.emplace_back(count);
    threads.clear();
    EXPECT_EQ(server.cli({"GET", "n"}), std::to_string(sent));
}

TEST(ConnectionAge, costs_no_lock_while_each_password_is_good_for_one_login_only) {
    const RedisServer server{{"--user", "app", "on", "~*", "+@all"}};
    std::atomic<int> logins{0};
    const auto new_password = [&] {
        const std::string password = "token-" + std::to_string(++logins);
        server.command({"ACL", "SETUSER", "app", "resetpass", ">" + password});
        return RedisCredentials{"app", password};
    };
    DistributedLock locks{
        HiredisConnection{server.url(), {.credentials = new_password, .max_connection_age = 200ms}},
        unhurried};
    auto guard = locks.lock("job", {.ttl = 3s});
    const TimePoint first_end = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return logins >= 3 && guard.valid_until() > first_end; }, patience));
    EXPECT_TRUE(guard.held());
    EXPECT_TRUE(guard.release());
}

TEST(ConnectionAge, leaves_the_old_connection_in_use_until_the_server_has_room_for_the_new_one) {
    const RedisServer server;
    RawClient control = server.control();
    HiredisConnection connection{server.url(), {.max_connection_age = 2s}};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    control.command({"CONFIG", "SET", "maxclients", "2"});
    const auto was_refused = [&] {
        EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
        return !contains(control.command({"INFO", "stats"}).text(), "rejected_connections:0");
    };
    EXPECT_TRUE(poll_until(was_refused, patience));
    control.command({"CONFIG", "SET", "maxclients", "100"});
    ping_until_origin(connection, 2);
}

TEST(ConnectionAge, ends_the_old_connection_although_no_new_one_can_be_made) {
    const RedisServer server{{"--requirepass", "first"}};
    const std::string url = scheme() + ":first@127.0.0.1:" + std::to_string(server.port());
    RawClient control = server.control();
    HiredisConnection connection{url, {.max_connection_age = 200ms}};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    control.command({"CONFIG", "SET", "requirepass", "second"});
    EXPECT_TRUE(
        poll_until([&] { return is_not_sent(run(connection, {"PING"}), Errc::wrong_password); }, patience));
    control.command({"CONFIG", "SET", "requirepass", "first"});
    EXPECT_EQ(insist(connection, {"PING"}), Reply::status("PONG"));
}

}  // namespace
}  // namespace kunci::test
