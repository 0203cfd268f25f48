// What networks do to a connection.
#include "support/actor.hpp"
#include "support/locks_on_redis.hpp"
#include "support/recording_observer.hpp"
#include "support/reserved_port.hpp"
#include "support/server_faults.hpp"
#include "support/wall_clock.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using Way = Relay::Way;
using Kind = Event::Kind;

std::string get(const RedisServer& server, const std::string& key) {
    return to_text(server.command({"GET", key}));
}

// redis/hiredis#306
TEST(Transport, never_reads_a_late_reply_as_the_answer_to_the_next_command) {
    const RedisServer server;
    Relay relay{server.port()};
    auto locks = client(relay, {.operation_timeout = 20ms});
    server.command({"SET", "lock:taken", "stranger", "PX", "600000"});
    relay.delay(Way::to_client, 0ms, 40ms);  // around the limit
    int late = 0;
    for (int i = 0; i < 60; ++i) {
        std::error_code error;
        const auto first = locks.try_acquire("k" + std::to_string(i), {.ttl = 60s}, error);
        late += !first && error ? 1 : 0;
        // Whatever came of that: this one is somebody else's.
        EXPECT_FALSE(locks.try_acquire("taken", {}, error));
    }
    EXPECT_GT(late, 5);
    EXPECT_EQ(get(server, "lock:taken"), "stranger");
}

// sewenew/redis-plus-plus#234
TEST(Transport, connects_again_without_a_word_when_the_server_closed_an_idle_connection) {
    const RedisServer server{{"--timeout", "1"}};
    auto locks = client(server);
    auto token = locks.acquire("held", {.ttl = 60s});
    const auto clients = [&] {
        return server.command({"CLIENT", "LIST", "TYPE", "normal"}).text().find(" addr=127.0.0.1:") !=
               std::string::npos;
    };
    ASSERT_TRUE(poll_until([&] { return !clients(); }, 10s));
    EXPECT_TRUE(locks.try_lock("k").was_free());
    ASSERT_TRUE(poll_until([&] { return !clients(); }, 10s));
    EXPECT_TRUE(locks.release(token));
}

// sewenew/redis-plus-plus#579
TEST(Transport, keeps_every_limit_on_a_link_that_has_gone_silent_also_after_it_connected_again) {
    const RedisServer server;
    Relay relay{server.port()};
    constexpr auto limit = 150ms;
    auto locks = client(relay, {.operation_timeout = limit});
    warm_up(locks);
    auto guard = locks.lock("k", {.ttl = 900ms, .wait_timeout = 10s});
    const std::size_t accepted_before = relay.accepted();
    relay.hold(Way::both);
    const auto expect_try_fails_in_time = [&] {
        std::error_code error;
        EXPECT_LT(time_of([&] { EXPECT_FALSE(locks.try_lock("other", {}, error).was_free()); }),
                  limit + slack);
        EXPECT_TRUE(error == Errc::maybe_executed || error == Errc::unreachable) << error.message();
    };
    expect_try_fails_in_time();
    ASSERT_TRUE(poll_until([&] { return guard.stop_token().stop_requested(); }, 5s));
    EXPECT_LE(SteadyClock::now() - guard.valid_until(), slack);
    const auto has_connected_twice = [&] {
        expect_try_fails_in_time();
        return relay.accepted() >= accepted_before + 2;
    };
    EXPECT_TRUE(poll_until(has_connected_twice, 30s));
    std::error_code error;
    EXPECT_LT(time_of([&] { EXPECT_FALSE(guard.release(error)); }), limit + slack);
}

/// What it takes to handle so long a key, on this machine and under a sanitizer, without any link.
std::chrono::nanoseconds time_to_handle(std::string_view key) {
    const ReservedPort nobody;
    auto to_nobody = client(scheme() + "127.0.0.1:" + std::to_string(nobody.number()));
    std::error_code error;
    const auto handling = time_of([&] { EXPECT_FALSE(to_nobody.try_lock(key, {}, error).was_free()); });
    EXPECT_TRUE(error == Errc::unreachable) << error.message();
    return handling;
}

// sewenew/redis-plus-plus#579
TEST(Transport, keeps_its_limit_though_nothing_can_be_written_any_more) {
    const RedisServer server;
    Relay relay{server.port()};
    const std::string large(8U << 20U, 'k');  // more than the buffers between here and there hold
    const auto handling = time_to_handle(large);
    const Duration limit = std::max<Duration>(2s, 4 * handling);
    auto locks = client(relay, {.operation_timeout = limit});
    warm_up(locks);
    relay.hold(Way::to_server);
    std::error_code error;
    const auto took = time_of([&] { EXPECT_FALSE(locks.try_lock(large, {}, error).was_free()); });
    EXPECT_TRUE(error == Errc::maybe_executed) << repeat_if_stalled(500ms) << error.message();
    EXPECT_LT(took, limit + 4 * handling + slack);
}

// PerlRedis/perl-redis#28
TEST(Transport, logs_in_and_selects_its_database_again_on_every_connection) {
    const RedisServer server{{"--requirepass", "secret"}};
    const auto url = scheme() + ":secret@127.0.0.1:" + std::to_string(server.port()) + "/5";
    RecordingObserver observer;
    auto locks = client(url, {.observer = &observer});
    auto waiters = client(url);
    auto guard = std::make_optional(locks.lock("k", {.ttl = 3s}));
    for (int i = 0; i < 3; ++i) {
        const auto refreshed = observer.count(Kind::refreshed);
        kill_connections(server);
        ASSERT_TRUE(observer.await(Kind::refreshed, refreshed + 1));
    }
    EXPECT_TRUE(guard->held());
    EXPECT_EQ(server.cli({"DBSIZE"}), "0") << "nothing is in database 0";
    auto control = server.control();
    control.command({"SELECT", "5"});
    EXPECT_GT(control.command({"PTTL", "lock:k"}).integer(), 0);
    EXPECT_FALSE(waiters.try_lock("k").was_free());
    guard.reset();
    EXPECT_TRUE(waiters.try_lock("k", {.wait_timeout = 5s}).was_free());
}

// redis/hiredis#165
TEST(Transport, takes_limits_of_any_length_at_their_word) {
    RedisServer server;
    for (const TimeSpan limit : {TimeSpan{0ms}, TimeSpan{-1ms}}) {
        EXPECT_THROW(client(server, {.operation_timeout = limit}), std::invalid_argument);
    }
    std::vector<Locks> clients;
    const std::vector<TimeSpan> limits{999us, 1ms, 500ms, 1500ms};
    for (const auto limit : limits) clients.push_back(client(server, {.operation_timeout = limit}));
    server.pause();
    for (std::size_t i = 0; i < limits.size(); ++i) {
        std::error_code error;
        const auto took =
            time_of([&] { EXPECT_FALSE(clients[i].try_lock("k", {.ttl = 30s}, error).was_free()); });
        EXPECT_GE(took, limits[i].value());
        EXPECT_LT(took, limits[i].value() + slack);
    }
    server.resume();
}

// redis/hiredis#165, hashicorp/consul#2399
TEST(Transport, limit_of_a_command_does_not_cut_a_wait_short) {
    RedisServer server;
    server.command({"SET", "lock:k", "stranger", "PX", "600000"});
    auto locks = client(server, {.operation_timeout = 100ms});
    const auto took = time_of([&] {
        const std::jthread restart{[&] {
            let_pass(1s);
            server.restart();  // without the stranger's key
        }};
        std::error_code error;
        EXPECT_TRUE(locks.lock("k", {.ttl = 10s, .wait_timeout = 1min}, error).was_free()) << error.message();
    });
    EXPECT_GE(took, 1s);
}

// redis/redis-rb#436
TEST(Transport, slow_name_server_holds_nobody_beyond_the_limit_and_loses_no_lock) {
    const RedisServer server;
    Relay relay{server.port()};
    WallClock shim;
    auto environment = shim.environment();
    environment.emplace_back("KUNCI_SLOW_NAMES=2000");
    Actor actor{scheme() + "localhost:" + std::to_string(relay.port()), environment};
    const auto took = time_of([&] {
        const auto answer = actor.ask("lock k 1000 700");
        EXPECT_NE(answer.find("name look-up: no answer"), std::string::npos) << answer;
    });
    EXPECT_LT(took, 700ms + slack);
    ASSERT_TRUE(poll_until([&] { return actor.ask("lock k 1500 500") == "locked"; }, 10s));
    relay.cut();  // the refresher has to connect again, and asks the name server for it
    let_pass(2s);
    EXPECT_EQ(actor.ask("held k"), "yes") << "by the addresses that it knew";
}

// redis/redis-rb#436
TEST(Transport, tries_all_addresses_of_a_name) {
    const RedisServer server;  // on 127.0.0.1 only, and localhost may be ::1 first
    auto locks = client(scheme() + "localhost:" + std::to_string(server.port()));
    EXPECT_TRUE(locks.try_lock("k").was_free());
}

// redis/hiredis#118
TEST(Transport, carries_keys_of_any_bytes_and_never_confuses_two) {
    const RedisServer server;
    auto locks = client(server, {.operation_timeout = 20s});
    auto others = client(server, {.operation_timeout = 20s});
    const std::vector<std::string> keys{"a b",
                                        "100%",
                                        std::string{"a\0b", 3},
                                        std::string{"a\0c", 3},
                                        "\r\n",
                                        "\xff",
                                        "k\xC3\xBCrzel",
                                        "{tag}x",
                                        "*3\r\n$3",
                                        "'\"\\",
                                        std::string(1U << 20U, 'x')};
    const TimeSpan ttl = 3s + 10 * time_to_handle(keys.back());
    std::vector<LockGuard> guards;
    for (const auto& key : keys) {
        guards.push_back(locks.lock(key, {.ttl = ttl}));
        EXPECT_EQ(server.command({"GET", "lock:" + key}).text(), guards.back().token().token());
        EXPECT_FALSE(others.try_lock(key).was_free());
    }
    EXPECT_EQ(server.command({"DBSIZE"}).integer(), static_cast<std::int64_t>(keys.size()));
    const TimePoint first_tenures_end = SteadyClock::now() + ttl.value();
    const auto refreshed = [&](const LockGuard& guard) { return guard.valid_until() > first_tenures_end; };
    ASSERT_TRUE(poll_until([&] { return std::ranges::all_of(guards, refreshed); }, 60s));
    for (auto& guard : guards) EXPECT_TRUE(guard.release());
    for (const auto& key : keys) EXPECT_TRUE(others.try_lock(key).was_free());
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
    EXPECT_THROW(static_cast<void>(locks.try_lock("")), std::invalid_argument);
}

}  // namespace
}  // namespace kunci::test
