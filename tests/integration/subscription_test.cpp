// HiredisConnection::Subscription keeps the contract of SubscribingConnection.

#include <kunci/hiredis.hpp>

#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/over_tls.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "support/reserved_port.hpp"
#include "support/slack.hpp"
#include "support/temporary_directory.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <vector>

namespace kunci::test::subscribing {

using namespace std::chrono_literals;
using Listener = HiredisConnection::Subscription;

[[nodiscard]] bool has_ended(Listener& listener) {
    const std::optional<Outcome> outcome = listener.next(within(patience));
    return outcome && !outcome->has_reply();
}

[[nodiscard]] bool listeners_reach(const RedisServer& server, int count) {
    const std::string expected = "news\n" + std::to_string(count);
    return poll_until([&] { return server.cli({"PUBSUB", "NUMSUB", "news"}) == expected; }, patience);
}

/// Several messages arrive in one read, and one needs several reads.
void expect_messages_in_order(const RedisServer& server, HiredisConnection& connection) {
    Listener listener{connection};
    ASSERT_TRUE(listener.subscribe("news", within(patience)));
    const std::vector<std::string> messages{"one", "", std::string{"\0\r\n\xff", 4},
                                            std::string(100'000, 'x'), "last"};
    server.command({"PUBLISH", "other", "not for it"});
    for (const std::string& each : messages) EXPECT_EQ(server.cli({"PUBLISH", "news", each}), "1");
    for (const std::string& each : messages) {
        const std::optional<Outcome> outcome = listener.next(within(patience));
        ASSERT_TRUE(outcome && outcome->has_reply());
        EXPECT_TRUE(outcome->reply() == Reply::string(each)) << "the message of " << each.size() << " bytes";
    }
    EXPECT_EQ(text(run(connection, {"ECHO", "free"})), "free");
}

/// `close()` ends a call of `next()` on another thread.
void expect_close_to_end_the_wait(HiredisConnection& connection) {
    Listener listener{connection};
    ASSERT_TRUE(listener.subscribe("news", within(patience)));
    auto ended = std::async(std::launch::async, [&] { return has_ended(listener); });
    ASSERT_EQ(ended.wait_for(50ms), std::future_status::timeout);
    listener.close();
    EXPECT_LT(time_of([&] { EXPECT_TRUE(ended.get()); }), 50ms + slack);
    EXPECT_TRUE(has_ended(listener));
}

class Subscription : public ::testing::Test {
  protected:
    const RedisServer server_;
    Relay relay_{server_.port()};
    HiredisConnection connection_{relay_.url()};
};

TEST_F(Subscription, gives_the_messages_of_its_channel_in_order) {
    expect_messages_in_order(server_, connection_);
}

TEST_F(Subscription, connects_when_it_subscribes_and_ends_with_its_destructor) {
    {
        Listener listener{connection_};
        EXPECT_EQ(text(run(connection_, {"PING"})), "PONG");
        EXPECT_EQ(relay_.accepted(), 1U);
        ASSERT_TRUE(listener.subscribe("news", within(patience)));
        EXPECT_EQ(relay_.accepted(), 2U);
        EXPECT_TRUE(listeners_reach(server_, 1));
    }
    EXPECT_TRUE(listeners_reach(server_, 0));
    EXPECT_EQ(text(run(connection_, {"PING"})), "PONG");
    EXPECT_EQ(relay_.accepted(), 2U);
}

TEST_F(Subscription, returns_nothing_at_the_deadline_and_goes_on) {
    Listener listener{connection_};
    ASSERT_TRUE(listener.subscribe("news", within(patience)));
    const auto took = time_of([&] { EXPECT_FALSE(listener.next(within(50ms))); });
    EXPECT_GE(took, 50ms);
    EXPECT_LT(took, 50ms + slack);
    // Most deadlines fall into the middle of this message.
    relay_.trickle(Relay::Way::to_client, 4, 10ms);
    server_.command({"PUBLISH", "news", "slowly"});
    std::optional<Outcome> outcome;
    ASSERT_TRUE(poll_until([&] { return (outcome = listener.next(within(2ms))).has_value(); }, patience));
    EXPECT_EQ(text(*outcome), "slowly");
}

TEST_F(Subscription, reports_its_end_after_the_last_message_and_does_not_subscribe_again) {
    Listener listener{connection_};
    ASSERT_TRUE(listener.subscribe("news", within(patience)));
    server_.command({"PUBLISH", "news", "last"});
    EXPECT_EQ(server_.cli({"CLIENT", "KILL", "TYPE", "pubsub"}), "1");
    EXPECT_EQ(text(listener.next(within(patience)).value()), "last");
    EXPECT_TRUE(has_ended(listener));
    EXPECT_TRUE(has_ended(listener));
    EXPECT_EQ(relay_.accepted(), 1U);
}

TEST_F(Subscription, ends_at_a_message_that_is_too_large_and_says_so) {
    Listener listener{connection_};
    ASSERT_TRUE(listener.subscribe("news", within(patience)));
    server_.command({"PUBLISH", "news", std::string(2'000'000, 'x')});
    const Outcome outcome = listener.next(within(patience)).value();
    ASSERT_TRUE(is_maybe_executed(outcome, Errc::bad_reply));
    EXPECT_TRUE(contains(text(outcome), "larger than the limit of 1048576 bytes")) << text(outcome);
    EXPECT_TRUE(listeners_reach(server_, 0));
}

TEST_F(Subscription, is_closed_by_another_thread_while_it_waits_for_a_message) {
    expect_close_to_end_the_wait(connection_);
}

TEST_F(Subscription, is_closed_by_another_thread_while_it_waits_for_the_confirmation) {
    Listener listener{connection_};
    relay_.hold(Relay::Way::to_client);
    auto subscribed =
        std::async(std::launch::async, [&] { return listener.subscribe("news", within(patience)); });
    ASSERT_TRUE(poll_until([&] { return relay_.requests() > 0; }, patience));
    listener.close();
    EXPECT_LT(time_of([&] { EXPECT_FALSE(subscribed.get()); }), 50ms + slack);
    EXPECT_TRUE(has_ended(listener));
}

TEST_F(Subscription, does_not_connect_once_it_is_closed) {
    Listener listener{connection_};
    listener.close();
    EXPECT_FALSE(listener.subscribe("news", within(patience)));
    EXPECT_EQ(text(run(connection_, {"PING"})), "PONG");
    EXPECT_EQ(relay_.accepted(), 1U);
}

TEST_F(Subscription, fails_at_the_deadline_if_the_server_does_not_confirm) {
    Listener listener{connection_};
    relay_.drop(Relay::Way::to_client);
    const auto took = time_of([&] { EXPECT_FALSE(listener.subscribe("news", within(100ms))); });
    EXPECT_GE(took, 100ms);
    EXPECT_LT(took, 100ms + slack);
}

TEST_F(Subscription, fails_at_once_if_nobody_listens_or_the_server_refuses) {
    const auto fails = [&] { EXPECT_FALSE(Listener{connection_}.subscribe("news", within(patience))); };
    relay_.refuse();
    EXPECT_LT(time_of(fails), slack);
    relay_.accept();
    server_.command({"ACL", "SETUSER", "default", "-subscribe"});
    EXPECT_LT(time_of(fails), slack);
}

TEST(SubscriptionInCluster, tries_a_master_again_until_it_confirms_and_ends_with_any_master) {
    const Cluster cluster;
    HiredisConnection connection{cluster.url()};
    Listener listener{connection};
    cluster.first().require({"ACL", "SETUSER", "default", "-subscribe"});
    ASSERT_TRUE(listener.subscribe("news", within(patience)));
    ASSERT_TRUE(poll_until([&] { return cluster.errors("NOPERM") >= 3; }, patience));
    EXPECT_EQ(cluster.second().cli({"PUBLISH", "news", "meanwhile"}), "1");
    EXPECT_EQ(text(listener.next(within(patience)).value()), "meanwhile");

    cluster.first().require({"ACL", "SETUSER", "default", "+subscribe"});
    ASSERT_TRUE(listeners_reach(cluster.first(), 1));
    EXPECT_EQ(cluster.first().cli({"PUBLISH", "news", "once"}), "1");
    EXPECT_EQ(text(listener.next(within(patience)).value()), "once");
    EXPECT_EQ(cluster.second().executed("subscribe"), 1U);
    cluster.first().require({"CLIENT", "KILL", "TYPE", "pubsub"});
    EXPECT_TRUE(has_ended(listener));

    for (const ClusterNode* master : {&cluster.first(), &cluster.second()}) {
        Listener complete{connection};
        ASSERT_TRUE(complete.subscribe("news", within(patience)));
        master->require({"CLIENT", "KILL", "TYPE", "pubsub"});
        EXPECT_TRUE(has_ended(complete));
    }
}

TEST(SubscriptionLogin, uses_the_password_of_the_url) {
    const RedisServer server{{"--requirepass", "secret"}};
    const std::string address = "@127.0.0.1:" + std::to_string(server.port()) + "/3";
    HiredisConnection right{scheme() + ":secret" + address};
    expect_messages_in_order(server, right);
    HiredisConnection wrong{scheme() + ":guess" + address};
    EXPECT_FALSE(Listener{wrong}.subscribe("news", within(patience)));
}

TEST(SubscriptionLogin, does_not_call_the_credentials_function_while_the_connection_does) {
    const RedisServer server{{"--requirepass", "secret"}};
    std::atomic<int> calls{0};
    std::atomic<int> running{0};
    const auto credentials = [&] {
        EXPECT_EQ(++running, 1);
        if (++calls == 1) {
            // Both are connected then, so the other one wants its credentials.
            EXPECT_TRUE(poll_until([&] { return over_tls() || tcp_clients(server) == 2; }, patience));
            let_pass(100ms);
        }
        --running;
        return RedisCredentials{.password = "secret"};
    };
    HiredisConnection connection{server.url(), {.credentials = credentials}};
    Listener listener{connection};
    auto subscribed =
        std::async(std::launch::async, [&] { return listener.subscribe("news", within(patience)); });
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    EXPECT_TRUE(subscribed.get());
    EXPECT_EQ(calls, 2);
}

#ifdef KUNCI_TLS
TEST(SubscriptionLogin, speaks_tls_and_checks_the_certificate) {
    const TemporaryDirectory directory;
    const std::string own = directory.file("own");
    const std::string other = directory.file("other");
    for (const std::string& path : {own, other}) Certificate{Certificate::Content{}}.write(path);
    const ReservedPort port;
    const RedisServer server{tls_options(port.number(), own, own)};
    const std::string url = "rediss://127.0.0.1:" + std::to_string(port.number());
    HiredisConnection trusting{url, {.tls_ca_file = own + ".crt"}};
    expect_close_to_end_the_wait(trusting);
    ASSERT_TRUE(listeners_reach(server, 0));
    expect_messages_in_order(server, trusting);
    HiredisConnection distrusting{url, {.tls_ca_file = other + ".crt"}};
    EXPECT_FALSE(Listener{distrusting}.subscribe("news", within(patience)));
}
#endif

}  // namespace kunci::test::subscribing
