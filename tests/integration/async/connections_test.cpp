// The asynchronous clients over broken links, over several servers, and over a connection of the user's.
#include "event_loop.hpp"
#include "support/descriptor_exhaustion.hpp"
#include "support/process_facts.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <fstream>
#include <functional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::test::on_loop::connections {

using AsyncConnections = OneServer;

TEST_F(AsyncConnections, a_dead_server_is_reported_as_the_blocking_client_does) {
    server_.kill();
    Locks blocking = client(server_);
    const auto thrown = thrown_by<ConnectionError>([&] { return loop_.await(locks_.lock("k")); });
    EXPECT_EQ(thrown.code(), Errc::connection_refused);
    EXPECT_STREQ(thrown.what(), thrown_by([&] { static_cast<void>(blocking.lock("k")); }).what());
    EXPECT_TRUE(loop_.runs_dry());
}

TEST_F(AsyncConnections, are_made_from_urls) {
    AsyncDistributedLock single{loop_.executor(), server_.url(), {.key_prefix = "shop:"}};
    const AsyncLockGuard guard = loop_.await(single.lock("k", sleepy));
    EXPECT_EQ(server_.command({"GET", "shop:k"}).text(), guard.token().token());

    const RedisServer second;
    const RedisServer third;
    const std::vector<std::string> urls{server_.url(), second.url(), third.url()};
    AsyncRedlock quorum{loop_.executor(), urls, {}, unhurried};
    const auto chosen = make_lock_client(loop_.executor(), urls, unhurried);
    server_.kill();
    EXPECT_TRUE(loop_.await(quorum.lock("a", sleepy)).held());
    EXPECT_TRUE(loop_.await(chosen->lock("b", sleepy)).held());
    EXPECT_TRUE(loop_.await(make_lock_client(loop_.executor(), second.url())->lock("c", sleepy)).held());
}

TEST_F(AsyncConnections, refuse_the_urls_and_options_that_a_blocking_client_refuses) {
    const Executor executor = loop_.executor();
    const std::string url = server_.url();
    EXPECT_EQ(words_of_refusal([&] { const AsyncDistributedLock bad{executor, "http://a"}; }),
              thrown_by<std::invalid_argument>([] { const RedisLock bad{"http://a"}; }).what());
    EXPECT_THROW((AsyncDistributedLock{executor, url, {.min_uptime = -1s}}), std::invalid_argument);
    EXPECT_THROW((AsyncRedlock{executor, url}), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(make_lock_client(executor, url, {.min_uptime = -1s})),
                 std::invalid_argument);
}

TEST_F(AsyncConnections, an_idle_client_needs_one_attempt_after_a_restart) {
    warm_up(locks_);
    ASSERT_TRUE(loop_.runs_dry());
    server_.restart();
    EXPECT_TRUE(loop_.await(locks_.lock("k")).held());
}

TEST_F(AsyncConnections, a_wait_outlasts_an_outage) {
    warm_up(locks_);
    server_.kill();
    Answer<AsyncLockGuard> answer;
    locks_.lock("k", {.wait_timeout = 1min}, answer.handler());
    ASSERT_TRUE(observes(Event::Kind::trouble));
    server_.restart();
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_TRUE(answer.value->held());
}

TEST_F(AsyncConnections, a_guard_survives_killed_connections_which_leave_no_descriptor) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", {.ttl = 5min}));
    warm_up(locks_);
    const std::size_t before = open_descriptors();
    for (int i = 0; i < 5; ++i) {
        kill_connections(server_);
        warm_up(locks_);
    }
    EXPECT_TRUE(loop_.run_until([&] { return open_descriptors() <= before; }));
    EXPECT_TRUE(loop_.await(guard.release()));
}

TEST_F(AsyncConnections, a_closed_connection_does_not_make_the_loop_spin) {
    const AsyncLockGuard guard = loop_.await(locks_.lock("k", {.ttl = 5min}));
    server_.kill();
    const auto before = cpu_time();
    EXPECT_FALSE(loop_.runs_dry(500ms));
    EXPECT_LT(cpu_time() - before, 150ms);
}

#if KUNCI_TEST_DESCRIPTORS_CAN_RUN_OUT()
TEST_F(AsyncConnections, with_few_descriptors_an_acquire_works_or_says_that_they_are_out) {
    std::error_code error;
    for (std::size_t spare = 0; spare < 8; ++spare) {
        AsyncDistributedLock locks = loop_.client(server_.url());
        std::vector<std::ifstream> reserved(spare);
        for (std::ifstream& each : reserved) each.open("/dev/null");
        const NoDescriptorsLeft none;
        reserved.clear();
        const bool has_it = loop_.await(locks.acquire(std::to_string(spare), {}, error)).has_value();
        EXPECT_TRUE(has_it || error == Errc::no_descriptors) << spare << ": " << error.message();
    }
    EXPECT_FALSE(error);
}
#endif

TEST_F(AsyncConnections, a_password_is_sent_and_a_wrong_one_is_reported) {
    const RedisServer server{{"--requirepass", "secret"}};
    const std::string address = "@127.0.0.1:" + std::to_string(server.port());
    AsyncDistributedLock wrong = loop_.client(scheme() + ":guess" + address);
    const auto thrown =
        thrown_by<ServerError>([&] { return loop_.await(wrong.lock("k", {.wait_timeout = 1min})); });
    EXPECT_EQ(thrown.code(), Errc::not_permitted);
    EXPECT_FALSE(mentions(thrown.what(), "guess"));
    EXPECT_TRUE(loop_.await(loop_.client(scheme() + ":secret" + address).lock("k")).held());
}

TEST_F(AsyncConnections, ten_thousand_locks_at_once_pass_a_full_socket) {
    std::vector<Answer<AsyncLockGuard>> answers(10'000);
    const std::string padding(500, 'x');
    warm_up(locks_);
    server_.pause();
    for (std::size_t i = 0; i < answers.size(); ++i)
        locks_.lock(padding + std::to_string(i), {.ttl = 10min, .wait_timeout = 5min}, answers[i].handler());
    loop_.run_for(50ms);
    server_.resume();
    for (const auto& each : answers) {
        // An answer may have to wait for the work on all others.
        ASSERT_TRUE(loop_.run_until([&] { return each.has_ended(); }, 2min));
        ASSERT_TRUE(each.value->held()) << each.error;
    }
    answers.clear();
    EXPECT_TRUE(loop_.runs_dry(2min));
    EXPECT_EQ(keys_on(server_), 0);
}

// ---- a connection of the user's --------------------------------------------------------------------------

/// The least that `AsyncConnection` asks for. It blocks, which a real one must not.
struct PostingConnection {
    void send(const Command& command, Deadline /*deadline*/, std::function<void(Outcome)> done) {
        post(executor, [reply = client.command(command), handler = std::move(done)] { handler(reply); });
    }

    Executor executor;
    RawClient client;
};

class UserConnection : public OneServer {
  protected:
    AsyncDistributedLock own_{loop_.executor(), PostingConnection{loop_.executor(), server_.control()},
                              observed()};
};

TEST_F(UserConnection, acquires_refreshes_and_releases) {
    AsyncLockGuard guard = loop_.await(own_.lock("k", {.ttl = 3s, .fencing = true}));
    EXPECT_TRUE(observes(Event::Kind::refreshed));
    EXPECT_TRUE(loop_.await(guard.release()));
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(is_taken());
}

TEST_F(UserConnection, waits_by_polling) {
    occupy();
    Answer<AsyncLockGuard> answer;
    own_.lock("k", {.wait_timeout = 1min}, answer.handler());
    ASSERT_TRUE(observes(Event::Kind::waiting));
    server_.command({"DEL", "lock:k"});
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_TRUE(answer.value->held());
    EXPECT_EQ(server_.executed("subscribe"), 0U);
}

TEST_F(UserConnection, is_destroyed_with_a_loop_that_has_a_command_in_flight) {
    const std::size_t before = open_descriptors();
    Answer<AsyncLockGuard> answer;
    {
        Loop loop;
        AsyncDistributedLock locks{loop.executor(), PostingConnection{loop.executor(), server_.control()}};
        locks.lock("k", {}, answer.handler());
        ASSERT_TRUE(loop.run_until([&] { return is_taken(); }));
    }
    EXPECT_FALSE(answer.has_ended());
    EXPECT_EQ(open_descriptors(), before);
}

// ---- several servers -------------------------------------------------------------------------------------

class AsyncQuorum : public ::testing::Test {
  protected:
    [[nodiscard]] AsyncRedlock client_of(const std::vector<std::string>& urls) {
        std::vector<HiredisConnection> connections;
        for (const std::string& url : urls) connections.emplace_back(url);
        return {loop_.executor(), std::move(connections), {.operation_timeout = 30s, .observer = &observer_}};
    }
    [[nodiscard]] AsyncRedlock client_of_all() {
        return client_of({servers_[0].url(), servers_[1].url(), servers_[2].url()});
    }
    [[nodiscard]] bool all_get_key() {
        return loop_.run_until([&] { return all_have_key(servers_, "lock:k"); });
    }
    [[nodiscard]] bool all_become_empty() {
        const auto is_empty = [](const RedisServer& server) { return keys_on(server) == 0; };
        return loop_.run_until([&] { return std::ranges::all_of(servers_, is_empty); });
    }

    std::array<RedisServer, 3> servers_;
    RecordingObserver observer_;
    Loop loop_;
    AsyncRedlock locks_ = client_of_all();
};

TEST_F(AsyncQuorum, hands_the_lock_from_one_client_to_another) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", {.ttl = 5min}));
    ASSERT_TRUE(all_get_key());
    AsyncRedlock other = client_of_all();
    EXPECT_FALSE(loop_.await(other.try_lock("k")).was_free());
    Answer<AsyncLockGuard> waiter;
    other.lock("k", sleepy, waiter.handler());
    ASSERT_TRUE(loop_.run_until([&] {
        return std::ranges::any_of(servers_, [](const RedisServer& server) {
            return server.command({"EXISTS", "waiters-order:{lock:k}"}).integer() == 1;
        });
    }));
    EXPECT_TRUE(loop_.await(guard.release()));
    ASSERT_TRUE(loop_.ends(waiter));
    EXPECT_TRUE(loop_.await(waiter.value->release()));
    EXPECT_TRUE(all_become_empty());
}

TEST_F(AsyncQuorum, with_a_dead_server_lets_the_loop_end_within_one_ttl) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", {.ttl = 2s, .wait_timeout = 1min}));
    ASSERT_TRUE(all_get_key());
    servers_[0].kill();
    EXPECT_TRUE(loop_.await(guard.release()));
    report("run after the release", time_of([&] { EXPECT_TRUE(loop_.runs_dry(2s + slack)); }));
}

TEST_F(AsyncQuorum, refuses_two_addresses_of_one_server) {
    EXPECT_THROW(static_cast<void>(client_of({servers_[0].url(), servers_[0].url(), servers_[1].url()})),
                 std::invalid_argument);
    const Relay twin{servers_[0].port()};
    servers_[1].kill();
    AsyncRedlock locks = client_of({servers_[0].url(), twin.url(), servers_[1].url()});
    EXPECT_EQ(thrown_by<Error>([&] { return loop_.await(locks.lock("k", {.wait_timeout = 5s})); }).code(),
              Errc::misconfigured);
    EXPECT_TRUE(loop_.run_until([&] { return keys_on(servers_[0]) == 0; }));
}

}  // namespace kunci::test::on_loop::connections
