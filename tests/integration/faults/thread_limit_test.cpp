// A process that can start no further thread, as at the limit of its container.
#include <kunci/hiredis.hpp>

#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/no_thread_starts.hpp"
#include "support/outcomes.hpp"
#include "support/sentinel_group.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <string>

namespace kunci::test::thread_limit {
namespace {

using namespace std::chrono_literals;

void expect_no_thread(const Outcome& outcome) {
    EXPECT_TRUE(is_not_sent(outcome)) << text(outcome);
    EXPECT_PRED2(contains, text(outcome), "no thread");
}

/// A command must fail with the reason, and the same connection must work once threads start again.
void expect_failure_and_recovery(HiredisConnection connection) {
    {
        const NoThreadStarts at_the_limit;
        expect_no_thread(run(connection, {"PING"}));
    }
    EXPECT_EQ(insist(connection, {"PING"}).text(), "PONG");
}

TEST(ThreadLimit, is_reported_by_the_look_up_of_a_name) {
    const RedisServer server;
    expect_failure_and_recovery(HiredisConnection{"redis://localhost:" + std::to_string(server.port())});
}

TEST(ThreadLimit, is_reported_with_a_callback_for_credentials) {
    const RedisServer server{{"--requirepass", "secret"}};
    HiredisOptions options;
    options.credentials = [] { return RedisCredentials{.password = "secret"}; };
    expect_failure_and_recovery(HiredisConnection{server.url(), options});
}

TEST(ThreadLimit, is_reported_with_a_max_connection_age) {
    const RedisServer server;
    expect_failure_and_recovery(HiredisConnection{server.url(), {.max_connection_age = 1h}});
}

TEST(ThreadLimit, is_reported_with_sentinels) {
    const RedisServer master;
    const Sentinel sentinel{lagging_behind(SentinelGroup::name, master)};
    expect_failure_and_recovery(HiredisConnection{SentinelGroup::url_of({sentinel.port()})});
}

TEST(ThreadLimit, is_reported_with_a_cluster) {
    const Cluster cluster;
    expect_failure_and_recovery(HiredisConnection{cluster.url()});
}

TEST(ThreadLimit, is_reported_for_a_submitted_command) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    HiredisConnection::Calls calls;
    const auto ping = [&] {
        calls.submit(connection, Command{"PING"}, within(patience), 0);
        return calls.next(within(2 * patience)).value().outcome;
    };
    {
        const NoThreadStarts at_the_limit;
        expect_no_thread(ping());
    }
    EXPECT_EQ(text(ping()), "PONG");
}

}  // namespace
}  // namespace kunci::test::thread_limit
