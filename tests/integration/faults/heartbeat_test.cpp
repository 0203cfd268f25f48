// Who gets a heartbeat, and who does not. tests/integration/promises/lost_keys_test.cpp has what it is for.
#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/monitor.hpp"
#include "support/recording_observer.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <vector>

namespace kunci::test::heartbeat {

using namespace std::chrono_literals;

/// It has an address, but does not say that it allows a heartbeat.
struct OwnConnection {
    Outcome execute(const Command& command, Deadline deadline) { return inner.execute(command, deadline); }
    [[nodiscard]] std::string address() const { return inner.address(); }

    HiredisConnection inner;
};

struct OwnConnectionWithHeartbeat : OwnConnection {
    static constexpr bool allows_heartbeat = true;
};
static_assert(!HeartbeatConnection<OwnConnection> && HeartbeatConnection<OwnConnectionWithHeartbeat>);

TEST(Heartbeat, is_not_sent_where_it_is_not_wanted) {
    const RedisServer server;
    auto usual = client(server);
    auto thrifty = client(server, {.operation_timeout = 10s, .heartbeat = false});
    DistributedLock own{OwnConnection{HiredisConnection{server.url()}}, unhurried};
    std::vector<LockGuard> guards;
    guards.push_back(usual.lock("not refreshed", {.auto_refresh = false}));
    guards.push_back(usual.lock("past its max_hold", {.max_hold = 1ms}));
    guards.push_back(thrifty.lock("turned off"));
    guards.push_back(own.lock("own connection"));
    const LockToken token = usual.acquire("token");
    EXPECT_TRUE(usual.lock("short").release());
    Monitor monitor{server};
    let_pass(1300ms);
    EXPECT_EQ(monitor.stop(), std::vector<std::vector<std::string>>{});
}

TEST(Heartbeat, goes_over_a_connection_of_ones_own_that_allows_it) {
    const RedisServer server;
    DistributedLock locks{OwnConnectionWithHeartbeat{{HiredisConnection{server.url()}}}, unhurried};
    const LockGuard guard = locks.lock("k");
    server.command({"DEL", "lock:k"});
    EXPECT_TRUE(poll_until([&] { return !guard.held(); }, 1050ms + slack));
}

TEST(Heartbeat, leaves_the_events_of_regular_refreshes_at_their_times) {
    const RedisServer server;
    RecordingObserver observer;
    auto locks = client(server, {.operation_timeout = 10s, .observer = &observer});
    const LockGuard guard = locks.lock("k", {.ttl = 4500ms});
    const TimePoint first_end = guard.valid_until();
    ASSERT_TRUE(poll_until([&] { return guard.valid_until() > first_end; }, 1050ms + slack));
    ASSERT_TRUE(observer.await(Event::Kind::refreshed));
    const Duration held_for = observer.seen().at(1).event.held_for;
    EXPECT_GT(held_for, 1200ms) << repeat_if_stalled(100ms) << "it is not the heartbeat";
    EXPECT_LT(held_for, 1500ms + slack);
}

TEST(Heartbeat, reaches_each_master_of_a_cluster) {
    const Cluster cluster;
    auto locks = client(cluster.url());
    const std::string crowded = cluster.key_of_first();
    std::vector<LockGuard> others;
    for (int i = 0; i < 300; ++i) others.push_back(locks.lock("{lock:" + crowded + "}" + std::to_string(i)));
    const LockGuard first = locks.lock(cluster.name_on(cluster.second(), "a"));
    const LockGuard second = locks.lock(cluster.name_on(cluster.second(), "b"));
    cluster.second().command({"FLUSHALL"});
    EXPECT_TRUE(poll_until([&] { return !first.held() && !second.held(); }, 1050ms + slack));
    for (const LockGuard& each : others) ASSERT_TRUE(each.held());
}

}  // namespace kunci::test::heartbeat
