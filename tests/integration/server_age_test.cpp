// How a connection learns the age of its server, for the restart grace and for HiredisOptions::min_uptime.

#include <kunci/batch_mutex.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/testing/manual_clock.hpp>

#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/redis_server.hpp"
#include "support/restart_grace.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <future>
#include <mutex>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test::server_age {
namespace {

using namespace std::chrono_literals;

/// Sends a SET that is marked as an acquire.
Outcome acquire(HiredisConnection& connection, const std::string& key = "k") {
    Command set{"SET"};
    set.set_grant_test([](const Reply& reply) { return reply.text() == "OK"; }).add_key(key).add("v");
    return connection.execute(set, within(patience));
}

TEST(ServerAge, is_asked_once_for_each_session_and_only_before_an_acquire) {
    const RestartGrace on;
    const RedisServer server;
    HiredisConnection connection{server.url()};
    EXPECT_EQ(run(connection, {"PING"}).restart_grace(), 0s);
    EXPECT_EQ(server.executed("eval"), 0U);
    for (std::size_t session = 1; session <= 2; ++session) {
        for (int i = 0; i < 3; ++i) {
            const Outcome outcome = acquire(connection);
            EXPECT_EQ(text(outcome), "OK");
            EXPECT_GT(outcome.restart_grace(), 0s) << repeat_if_stalled(500ms);
            EXPECT_LE(outcome.restart_grace(), 1500ms);
        }
        EXPECT_EQ(server.executed("eval"), session);
        connection.reconnect();
    }
}

TEST(ServerAge, is_asked_without_a_round_trip_of_its_own) {
    const RestartGrace on;
    const RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_EQ(text(run(connection, {"PING"})), "PONG");
    const auto writes = [&] {
        const std::string info = server.cli({"INFO", "stats"});
        return std::stoi(std::string{info_field(info, "total_writes_processed").value()});
    };
    const int start = writes();
    const int of_asking = writes() - start;
    ASSERT_EQ(text(acquire(connection)), "OK");
    EXPECT_EQ(writes() - start - 2 * of_asking, 1) << "both replies leave the server in one write";
}

TEST(ServerAge, does_not_matter_for_a_user_or_a_server_without_info) {
    const RestartGrace on;
    const RedisServer server;
    server.cli({"ACL", "SETUSER", "worker", "on", ">pw", "~*", "+@all", "-info"});
    const RedisServer without{{"--rename-command", "INFO", ""}};
    for (const std::string& url :
         {scheme() + "worker:pw@127.0.0.1:" + std::to_string(server.port()), without.url()}) {
        HiredisConnection connection{url};
        const Outcome outcome = acquire(connection);
        EXPECT_EQ(text(outcome), "OK") << url;
        EXPECT_EQ(outcome.restart_grace(), 0s) << url;
    }
}

TEST(ServerAge, keeps_a_rival_out_until_a_restarted_master_of_a_cluster_has_told_its_holder) {
    const Cluster cluster{{.masters = 2, .arguments = {"--cluster-require-full-coverage", "no"}}};
    Locks holder = client(cluster.url());
    const LockGuard guard = holder.lock(cluster.key_of_first(), {.ttl = 5min, .wait_timeout = 20s});
    const TimePoint before = SteadyClock::now();
    cluster.first().kill();
    cluster.first().restart();
    const RestartGrace on;
    Locks rival = client(cluster.url());
    const LockGuard next = rival.lock(cluster.key_of_first(), {.wait_timeout = 20s});
    EXPECT_FALSE(guard.held()) << repeat_if_stalled(200ms);
    EXPECT_GE(SteadyClock::now() - before, 2s + 1500ms) << "the master refuses all keys for 2 s";
}

TEST(ServerAge, makes_no_thread_of_a_batch_mutex_fail) {
    const RestartGrace on;
    const RedisServer server;
    Locks locks = client(server.url());
    BatchMutex mutex{locks, "k"};
    std::vector<std::future<bool>> threads;
    for (int i = 0; i < 6; ++i) {
        threads.push_back(std::async(std::launch::async, [&] {
            const std::unique_lock lock{mutex, 700ms};
            let_pass(10ms);  // so that single tries would meet
            return lock.owns_lock();
        }));
    }
    for (auto& each : threads) EXPECT_TRUE(each.get()) << repeat_if_stalled(200ms);
}

TEST(ServerAge, delays_no_client_whose_clock_only_a_test_moves) {
    const RestartGrace on;
    const RedisServer server;
    testing::ManualClock clock;
    DistributedLock locks{HiredisConnection{server.url()}, clock};
    auto was_free = std::async(std::launch::async, [&] { return locks.try_lock("k").was_free(); });
    EXPECT_EQ(was_free.wait_for(patience), std::future_status::ready);
    // Ends the call if it does wait.
    while (was_free.wait_for(1ms) != std::future_status::ready) clock.advance(1s);
    EXPECT_TRUE(was_free.get());
}

TEST(ServerAge, has_a_switch_that_takes_only_on_and_off) {
    const RedisServer server;
    {
        const RestartGrace off{"off"};
        HiredisConnection connection{server.url()};
        EXPECT_EQ(acquire(connection).restart_grace(), 0s);
        EXPECT_EQ(server.executed("eval"), 0U);
    }
    {
        const RestartGrace unset{""};
        HiredisConnection connection{server.url()};
        EXPECT_GT(acquire(connection).restart_grace(), 0s) << repeat_if_stalled(500ms);
    }
    const RestartGrace mistyped{"0"};
    EXPECT_TRUE(contains(refusal(server.url()), "KUNCI_RESTART_GRACE must be on or off, not \"0\""));
}

TEST(ServerAge, below_min_uptime_keeps_the_locks_that_a_restart_has_kept) {
    RedisServer server;
    Locks locks{HiredisConnection{server.url(), {.min_uptime = 1h}}, unhurried};
    LockToken token = Locks{HiredisConnection{server.url()}, unhurried}.acquire("kept");
    server.command({"SAVE"});
    server.restart();
    EXPECT_TRUE(locks.refresh(token, 30s));
    EXPECT_TRUE(locks.release(token));
    std::error_code error;
    EXPECT_FALSE(locks.try_lock("kept", {}, error).was_free());
    EXPECT_EQ(error, Errc::too_young);
}

TEST(ServerAge, below_min_uptime_lets_no_guard_of_a_redlock_claim_the_server) {
    std::array<RedisServer, 3> servers;
    std::vector<HiredisConnection> connections;
    connections.emplace_back(servers[0].url(), HiredisOptions{.min_uptime = 1h});
    for (const std::size_t i : {1U, 2U}) connections.emplace_back(servers.at(i).url());
    Redlock<HiredisConnection> locks{std::move(connections), unhurried};
    const LockGuard guard = locks.lock("k", {.ttl = 900ms, .wait_timeout = 10s});
    const TimePoint first_end = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > first_end + 300ms; }, patience))
        << repeat_if_stalled(200ms);
    EXPECT_EQ(servers[0].executed("set"), 0U);
}

}  // namespace
}  // namespace kunci::test::server_age
