// Each feature of kunci once, on whichever server KUNCI_TEST_REDIS_SERVER names.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "support/account.hpp"
#include "support/locks_on_redis.hpp"
#include "support/restart_grace.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <future>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class Features : public ::testing::Test {
  protected:
    [[nodiscard]] std::int64_t milliseconds_left() const {
        return server.command({"PTTL", "lock:k"}).integer();
    }

    RedisServer server;
    Locks locks = client(server);
    Locks others = client(server);
};

void lock_refresh_and_release(LockOperations& locks, bool fencing) {
    LockToken token = locks.acquire("k", {.ttl = 60s, .wait_timeout = 10s, .fencing = fencing});
    EXPECT_EQ(static_cast<bool>(token.fencing_token()), fencing);
    EXPECT_FALSE(locks.try_acquire("k", {.fencing = fencing}));
    EXPECT_TRUE(locks.refresh(token, 120s));
    EXPECT_TRUE(locks.release(token));
}

TEST_F(Features, a_lock_keeps_others_out_until_it_is_released) {
    LockGuard guard = locks.lock("k");
    EXPECT_EQ(server.cli({"GET", "lock:k"}), guard.token().token());
    EXPECT_FALSE(others.try_lock("k").was_free());
    EXPECT_TRUE(guard.release());
    EXPECT_TRUE(others.try_lock("k").was_free());
}

TEST_F(Features, a_waiter_gets_the_lock_when_it_is_released) {
    LockGuard guard = locks.lock("k");
    auto waiter = std::async(std::launch::async, [&] { return others.lock("k", {.wait_timeout = 60s}); });
    const auto has_asked_again = [&] { return server.executed("pttl") > 0; };  // the first try is a plain SET
    EXPECT_TRUE(poll_until(has_asked_again, 10s));
    EXPECT_EQ(waiter.wait_for(0s), std::future_status::timeout);
    EXPECT_TRUE(guard.release());
    EXPECT_TRUE(waiter.get().held());
}

TEST_F(Features, a_waiter_gets_the_lock_when_it_expires) {
    LockToken forgotten = locks.acquire("k", {.ttl = 300ms, .wait_timeout = 10s});
    const LockGuard next = others.lock("k", {.wait_timeout = 60s});
    EXPECT_GE(locks.now(), forgotten.valid_until());
    EXPECT_FALSE(locks.release(forgotten));
    EXPECT_EQ(server.cli({"GET", "lock:k"}), next.token().token());
}

TEST_F(Features, a_refresh_lengthens_a_lock_and_never_shortens_it) {
    LockToken token = locks.acquire("k", {.ttl = 60s});
    EXPECT_TRUE(locks.refresh(token, 10min));
    EXPECT_GT(milliseconds_left(), 500'000);
    EXPECT_TRUE(locks.refresh(token, 60s));
    EXPECT_GT(milliseconds_left(), 500'000);
}

TEST_F(Features, a_guard_refreshes_its_lock_and_notices_its_loss) {
    const LockGuard guard = locks.lock("k", {.ttl = 1500ms, .wait_timeout = 10s});
    const TimePoint at_first = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > at_first; }, 10s));
    server.command({"DEL", "lock:k"});
    EXPECT_TRUE(poll_until([&] { return guard.stop_token().stop_requested(); }, 10s));
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
}

TEST_F(Features, a_token_works_from_its_strings_in_another_client) {
    const LockToken token = locks.acquire("k", {.ttl = 60s});
    const LockToken forged{token.key(), "not the token"};
    EXPECT_FALSE(others.refresh(forged, 10min));
    EXPECT_FALSE(others.release(forged));
    const LockToken rebuilt{std::string{token.key()}, std::string{token.token()}};
    EXPECT_TRUE(others.refresh(rebuilt, 10min));
    EXPECT_GT(milliseconds_left(), 500'000);
    EXPECT_TRUE(others.release(rebuilt));
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
}

TEST_F(Features, hold_at_least_keeps_a_released_lock_taken) {
    EXPECT_TRUE(locks.lock("k", {.ttl = 60s, .hold_at_least = 10min}).release());
    EXPECT_GT(milliseconds_left(), 500'000);
    EXPECT_FALSE(others.try_lock("k").was_free());
}

TEST_F(Features, the_label_of_the_holder_is_on_the_server) {
    Locks labelled = client(server, {.operation_timeout = 10s, .label = "web-3:4711"});
    const LockGuard guard = labelled.lock("k");
    const std::string value = server.cli({"GET", "lock:k"});
    EXPECT_EQ(label_of(value), "web-3:4711");
}

TEST_F(Features, fencing_tokens_rise_even_if_their_counter_is_lost) {
    const auto next_token = [&] { return locks.lock("k", {.fencing = true}).fencing_token().value(); };
    const auto first = next_token();
    const auto second = next_token();
    EXPECT_GT(second, first);
    EXPECT_EQ(server.cli({"GET", "fence:{lock:k}"}), std::to_string(second));
    server.command({"FLUSHALL"});
    EXPECT_GT(next_token(), second);
}

TEST_F(Features, a_fenced_store_refuses_an_earlier_holder) {
    FencedStore store{HiredisConnection{server.url()}, 10s};
    const FencingToken earlier = locks.lock("k", {.fencing = true}).fencing_token();
    EXPECT_EQ(store.get("stock", earlier), std::nullopt);
    store.set("stock", "7", earlier);
    const FencingToken later = others.lock("k", {.fencing = true}).fencing_token();
    EXPECT_EQ(store.get("stock", later), "7");
    EXPECT_THROW(store.set("stock", "6", earlier), FencedOut);
    EXPECT_EQ(server.cli({"GET", "stock"}), "7");
}

TEST_F(Features, redlock_works_with_one_of_three_servers_dead) {
    const RedisServer second;
    const RedisServer third;
    Redlock<HiredisConnection> quorum{std::vector{server.url(), second.url(), third.url()}, unhurried};
    server.kill();
    lock_refresh_and_release(quorum, false);
    lock_refresh_and_release(quorum, true);
    EXPECT_TRUE(gone(second, "lock:k", 10s));
    EXPECT_TRUE(gone(third, "lock:k", 10s));
}

TEST_F(Features, a_lock_is_granted_while_the_client_asks_for_the_age_of_the_server) {
    const RestartGrace on;
    Locks careful = client(server.url());
    lock_refresh_and_release(careful, false);
}

TEST_F(Features, min_uptime_keeps_a_young_server_out_until_it_is_old_enough) {
    Locks demanding{HiredisConnection{server.url(), {.min_uptime = 1h}}, unhurried};
    std::error_code error;
    EXPECT_FALSE(demanding.try_lock("k", {}, error).was_free());
    EXPECT_EQ(error, Errc::too_young);
    Locks patient{HiredisConnection{server.url(), {.min_uptime = 1s}}, unhurried};
    EXPECT_TRUE(patient.lock("k", {.wait_timeout = 60s}).held());
}

TEST_F(Features, the_rights_for_locks_in_the_readme_are_enough) {
    Locks restricted = client(account(server, rights_for_locks));
    lock_refresh_and_release(restricted, false);
    EXPECT_TRUE(restricted.lock("k", {.hold_at_least = 10min}).release());
    EXPECT_FALSE(restricted.try_lock("k", {.wait_timeout = 150ms}).was_free());
}

TEST_F(Features, the_further_rights_in_the_readme_are_enough) {
    const std::string url = account(server, rights_for_everything, 1);
    Locks restricted{HiredisConnection{url, {.min_uptime = 1s}}, unhurried};
    lock_refresh_and_release(restricted, true);
    EXPECT_NE(server.cli({"INFO", "keyspace"}).find("db1:keys=1"), std::string::npos);
}

TEST_F(Features, the_rights_for_the_hand_off_in_the_readme_are_enough) {
    const std::string url = account(server, rights_for_locks + ' ' + rights_for_hand_off);
    server.command({"ACL", "SETUSER", "worker", channels_for_hand_off});
    Locks holder = client(url);
    Locks waiter = client(url);
    const LockToken token = holder.acquire("k", {.ttl = 10min});
    auto waiting = std::async(std::launch::async, [&] {
        return waiter.try_lock("k", {.wait_timeout = 20s, .retry_interval = 1min}).was_free();
    });
    EXPECT_TRUE(poll_until([&] { return server.cli({"EXISTS", "waiters:{lock:k}"}) == "1"; }, 20s));
    EXPECT_TRUE(holder.release(token));
    EXPECT_TRUE(waiting.get()) << "its next poll is too late, so a message must wake it";
    EXPECT_TRUE(server.command({"ACL", "LOG"}).elements().empty());
}

TEST_F(Features, a_lock_outlives_script_flush) {
    for (const bool fencing : {false, true, true}) {
        forget_scripts(server);
        LockToken token = locks.acquire("k", {.fencing = fencing});
        forget_scripts(server);
        EXPECT_TRUE(locks.refresh(token, 60s));
        forget_scripts(server);
        EXPECT_TRUE(locks.release(token));
    }
}

}  // namespace
}  // namespace kunci::test
