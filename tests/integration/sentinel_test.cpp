// HiredisConnection with a Sentinel URL. The sentinel is told of each switch, so no test waits for a failover.
// tests/integration/faults/failover_test.cpp has the real ones.

#include <kunci/hiredis.hpp>

#include "support/outcomes.hpp"
#include "support/process_facts.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/sentinel_group.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <future>
#include <optional>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class SentinelUrl : public ::testing::Test {
  protected:
    struct CountingListener final : FailoverListener {
        void on_failover() noexcept override { ++calls; }
        std::atomic<int> calls{0};
    };

    SentinelUrl() { sentinel.watch("m", first, 2); }  // alone, it never reaches that quorum

    [[nodiscard]] static std::string url_of(const std::string& hosts, const std::string& path = "m") {
        return (over_tls() ? "rediss+sentinel://" : "redis+sentinel://") + hosts + "/" + path;
    }
    [[nodiscard]] std::string url() const { return url_of(sentinel.address()); }
    [[nodiscard]] static std::string address_of(int port) { return "127.0.0.1:" + std::to_string(port); }

    /// Tells the sentinel of a failover, as another sentinel would.
    void switch_to(const RedisServer& master) {
        const std::string number = std::to_string(++epoch);
        sentinel.command({"PUBLISH", "__sentinel__:hello",
                          "127.0.0.1," + std::to_string(nobody.number()) + "," + std::string(40, 'a') + "," +
                              number + ",m,127.0.0.1," + std::to_string(master.port()) + "," + number});
    }

    RedisServer first;
    Sentinel sentinel;
    const ReservedPort nobody;
    int epoch = 0;
};

TEST_F(SentinelUrl, leads_to_the_master_and_names_it_from_then_on) {
    HiredisConnection connection{url_of(sentinel.address(), "m/2")};
    EXPECT_EQ(connection.address(), sentinel.address() + "/2 (m)");
    EXPECT_EQ(text(run(connection, {"SET", "k", "v"})), "OK");
    EXPECT_TRUE(contains(first.cli({"INFO", "keyspace"}), "db2:keys=1"));
    EXPECT_EQ(connection.address(), address_of(first.port()) + "/2 (m)");
}

TEST_F(SentinelUrl, switches_before_it_tells_its_listeners_and_tells_no_removed_one) {
    const RedisServer second;
    HiredisConnection connection{url()};
    CountingListener listener;
    CountingListener removed;
    connection.add_failover_listener(removed);
    connection.add_failover_listener(listener);
    connection.remove_failover_listener(removed);
    const Outcome before = run(connection, {"SET", "k", "old"});
    EXPECT_EQ(listener.calls, 0);

    switch_to(second);
    ASSERT_TRUE(poll_until([&] { return listener.calls == 1; }, patience));
    EXPECT_NE(run(connection, {"SET", "k", "new"}).origin(), before.origin());
    EXPECT_EQ(first.cli({"GET", "k"}), "old");
    EXPECT_EQ(second.cli({"GET", "k"}), "new");
    EXPECT_EQ(removed.calls, 0);
    connection.remove_failover_listener(listener);
}

TEST_F(SentinelUrl, ends_a_command_and_a_subscription_on_the_old_master_at_the_switch) {
    const RedisServer second;
    HiredisConnection connection{url()};
    HiredisConnection::Subscription subscription{connection};
    ASSERT_TRUE(subscription.subscribe("c", within(patience)));
    auto blocked = std::async(std::launch::async, [&] { return run(connection, {"BLPOP", "list", "0"}); });
    ASSERT_TRUE(
        poll_until([&] { return contains(first.cli({"INFO", "clients"}), "blocked_clients:1"); }, patience));

    switch_to(second);
    const Outcome outcome = blocked.get();
    EXPECT_TRUE(is_maybe_executed(outcome, Errc::connection_lost)) << text(outcome);
    EXPECT_TRUE(contains(text(outcome), "the server is no longer the master")) << text(outcome);
    const std::optional<Outcome> end = subscription.next(within(patience));
    EXPECT_TRUE(end && !end->has_reply());
}

TEST_F(SentinelUrl, gives_up_connecting_to_a_hung_master_at_the_switch) {
    const RedisServer second;
    HiredisConnection connection{url()};
    first.pause();
    auto pending = std::async(std::launch::async, [&] { return run(connection, {"SET", "k", "v"}); });
    ASSERT_TRUE(
        poll_until([&] { return contains(connection.address(), address_of(first.port())); }, patience));
    switch_to(second);
    EXPECT_EQ(text(pending.get()), "OK");
    EXPECT_EQ(second.cli({"GET", "k"}), "v");
    first.resume();
}

// flyerhzm/redis-sentinel#5
TEST_F(SentinelUrl, does_not_use_a_replica_even_if_that_would_take_writes) {
    first.command({"CONFIG", "SET", "replica-read-only", "no"});
    first.command({"REPLICAOF", "127.0.0.1", std::to_string(nobody.number())});
    first.command({"ACL", "SETUSER", "modest", "on", ">pw", "+set", "~*"});  // without ROLE
    HiredisConnection with_role{url()};
    HiredisConnection without_role{url_of("modest:pw@" + sentinel.address())};
    for (HiredisConnection* each : {&with_role, &without_role}) {
        const Outcome outcome = run(*each, {"SET", "k", "v"});
        EXPECT_TRUE(is_not_sent(outcome, Errc::read_only)) << text(outcome);
    }
    first.command({"REPLICAOF", "NO", "ONE"});
    for (HiredisConnection* each : {&with_role, &without_role})
        EXPECT_EQ(text(run(*each, {"SET", "k", "v"})), "OK");
}

TEST_F(SentinelUrl, logs_in_at_the_sentinel_with_its_own_account_and_the_documented_rights) {
    Sentinel guarded{"user default off\nuser admin on >admin +@all\nsentinel monitor m 127.0.0.1 " +
                     std::to_string(first.port()) +
                     " 2\nuser app on >for-sentinel +sentinel|master +sentinel|get-master-addr-by-name "
                     "+subscribe +unsubscribe &*"};
    first.command({"ACL", "SETUSER", "app", "on", ">for-master", "+@all", "~*"});
    const auto set_with = [&](const HiredisOptions& options) {
        HiredisConnection connection{url_of("app:for-master@" + guarded.address()), options};
        return run(connection, {"SET", "k", "v"});
    };
    EXPECT_EQ(text(set_with({.sentinel_user = "app", .sentinel_password = "for-sentinel"})), "OK");
    const auto credentials = [] { return RedisCredentials{.user = "app", .password = "for-sentinel"}; };
    EXPECT_EQ(text(set_with({.sentinel_credentials = credentials})), "OK");
    EXPECT_TRUE(
        contains(refusal("redis://127.0.0.1:1", {.sentinel_credentials = credentials}), "redis+sentinel://"));
    EXPECT_TRUE(contains(refusal("redis+sentinel://127.0.0.1:1/m",
                                 {.sentinel_password = "s3cret", .sentinel_credentials = credentials}),
                         "not both"));
    const Outcome without = set_with({});
    EXPECT_TRUE(is_not_sent(without, Errc::password_required));
    EXPECT_TRUE(contains(text(without), "set sentinel_password")) << text(without);
    const Outcome wrong = set_with({.sentinel_user = "app", .sentinel_password = "s3cret"});
    EXPECT_TRUE(is_not_sent(wrong, Errc::wrong_password)) << text(wrong);
    EXPECT_FALSE(contains(text(wrong), "s3cret"));
}

// redis/rueidis#1016
TEST_F(SentinelUrl, follows_a_switch_without_events_if_it_may_not_subscribe) {
    const RedisServer second;
    sentinel.command({"ACL", "SETUSER", "default", "-subscribe", "-unsubscribe"});
    HiredisConnection connection{url()};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    switch_to(second);
    EXPECT_TRUE(
        poll_until([&] { return contains(connection.address(), address_of(second.port())); }, 1s + slack));
}

// redis/redis-py#460
TEST_F(SentinelUrl, asks_again_at_once_when_the_master_says_readonly) {
    const RedisServer second;
    sentinel.command({"ACL", "SETUSER", "default", "-subscribe", "-unsubscribe"});
    HiredisConnection connection{url()};
    EXPECT_EQ(text(run(connection, {"SET", "k", "v"})), "OK");
    switch_to(second);
    first.command({"REPLICAOF", "127.0.0.1", std::to_string(nobody.number())});
    EXPECT_TRUE(poll_until([&] { return text(run(connection, {"SET", "k", "v"})) == "OK"; }, 200ms + slack));
}

TEST_F(SentinelUrl, with_an_unknown_name_is_misconfigured_without_any_wait) {
    Locks locks = client(url_of(sentinel.address() + "," + address_of(nobody.number()), "other"));
    try {
        static_cast<void>(locks.lock("k", {.wait_timeout = 1h}));
        ADD_FAILURE() << "granted";
    } catch (const Error& error) {
        EXPECT_EQ(error.errc(), Errc::no_such_master);
        EXPECT_EQ(error.code(), Errc::misconfigured);
        EXPECT_TRUE(contains(error.what(), "no master named 'other'")) << error.what();
    }
}

TEST_F(SentinelUrl, that_leads_to_a_redis_says_so) {
    HiredisConnection connection{url_of(address_of(first.port()))};
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome, Errc::misconfigured));
    EXPECT_TRUE(contains(text(outcome), "it is not a sentinel")) << text(outcome);
}

TEST_F(SentinelUrl, says_what_each_sentinel_did_and_works_as_soon_as_one_is_back) {
    HiredisConnection connection{url_of(sentinel.address() + "," + address_of(nobody.number()))};
    sentinel.kill();
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome, Errc::unreachable));
    for (const std::string& each : {sentinel.address(), address_of(nobody.number())})
        EXPECT_TRUE(contains(text(outcome), "sentinel " + each + ": connect: Connection refused"))
            << text(outcome);
    sentinel.restart();
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
}

TEST_F(SentinelUrl, keeps_the_deadline_and_closes_at_once_while_the_sentinel_hangs) {
    sentinel.pause();
    std::optional<HiredisConnection> connection{std::in_place, url()};
    const TimePoint begun = SteadyClock::now();
    const Outcome outcome = connection->execute(make({"PING"}), within(100ms));
    EXPECT_TRUE(is_not_sent(outcome, Errc::unreachable)) << text(outcome);
    connection.reset();
    EXPECT_LT(SteadyClock::now() - begun, 150ms + slack);
}

TEST_F(SentinelUrl, names_the_address_of_a_master_that_cannot_be_reached) {
    first.kill();
    HiredisConnection connection{url()};
    const Outcome outcome = run(connection, {"PING"});
    EXPECT_TRUE(is_not_sent(outcome, Errc::connection_refused));
    EXPECT_TRUE(contains(text(outcome), address_of(first.port()) + "/0 (m)")) << text(outcome);
}

TEST_F(SentinelUrl, has_no_thread_before_its_first_command_and_leaves_nothing_behind) {
    const std::size_t descriptors = open_descriptors();
    const std::size_t threads = threads_of_this_process();
    {
        HiredisConnection connection{url()};
        EXPECT_LE(threads_of_this_process(), threads);
        EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    }
    EXPECT_EQ(open_descriptors(), descriptors);
}

TEST(SentinelOptions, are_refused_with_any_other_url) {
    EXPECT_TRUE(
        contains(refusal("redis://127.0.0.1:1", {.sentinel_password = "s3cret"}), "redis+sentinel://"));
    EXPECT_TRUE(contains(refusal("redis://127.0.0.1:1", {.sentinel_user = "app"}), "redis+sentinel://"));
}

}  // namespace
}  // namespace kunci::test
