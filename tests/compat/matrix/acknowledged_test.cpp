// `HiredisOptions::acknowledged_by`. It stands here because the versions of Redis differ in what WAIT waits for.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "support/account.hpp"
#include "support/hot_lock.hpp"
#include "support/locks_on_redis.hpp"
#include "support/monitor.hpp"
#include "support/outcomes.hpp"
#include "support/relay.hpp"
#include "support/sentinel_group.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <future>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class AcknowledgedBy : public ::testing::Test {
  protected:
    [[nodiscard]] Locks needing(int replicas, const std::string& url = {}) const {
        return Locks{HiredisConnection{url.empty() ? master.url() : url, {.acknowledged_by = replicas}},
                     unhurried};
    }
    /// A command that counts as a grant, whatever its reply.
    [[nodiscard]] static Command grant(const std::string& key) {
        return make({"SET", key, "v"}).set_grant_test([](const Reply&) { return true; });
    }
    /// The replicas have 500 ms to confirm a grant. They miss that if the machine stands still.
    static void expect_confirmed(const Outcome& outcome) {
        EXPECT_EQ(text(outcome), "OK") << repeat_if_stalled(400ms);
    }
    void stall_replicas() {
        servers[1].pause();
        servers[2].pause();
    }
    void TearDown() override {
        servers[1].kill();
        servers[2].kill();
    }

    Replicas servers{2};
    RedisServer& master = servers[0];
};

TEST_F(AcknowledgedBy, grants_only_what_the_replicas_have) {
    Locks locks = needing(2, "unix://" + master.unix_socket_path());
    for (const bool fencing : {false, true}) {
        LockToken token = locks.acquire("k", {.ttl = 60s, .wait_timeout = 10s, .fencing = fencing});
        for (const std::size_t each : {1U, 2U})
            EXPECT_EQ(servers[each].cli({"GET", "lock:k"}), token.token());
        std::error_code error;
        ASSERT_TRUE(poll_until([&] { return locks.refresh(token, 600s, error); }, patience));
        for (const std::size_t each : {1U, 2U})
            EXPECT_GT(servers[each].command({"TTL", "lock:k"}).integer(), 60);
        EXPECT_TRUE(locks.release(token));
    }
}

// No replica would have confirmed a grant by a receipt.
TEST_F(AcknowledgedBy, lets_no_waiter_of_a_hot_lock_claim_ahead) {
    std::array clients{needing(1), needing(1)};
    EXPECT_TRUE(take_hot_turns(master, clients).keys_of_claims.empty());
}

TEST_F(AcknowledgedBy, sends_wait_behind_a_grant_on_its_connection_and_nowhere_else) {
    HiredisConnection connection{master.url(), {.acknowledged_by = 1}};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    Monitor monitor{master};
    expect_confirmed(connection.execute(grant("a"), within(patience)));
    EXPECT_EQ(text(run(connection, {"DEL", "a"})), "1");
    const std::vector<MonitoredCommand> seen = monitor.stop_with_clients();
    ASSERT_EQ(seen.size(), 3U) << "no MULTI, in which WAIT does not wait";
    EXPECT_EQ(seen[1].arguments, (std::vector<std::string>{"WAIT", "1", "500"}));
    EXPECT_EQ(seen[1].client, seen[0].client);
}

// redisson/redisson#4822, redisson/redisson#3994
TEST_F(AcknowledgedBy, too_few_is_an_unknown_outcome_that_leaves_no_key) {
    Locks locks = needing(2);
    warm_up(locks);
    servers[2].pause();
    try {
        static_cast<void>(locks.lock("k", {.ttl = 10min}));
        ADD_FAILURE() << "granted";
    } catch (const Error& error) {
        EXPECT_EQ(error.code(), Errc::maybe_executed);
        EXPECT_EQ(error.errc(), Errc::unacknowledged);
        EXPECT_TRUE(contains(error.what(), "1 of 2 replicas have it")) << error.what();
    }
    EXPECT_TRUE(gone(master, "lock:k", patience));
    EXPECT_TRUE(needing(1).try_lock("k", {.wait_timeout = 10s}).was_free());
}

TEST_F(AcknowledgedBy, a_waiting_acquire_succeeds_when_the_replica_is_back) {
    Locks locks = needing(2);
    servers[2].pause();
    auto waiter = std::async(std::launch::async, [&] { return locks.lock("k", {.wait_timeout = 60s}); });
    ASSERT_TRUE(poll_until([&] { return master.executed("pexpire") > 0; }, patience)) << "it has tried again";
    EXPECT_EQ(waiter.wait_for(0s), std::future_status::timeout);
    servers[2].resume();
    EXPECT_TRUE(waiter.get().held());
}

TEST_F(AcknowledgedBy, a_new_connection_does_not_pass_off_an_earlier_write_as_confirmed) {
    stall_replicas();
    LockToken token = needing(0).acquire("k", {.ttl = 10min});
    std::error_code error;
    EXPECT_FALSE(needing(1).refresh(token, 1min, error))
        << "the key lives long enough, but only on the master";
    EXPECT_EQ(error, Errc::unacknowledged);
    EXPECT_GT(master.command({"TTL", "lock:k"}).integer(), 500);
}

TEST_F(AcknowledgedBy, a_guard_loses_its_lease_when_the_replicas_have_left) {
    Locks locks = needing(1);
    const LockGuard guard = locks.lock("k", {.ttl = 1500ms, .wait_timeout = 10s});
    stall_replicas();
    const TimePoint stalled_at = SteadyClock::now();
    EXPECT_TRUE(poll_until([&] { return !guard.held(); }, patience));
    EXPECT_LE(guard.valid_until(), stalled_at + 1500ms);
}

TEST_F(AcknowledgedBy, refusals_and_releases_need_no_replicas) {
    Locks locks = needing(1);
    LockToken lost = locks.acquire("lost", {.wait_timeout = 10s});
    LockToken held = locks.acquire("held", {.wait_timeout = 10s});
    stall_replicas();
    master.command({"DEL", "lock:lost"});
    EXPECT_FALSE(locks.refresh(lost, 30s));
    EXPECT_FALSE(locks.try_lock("held").was_free());
    EXPECT_TRUE(locks.release(held));
}

TEST_F(AcknowledgedBy, a_burst_shares_one_wait) {
    HiredisConnection connection{master.url(), {.acknowledged_by = 2}};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    const std::size_t before = master.executed("wait");
    HiredisConnection::Calls calls;
    for (std::size_t i = 0; i < 100; ++i)
        calls.submit(connection, grant(std::to_string(i)), within(patience), i);
    for (std::size_t i = 0; i < 100; ++i) expect_confirmed(calls.next(within(patience)).value().outcome);
    EXPECT_EQ(master.executed("wait") - before, 1U);
}

TEST_F(AcknowledgedBy, a_refusal_behind_a_wait_leaves_no_wait_for_the_next_command) {
    HiredisConnection connection{master.url(), {.acknowledged_by = 1}};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    const std::size_t before = master.executed("wait");
    stall_replicas();
    HiredisConnection::Calls calls;
    calls.submit(connection, grant("a"), within(patience), 0);
    std::size_t ended = calls.next(SteadyClock::now()) ? 1 : 0;  // sends it alone
    calls.submit(connection, grant("b").set_grant_test([](const Reply&) { return false; }), within(patience),
                 1);
    ended += calls.next(SteadyClock::now()) ? 1U : 0U;
    servers[1].resume();
    for (; ended < 2; ++ended) ASSERT_TRUE(calls.next(within(patience)));
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    EXPECT_EQ(master.executed("wait") - before, 1U) << repeat_if_stalled(100ms);
}

TEST_F(AcknowledgedBy, no_command_stands_behind_more_than_one_wait) {
    HiredisConnection connection{master.url(), {.acknowledged_by = 1}};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    stall_replicas();
    HiredisConnection::Calls calls;
    constexpr std::size_t batches = 20;
    for (std::size_t i = 0; i < batches; ++i) {
        calls.submit(connection, grant(std::to_string(i)), within(patience), i);
        ASSERT_FALSE(calls.next(SteadyClock::now())) << repeat_if_stalled(100ms);  // sends it alone
    }
    calls.submit(connection, make({"PING"}), within(patience), batches);
    const TimePoint begun = SteadyClock::now();
    while (const auto next = calls.next(within(patience))) {
        EXPECT_TRUE(next->tag == batches || is_maybe_executed(next->outcome, Errc::unacknowledged))
            << text(next->outcome);
    }
    EXPECT_LT(SteadyClock::now() - begun, 2 * 600ms + slack);  // Redis ends a WAIT up to 100 ms late
}

TEST_F(AcknowledgedBy, a_grant_is_unknown_if_the_connection_breaks_before_the_reply_to_wait) {
    Relay relay{master.port()};
    HiredisConnection connection{relay.url(), {.acknowledged_by = 1}};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    relay.cut_after(Relay::Way::to_client, std::string{"+OK\r\n"}.size());
    const Outcome outcome = connection.execute(grant("a"), within(patience));
    EXPECT_TRUE(is_maybe_executed(outcome, Errc::connection_lost)) << text(outcome);
}

TEST_F(AcknowledgedBy, many_callers_with_short_deadlines_get_their_own_replies) {
    HiredisConnection connection{master.url(), {.acknowledged_by = 2}};
    std::vector<std::future<void>> callers;
    for (int caller = 0; caller < 8; ++caller) {
        callers.push_back(std::async(std::launch::async, [&connection, caller] {
            for (int i = 0; i < 100; ++i) {
                const std::string own = std::to_string(caller * 1000 + i);
                static_cast<void>(connection.execute(grant(own), within(std::chrono::microseconds{i * 10})));
                Command echo = make({"ECHO", own});
                const Outcome outcome =
                    connection.execute(echo.set_grant_test(grant("").grant_test()), within(patience));
                EXPECT_TRUE(text(outcome) == own || is_maybe_executed(outcome, Errc::unacknowledged))
                    << text(outcome);
            }
        }));
    }
}

TEST_F(AcknowledgedBy, an_account_without_wait_and_a_replica_are_refused_before_any_write) {
    std::error_code error;
    EXPECT_FALSE(
        needing(1, account(master, rights_for_locks)).try_lock("k", {.wait_timeout = 1h}, error).was_free());
    EXPECT_EQ(error, Errc::acl_denied);
    EXPECT_FALSE(needing(1, servers[1].url()).try_lock("k", {}, error).was_free());
    EXPECT_EQ(error, Errc::read_only);
    EXPECT_EQ(master.executed("set"), 0U);
    EXPECT_TRUE(needing(1, account(master, rights_for_locks + " +wait"))
                    .try_lock("k", {.wait_timeout = 10s})
                    .was_free());
    EXPECT_TRUE(contains(refusal(master.url(), {.acknowledged_by = -1}), "must not be negative"));
}

TEST_F(AcknowledgedBy, too_few_makes_the_connection_look_for_the_master_again) {
    const RedisServer deserted;
    Relay proxy{deserted.port()};
    HiredisConnection connection{proxy.url(), {.acknowledged_by = 1}};
    EXPECT_EQ(text(run(connection, {"PING"})), "PONG");
    proxy.lead_to(master.port());
    EXPECT_TRUE(contains(text(connection.execute(grant("a"), within(patience))), "0 of 1 replicas have it"));
    expect_confirmed(connection.execute(grant("a"), within(patience)));
}

}  // namespace
}  // namespace kunci::test
