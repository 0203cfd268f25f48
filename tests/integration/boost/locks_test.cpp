// Locks on Boost.Asio, over Boost.Redis and over hiredis.
#include <kunci/boost_redis.hpp>
#include <kunci/hiredis.hpp>

#include "integration/boost/event_loop.hpp"
#include "support/redis_server.hpp"

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/steady_timer.hpp>
#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
namespace net = boost::asio;
using net::awaitable;

/// What a handler was told about an acquire.
struct Attempt {
    net::cancellation_signal cancellation;
    std::optional<boost::system::error_code> error;
    AsyncLockGuard guard;
};

awaitable<void> wait_for_ever() {
    net::steady_timer timer{co_await net::this_coro::executor, 1h};
    co_await timer.async_wait(net::use_awaitable);
}

class BoostLocks : public testing::Test, public BoostLoop {
  protected:
    static std::shared_ptr<Attempt> begin(AsyncLockOperations& client, const std::string& key,
                                          const AsyncLockOptions& options) {
        auto attempt = std::make_shared<Attempt>();
        const auto handler = [attempt](boost::system::error_code error, AsyncLockGuard guard) {
            attempt->error = error;
            attempt->guard = std::move(guard);
        };
        client.lock(key, options, net::bind_cancellation_slot(attempt->cancellation.slot(), handler));
        return attempt;
    }
    std::shared_ptr<Attempt> await(std::shared_ptr<Attempt> attempt) {
        run_until([&] { return attempt->error.has_value(); });
        return attempt;
    }
    AsyncLockGuard lock(AsyncLockOperations& client, const std::string& key, AsyncLockOptions options = {}) {
        options.wait_timeout = patience;
        const auto attempt = await(begin(client, key, options));
        EXPECT_FALSE(*attempt->error) << attempt->error->message();
        return std::move(attempt->guard);
    }
    bool release(AsyncLockGuard& guard) {
        std::optional<bool> was_held;
        guard.release([&](boost::system::error_code error, bool held) { was_held = held && !error; });
        run_until([&] { return was_held.has_value(); });
        return *was_held;
    }
    [[nodiscard]] std::string keys() const { return server.cli({"DBSIZE"}); }

    RedisServer server;
    std::shared_ptr<boost::redis::connection> shared = connect(server.port());
    AsyncDistributedLock locks{context.get_executor(), BoostRedisConnection{shared}};
    AsyncDistributedLock over_hiredis{context.get_executor(), HiredisConnection{server.url()}};
};

TEST_F(BoostLocks, exclude_each_other_over_both_connections) {
    AsyncLockGuard first = lock(locks, "k");
    EXPECT_TRUE(first.held());
    EXPECT_TRUE(*await(begin(over_hiredis, "k", {}))->error == Errc::lock_held);
    const auto waiter = begin(over_hiredis, "k", {.wait_timeout = patience});
    EXPECT_TRUE(release(first));
    EXPECT_TRUE(await(waiter)->guard.held());
    EXPECT_TRUE(*await(begin(locks, "k", {}))->error == Errc::lock_held);
    EXPECT_TRUE(release(waiter->guard));
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
}

TEST_F(BoostLocks, a_guard_is_refreshed_and_its_destructor_releases) {
    {
        const AsyncLockGuard guard = lock(locks, "k", {.ttl = 3s});
        const TimePoint first = guard.valid_until();
        run_until([&] { return guard.valid_until() > first; });
    }
    const AsyncLockGuard next = lock(locks, "k", {.ttl = 1h});
    static_cast<void>(lock(locks, "other", {.ttl = 1h}));
    run_until([&] { return keys() == "1"; });
}

TEST_F(BoostLocks, with_lock_returns_the_result_and_releases_after_an_exception) {
    const auto count_keys = [&]() -> awaitable<std::string> { co_return keys(); };
    const auto fail = []() -> awaitable<std::string> { co_return std::string{}.substr(1); };
    const auto story = [&]() -> awaitable<void> {
        const std::string inside = co_await locks.with_lock("k", {}, count_keys());
        EXPECT_EQ(inside, "1");
        EXPECT_EQ(keys(), "0");
        co_await locks.with_lock("k", {}, fail());
    };
    EXPECT_THROW(run(story()), std::out_of_range);
    EXPECT_EQ(keys(), "0");
}

TEST_F(BoostLocks, a_stopped_server_costs_the_lock_and_cancels_the_work) {
    const auto work = [&]() -> awaitable<std::string> {
        server.pause();
        co_await wait_for_ever();
        co_return "";
    };
    const auto story = [&]() -> awaitable<void> {
        co_await locks.with_lock("k", {.ttl = 1s, .wait_timeout = patience}, work());
    };
    EXPECT_THROW(run(story()), LeaseLost);
    server.resume();
    EXPECT_TRUE(lock(locks, "k").held());
}

TEST_F(BoostLocks, fencing_tokens_rise_over_both_connections) {
    const FencingToken first = lock(locks, "k", {.fencing = true}).fencing_token();
    const FencingToken second = lock(over_hiredis, "k", {.fencing = true}).fencing_token();
    const FencingToken third = lock(locks, "k", {.fencing = true}).fencing_token();
    EXPECT_TRUE(FencingToken{} < first && first < second && second < third);
}

TEST_F(BoostLocks, scripts_are_sent_again_after_the_server_has_forgotten_them) {
    for (int round = 0; round < 3; ++round) {
        AsyncLockGuard guard = lock(locks, "k", {.fencing = true});
        server.cli({"SCRIPT", "FLUSH"});
        EXPECT_TRUE(release(guard));
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
    }
    EXPECT_NE(server.cli({"INFO", "errorstats"}).find("NOSCRIPT"), std::string::npos);
}

TEST_F(BoostLocks, an_error_reply_gives_its_own_code) {
    server.cli({"CONFIG", "SET", "maxmemory", "1"});
    const boost::system::error_code error = *await(begin(locks, "k", {}))->error;
    EXPECT_TRUE(error == Errc::out_of_memory) << error.message();
    EXPECT_TRUE(error == Errc::server_refused);
    EXPECT_FALSE(error == Errc::lock_held);
    EXPECT_FALSE(error == net::error::operation_aborted);
}

TEST_F(BoostLocks, without_a_server_an_acquire_fails_and_is_never_sent) {
    server.kill();
    const boost::system::error_code error = *await(begin(locks, "k", {}))->error;
    EXPECT_TRUE(error == Errc::unreachable) << error.message();
    server.restart();
    const AsyncLockGuard guard = lock(locks, "other");
    EXPECT_EQ(keys(), "1");
}

TEST_F(BoostLocks, a_restart_loses_the_lock_and_the_client_goes_on) {
    const AsyncLockGuard guard = lock(locks, "k", {.ttl = 2s});
    server.restart();
    run_until([&] { return guard.stop_token().stop_requested(); });
    EXPECT_FALSE(guard.held());
    EXPECT_TRUE(lock(locks, "k").held());
}

TEST_F(BoostLocks, a_cancelled_wait_has_the_code_of_asio_and_of_kunci) {
    const AsyncLockGuard holder = lock(over_hiredis, "k");
    const auto waiter = begin(locks, "k", {.wait_timeout = 1h});
    waiter->cancellation.emit(net::cancellation_type::total);
    const boost::system::error_code error = *await(waiter)->error;
    EXPECT_TRUE(error == net::error::operation_aborted);
    EXPECT_TRUE(error == std::errc::operation_canceled);
    EXPECT_TRUE(error == Errc::cancelled);
    EXPECT_TRUE(std::error_code{error} == Errc::cancelled);
    EXPECT_FALSE(error == Errc::lock_held);
}

TEST_F(BoostLocks, a_cancellation_at_any_step_leaves_no_key) {
    static_cast<void>(lock(locks, "connected"));
    int cancelled = 0;
    for (int i = 0; i < 300; ++i) {
        const auto attempt = begin(locks, "k" + std::to_string(i), {.ttl = 1h});
        for (int step = 0; step < i % 15; ++step) context.poll_one();
        attempt->cancellation.emit(net::cancellation_type::terminal);
        cancelled += *await(attempt)->error ? 1 : 0;
    }
    EXPECT_GT(cancelled, 0);
    static_cast<void>(lock(locks, "behind all others"));
    run_until([&] { return keys() == "0"; });
    EXPECT_GT(server.executed("set"), 2U);
}

TEST_F(BoostLocks, an_acquire_that_is_granted_after_its_timeout_is_released) {
    static_cast<void>(lock(locks, "connected"));
    run_until([&] { return keys() == "0"; });
    server.pause();
    const boost::system::error_code error = *await(begin(locks, "k", {.ttl = 1h}))->error;
    EXPECT_TRUE(error == Errc::maybe_executed) << error.message();
    server.resume();
    run_until([&] { return server.executed("set") >= 2 && keys() == "0"; });
}

TEST_F(BoostLocks, a_redlock_needs_two_of_three_servers) {
    std::array<RedisServer, 3> servers;
    std::vector<BoostRedisConnection> connections;
    for (const RedisServer& each : servers) connections.emplace_back(connect(each.port()));
    AsyncRedlock redlock{context.get_executor(), std::move(connections)};

    AsyncLockGuard guard = lock(redlock, "k", {.fencing = true});
    const FencingToken first = guard.fencing_token();
    EXPECT_TRUE(release(guard));
    servers[0].kill();
    guard = lock(redlock, "k", {.fencing = true});
    EXPECT_TRUE(first < guard.fencing_token());
    EXPECT_EQ(servers[1].cli({"EXISTS", "lock:k"}) + servers[2].cli({"EXISTS", "lock:k"}), "11");
    EXPECT_TRUE(release(guard));
    servers[1].kill();
    EXPECT_TRUE(*await(begin(redlock, "k", {}))->error);
    run_until([&] { return servers[2].cli({"EXISTS", "lock:k"}) == "0"; });
}

TEST_F(BoostLocks, a_redlock_notices_that_its_connections_lead_to_one_server) {
    AsyncRedlock redlock{context.get_executor(), std::vector(3, BoostRedisConnection{shared})};
    const boost::system::error_code error = *await(begin(redlock, "k", {}))->error;
    EXPECT_TRUE(error == Errc::misconfigured) << error.message();
}

TEST_F(BoostLocks, a_guard_may_outlive_the_event_loop) {
    std::shared_ptr<Attempt> attempt;
    std::weak_ptr<boost::redis::connection> watched;
    {
        BoostLoop loop;
        const auto connection = loop.connect(server.port());
        watched = connection;
        AsyncDistributedLock client{loop.context.get_executor(), BoostRedisConnection{connection}};
        attempt = begin(client, "k", {.wait_timeout = patience});
        loop.run_until([&] { return attempt->guard.held(); });
    }
    EXPECT_TRUE(watched.expired()) << "a connection must not outlive its io_context";
}

}  // namespace
}  // namespace kunci::test
