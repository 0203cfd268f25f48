// Connections on which nobody answers, or somebody else.
#include "support/locks_on_redis.hpp"
#include "support/peer.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using namespace std::string_literals;

std::string url_of(const Peer& peer, const std::string& login = {}) {
    return "redis://" + login + "127.0.0.1:" + std::to_string(peer.port());
}

/// Threads that all wait for one lock through one client; each has its turn and ends.
class Crowd {
  public:
    static constexpr int size = 100;

    Crowd(Locks& locks, TimeSpan patience) {
        for (int i = 0; i < size; ++i) {
            threads_.emplace_back([this, &locks, patience] {
                std::error_code error;
                const Duration took = time_of([&] {
                    if (locks.lock("k", {.ttl = 30s, .wait_timeout = patience}, error).was_free()) ++served_;
                });
                note_longest(longest_, took);
            });
        }
    }

    /// Waits for the end of all; how many have had the lock.
    [[nodiscard]] int served() {
        threads_.clear();
        return served_;
    }

    /// How long one of them took at most. To start so many threads may take longer than what they do.
    [[nodiscard]] Duration longest() const { return longest_; }

  private:
    std::atomic<int> served_{0};
    std::atomic<Duration> longest_{Duration::zero()};
    std::vector<std::jthread> threads_;
};

// redis/node-redis#1598
TEST(Sessions, that_the_network_forgot_while_they_were_idle_do_not_cost_a_single_try) {
    const RedisServer server;
    Relay nat{server.port()};
    for (int i = 0; i < 3; ++i) {
        auto locks = client(nat, {.operation_timeout = 1s});
        warm_up(locks);
        let_pass(1100ms);
        nat.hold_open_connections();  // for good: nothing comes through any more, in neither direction
        std::error_code error;
        const auto guard = locks.try_lock("k" + std::to_string(i), {}, error);
        EXPECT_TRUE(guard) << repeat_if_stalled(200ms) << error.message();
    }
}

// redis/node-redis#1598
TEST(Sessions, that_the_network_forgets_again_and_again_do_not_cost_a_single_try) {
    const RedisServer server;
    Relay nat{server.port()};
    auto locks = client(nat, {.operation_timeout = 1s});
    warm_up(locks);
    for (int i = 0; i < 3; ++i) {
        // From the second time on, the background is the first to meet the dead link: it looks for the SET that was lost.
        let_pass(550ms);
        nat.hold_open_connections();
        let_pass(550ms);
        std::error_code error;
        EXPECT_TRUE(locks.try_lock("k", {}, error).was_free())
            << repeat_if_stalled(100ms) << i << ": " << error.message();
    }
}

// redis/node-redis#1598
TEST(Sessions, that_became_idle_while_a_call_waited_on_a_forgotten_one_are_not_used_for_its_repetition) {
    const RedisServer server;
    Relay nat{server.port()};
    HiredisConnection connection{nat.url()};
    const auto answers = [&](Duration time) {
        return connection.execute(Command{"PING"}, within(time)).has_reply();
    };
    ASSERT_TRUE(answers(10s));
    let_pass(1100ms);
    nat.hold_open_connections();
    HiredisConnection::Calls patient;
    patient.submit(connection, Command{"PING"}, within(4s), 1);
    static_cast<void>(patient.next(within(10ms)));  // which sends it
    EXPECT_FALSE(answers(1s));
    ASSERT_TRUE(answers(10s));
    nat.hold_open_connections();
    ASSERT_TRUE(patient.next(within(10s)));
    EXPECT_TRUE(answers(2s)) << repeat_if_stalled(100ms);
}

// redis/node-redis#1598
TEST(Sessions, with_a_server_far_away_are_not_given_up_for_being_idle) {
    const RedisServer server;
    Relay link{server.port()};
    link.delay(Relay::Way::both, 200ms, 200ms);
    HiredisConnection connection{link.url().substr(0, link.url().size() - 1) + "1"};  // SELECT takes its time
    ASSERT_TRUE(connection.execute(Command{"PING"}, SteadyClock::now() + 60s).has_reply());
    for (int i = 0; i < 2; ++i) {
        let_pass(1100ms);
        const Outcome outcome = connection.execute(Command{"PING"}, SteadyClock::now() + 700ms);
        EXPECT_TRUE(outcome.has_reply()) << repeat_if_stalled(100ms) << outcome.fault().message;
    }
}

// casdoor/casdoor#4218
TEST(Sessions, balancer_without_a_backend_sees_few_connections_and_all_get_their_turn_when_it_has_one_again) {
    RedisServer server;
    Relay balancer{server.port()};
    auto locks = client(balancer);
    const auto guard = locks.lock("held", {.ttl = 60s});
    server.kill();  // from now on the relay accepts, and resets the connection at once
    const auto before = balancer.accepted();
    Crowd crowd{locks, 60s};
    let_pass(3s);
    const auto connections = balancer.accepted() - before;
    RecordProperty("connections", static_cast<int>(connections));
    EXPECT_LE(connections, 3U * 50);
    server.restart();
    EXPECT_EQ(crowd.served(), Crowd::size);
}

// casdoor/casdoor#4218
TEST(Sessions, that_are_closed_before_the_first_answer_are_failed_attempts_to_connect) {
    for (const bool listens : {false, true}) {
        const Peer balancer{{.listens = listens}};
        for (const std::string login : {"", ":secret@"}) {
            const int before = balancer.accepted();
            auto locks = client(url_of(balancer, login), {.operation_timeout = 300ms});
            Crowd crowd{locks, 1s};
            EXPECT_EQ(crowd.served(), 0);
            RecordProperty("connections" + login + (listens ? "1" : "0"), balancer.accepted() - before);
            EXPECT_LE(balancer.accepted() - before, 50);
        }
    }
}

struct Stranger {
    std::string_view name;
    std::string_view looks_like;
    Peer::Behaviour behaviour;
};

const std::vector<Stranger>& strangers() {
    static const std::string handshake = "\x4a\0\0\0\x0a"s + "8.0.36\0"s + std::string(66, 'x');
    static const std::string alert = "\x15\x03\x03\0\x02\x02\x16"s;
    static const std::vector<Stranger> all{
        {"http", "an HTTP server", {.answer = "HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n"}},
        {"ssh",
         "an SSH server",
         {.greeting = "SSH-2.0-OpenSSH_9.2p1 Debian-2\r\n",
          .answer = "Invalid SSH identification string.\r\n"}},
        {"memcached", "memcached", {.answer = "ERROR\r\nERROR\r\nERROR\r\n"}},
        {"mysql", "MySQL", {.greeting = handshake}},
        {"tls_with_alert", "rediss://", {.answer = alert, .answer_to_tls = alert}},
        // As OpenSSL does it since 1.1.1: a client without TLS gets no reply.
        {"tls", "rediss://", {.answer_to_tls = alert}},
        {"smtp", "another kind of server", {.greeting = "220 mail.example.com ESMTP\r\n"}},
    };
    return all;
}

class NoRedis : public ::testing::TestWithParam<Stranger> {};

INSTANTIATE_TEST_SUITE_P(All, NoRedis, ::testing::ValuesIn(strangers()),
                         [](const auto& tested) { return std::string{tested.param.name}; });

// redis/ioredis#1262
TEST_P(NoRedis, is_told_at_once_also_to_a_caller_that_would_wait) {
    for (const std::string login : {"", ":secret@"}) {
        for (const TimeSpan patience : {0s, 3s}) {
            const Peer peer{GetParam().behaviour};
            auto locks = client(url_of(peer, login));
            const auto took = time_of([&] {
                try {
                    static_cast<void>(locks.try_lock("k", {.wait_timeout = patience}));
                    ADD_FAILURE() << "granted";
                } catch (const Error& e) {
                    EXPECT_EQ(e.errc(), Errc::not_redis) << e.what();
                    EXPECT_NE(std::string_view{e.what()}.find("this is not Redis but "),
                              std::string_view::npos)
                        << e.what();
                    EXPECT_NE(std::string_view{e.what()}.find(GetParam().looks_like), std::string_view::npos)
                        << e.what();
                }
            });
            EXPECT_LT(took, 100ms + slack);
            EXPECT_LE(peer.accepted(), 2);
        }
    }
}

// redis/ioredis#1262
TEST_P(NoRedis, is_told_at_once_to_a_caller_that_asks_several_servers) {
    for (const std::string login : {"", ":secret@"}) {
        const Peer peer{GetParam().behaviour};
        HiredisConnection connection{url_of(peer, login)};
        HiredisConnection::Calls calls;
        const auto took = time_of([&] {
            const Deadline deadline = within(10s);
            calls.submit(connection, Command{"PING"}, deadline, 1);
            const auto told = calls.next(deadline);
            ASSERT_TRUE(told && !told->outcome.has_reply());
            EXPECT_EQ(told->outcome.fault().code, Errc::not_redis) << told->outcome.fault().message;
        });
        EXPECT_LT(took, 100ms + slack);
    }
}

// redis/ioredis#1262
TEST(Sessions, with_what_is_no_redis_are_told_to_a_crowd_at_once) {
    const Peer http{"HTTP/1.1 400 Bad Request\r\n\r\n"};
    auto locks = client(url_of(http));
    Crowd crowd{locks, 60s};
    EXPECT_EQ(crowd.served(), 0);
    EXPECT_LT(crowd.longest(), 1s + slack);
    EXPECT_LE(http.accepted(), 50);
}

/// A connection whose greeting, a SELECT, takes 300 ms.
struct SlowToGreet {
    SlowToGreet() { link.delay(Relay::Way::to_client, 300ms, 300ms); }

    RedisServer server;
    Relay link{server.port()};
    HiredisConnection connection{link.url().substr(0, link.url().size() - 1) + "1"};
};

TEST(Sessions, are_made_for_the_next_calls_when_each_call_has_too_little_time) {
    SlowToGreet far;
    const auto is_sent = [&] {
        static_cast<void>(far.connection.execute(Command{"DBSIZE"}, within(50ms)));
        return far.server.executed("dbsize") > 0;
    };
    EXPECT_TRUE(poll_until(is_sent, 10s));
    EXPECT_EQ(far.link.accepted(), 1U) << repeat_if_stalled(200ms);
}

TEST(Sessions, are_made_for_submitted_calls_though_connecting_takes_much_longer_than_before) {
    SlowToGreet far;
    far.link.heal();
    ASSERT_TRUE(far.connection.execute(Command{"PING"}, within(10s)).has_reply());
    far.link.delay(Relay::Way::to_client, 300ms, 300ms);
    far.connection.reconnect();
    const auto is_sent = [&] {
        HiredisConnection::Calls calls;
        calls.submit(far.connection, Command{"DBSIZE"}, within(50ms), 1);
        static_cast<void>(calls.next(within(10s)));
        return far.server.executed("dbsize") > 0;
    };
    EXPECT_TRUE(poll_until(is_sent, 20s));
}

}  // namespace
}  // namespace kunci::test
