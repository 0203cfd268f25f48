// Settings of the servers that cost locks are reported, and asking for them does no harm.
#include <kunci/engine/scripts/settings_script.hpp>

#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/monitor.hpp"
#include "support/recording_observer.hpp"
#include "support/sentinel_group.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <string>
#include <vector>

namespace kunci::test::unsafe_settings {

using namespace std::chrono_literals;
using Kind = Event::Kind;

class UnsafeSettings : public ::testing::Test {
  protected:
    /// Holds a lock until it has been refreshed twice, so that a warning would have come.
    void hold(Locks& locks, const std::string& name = "k") const {
        const std::size_t before = observer_.count(Kind::refreshed);
        const LockGuard guard = locks.lock(name, {.ttl = 900ms, .wait_timeout = 10s});
        EXPECT_TRUE(observer_.await(Kind::refreshed, before + 2)) << repeat_if_stalled(200ms);
    }

    [[nodiscard]] std::vector<std::string> details_of(Kind kind) const {
        std::vector<std::string> details;
        for (const auto& each : observer_.seen()) {
            if (each.event.kind == kind) details.push_back(each.detail);
        }
        return details;
    }

    RecordingObserver observer_;
    const ClientOptions observed_{.operation_timeout = 10s, .observer = &observer_};
};

TEST_F(UnsafeSettings, need_both_a_memory_limit_and_an_evicting_policy) {
    const RedisServer roomy{{"--maxmemory-policy", "allkeys-lru"}};
    const RedisServer limited{{"--maxmemory", "1gb"}};
    for (const RedisServer* server : {&roomy, &limited}) {
        Monitor monitor{*server};
        auto locks = client(*server, observed_);
        hold(locks);
        const auto is_question = [](const std::vector<std::string>& words) {
            return words.size() > 1 && words[1] == kunci::detail::scripts::eviction_policy.text;
        };
        EXPECT_EQ(std::ranges::count_if(monitor.stop(), is_question), 1);
    }
    EXPECT_EQ(observer_.count(Kind::unsafe_setting), 0U);
}

TEST_F(UnsafeSettings, stay_unknown_without_the_right_to_info) {
    const RedisServer server{{"--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru"}};
    server.command({"ACL", "SETUSER", "default", "-info"});
    auto locks = client(server, observed_);
    hold(locks);
    EXPECT_EQ(observer_.count(Kind::unsafe_setting), 0U);
    EXPECT_EQ(observer_.count(Kind::refresh_failed), 0U) << repeat_if_stalled(100ms);
}

TEST_F(UnsafeSettings, are_found_where_only_a_client_may_call_info) {
    const StandIn hosted{{{"INFO", Reply::string("# Memory\r\nmaxmemory_policy:volatile-lru\r\n")}},
                         {"--rename-command", "INFO", "not-for-scripts"}};
    auto locks = client(hosted.url(), observed_);
    hold(locks);
    ASSERT_EQ(observer_.count(Kind::unsafe_setting), 1U);
    EXPECT_TRUE(mentions(details_of(Kind::unsafe_setting)[0], "volatile-lru"));
}

TEST_F(UnsafeSettings, are_found_on_a_server_that_has_restarted_with_them) {
    RedisServer server{{"--maxmemory", "1gb", "--maxmemory-policy", "noeviction"}};
    auto locks = client(server, observed_);
    hold(locks);
    server.restart();
    server.command({"CONFIG", "SET", "maxmemory-policy", "volatile-ttl"});
    hold(locks);
    EXPECT_EQ(observer_.count(Kind::unsafe_setting), 1U);
}

TEST_F(UnsafeSettings, are_found_on_any_master_of_a_cluster) {
    const Cluster cluster;
    cluster.second().command({"CONFIG", "SET", "maxmemory", "1gb"});
    cluster.second().command({"CONFIG", "SET", "maxmemory-policy", "allkeys-lfu"});
    auto locks = client(cluster.url(), observed_);
    hold(locks, cluster.key_of_first());
    EXPECT_EQ(observer_.count(Kind::unsafe_setting), 0U);
    hold(locks, cluster.key_of_second());
    ASSERT_EQ(observer_.count(Kind::unsafe_setting), 1U);
    EXPECT_TRUE(mentions(details_of(Kind::unsafe_setting)[0], "allkeys-lfu"));
    EXPECT_TRUE(mentions(details_of(Kind::unsafe_setting)[0], "lock:" + cluster.key_of_second()));
}

TEST_F(UnsafeSettings, include_sentinels_that_wait_too_long_for_the_ttl) {
    RedisServer master;
    const Sentinel sentinel;
    sentinel.watch(SentinelGroup::name, master, 2);
    sentinel.command({"SENTINEL", "SET", SentinelGroup::name, "down-after-milliseconds", "5000"});
    auto locks = client(SentinelGroup::url_of({sentinel.port()}), observed_);
    {
        const LockGuard usual = locks.lock("usual", {.wait_timeout = 10s});
        const TimePoint first_end = usual.valid_until();
        ASSERT_TRUE(poll_until([&] { return usual.valid_until() > first_end; }, 10s));
    }
    EXPECT_EQ(observer_.count(Kind::unsafe_setting), 0U) << "the default ttl outlasts 5 s";

    hold(locks);
    ASSERT_EQ(observer_.count(Kind::unsafe_setting), 1U);
    EXPECT_TRUE(mentions(details_of(Kind::unsafe_setting)[0], "wait 5000 ms (down-after-milliseconds)"));

    const LockGuard guard = locks.lock("k", {.ttl = 900ms, .wait_timeout = 10s});
    master.kill();
    ASSERT_TRUE(observer_.await(Kind::lost));
    EXPECT_TRUE(mentions(details_of(Kind::lost).back(), "likely cause: the sentinels wait 5000 ms"));
    EXPECT_EQ(observer_.count(Kind::unsafe_setting), 1U);
}

}  // namespace kunci::test::unsafe_settings
