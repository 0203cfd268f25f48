// A connection follows its host name. A function of the test stands in for the system's look-up. What that means for
// the locks of each client: promises/moved_name_test.cpp.

#include <kunci/engine/redis/client/node_client.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/master_check.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/engine/redis/net/target.hpp>

#include "support/connections_received.hpp"
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/process_facts.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"
#include "support/scripted_server.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>
#include <netdb.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

namespace kunci::test::name_watch {

using namespace std::chrono_literals;
namespace redis = kunci::detail::redis;

enum class Answer { old_server, new_server, nobody, failure, none };

std::atomic<Answer> answer;
std::atomic<int> look_ups;

redis::Addresses look_up(const std::string& /*host*/, std::uint16_t port, int /*flags*/) {
    ++look_ups;
    answer.wait(Answer::none);
    const Answer given = answer;
    if (given == Answer::failure) return {{}, "name look-up: unknown"};
    const char* host = given == Answer::old_server   ? "127.0.0.1"
                       : given == Answer::new_server ? "127.0.0.2"
                                                     : "127.0.0.3";
    return redis::get_addresses(host, port, AI_NUMERICHOST);
}

class FollowedName : public ::testing::Test {
  protected:
    FollowedName() {
        answer = Answer::old_server;
        look_ups = 0;
        target.look_up = redis::SharedLookUps{look_up};
        client.emplace(target, nullptr);
        EXPECT_EQ(server_used(), old_server.directory());
    }
    ~FollowedName() override {
        answer = Answer::failure;
        answer.notify_all();
    }

    [[nodiscard]] std::string server_used() {
        const Outcome outcome = client->execute(make({"CONFIG", "GET", "dir"}), within(patience), nullptr);
        return outcome.has_reply() ? outcome.reply().elements().at(1).text() : text(outcome);
    }
    /// Uses the client until `holds`, as if each look-up were due at once.
    [[nodiscard]] bool use_until(const std::function<bool()>& holds) {
        const auto use = [&] {
            if (holds()) return true;
            const redis::ClientLock lock{client->dispatcher().mutex};
            client->name_watch().note_use(SteadyClock::now() + 1h);
            return false;
        };
        return poll_until(use, patience);
    }
    [[nodiscard]] bool moves() {
        return use_until([&] { return server_used() == new_server.directory(); });
    }
    /// Expects that the client makes two attempts at the new server, and stays with the old one.
    void expect_attempts_in_vain() {
        RawClient control = new_server.control();
        const long before = connections_received(control);
        answer = Answer::new_server;
        EXPECT_TRUE(use_until([&] { return connections_received(control) >= before + 2; }));
        EXPECT_EQ(server_used(), old_server.directory());
    }

    const RedisServer old_server;
    const std::string port = std::to_string(old_server.port());
    const RedisServer new_server{{"--bind", "127.0.0.2", "--port", port}};
    redis::Target target{"redis://redis.test:" + port, {}};
    std::optional<redis::NodeClient> client;
};

TEST_F(FollowedName, is_not_looked_up_for_each_command) {
    for (int i = 0; i < 100; ++i) EXPECT_EQ(server_used(), old_server.directory());
    EXPECT_EQ(look_ups, 1) << repeat_if_stalled(1s);
}

TEST_F(FollowedName, leads_to_a_replica_only_after_its_promotion) {
    new_server.command({"REPLICAOF", "127.0.0.1", port});
    expect_attempts_in_vain();
    new_server.command({"ACL", "SETUSER", "default", "-role", "-ping"});
    expect_attempts_in_vain();
    new_server.command({"REPLICAOF", "NO", "ONE"});
    EXPECT_TRUE(moves());
}

TEST_F(FollowedName, does_not_lead_to_a_server_that_refuses_the_client) {
    RawClient control = new_server.control();
    control.command({"CONFIG", "SET", "requirepass", "secret"});
    const long before = connections_received(control);
    answer = Answer::new_server;
    EXPECT_TRUE(use_until([&] { return connections_received(control) >= before + 2; }));
    EXPECT_EQ(server_used(), old_server.directory());
}

TEST_F(FollowedName, keeps_its_connection_if_it_fails_or_leads_to_nobody) {
    for (const Answer each : {Answer::failure, Answer::nobody}) {
        answer = each;
        EXPECT_TRUE(use_until([before = look_ups.load()] { return look_ups >= before + 6; }));
        EXPECT_EQ(client->execute(make({"PING"}), within(patience), nullptr).origin(), 1U);
    }
}

TEST_F(FollowedName, that_hangs_holds_up_no_command_no_fork_and_no_destructor) {
    answer = Answer::none;
    ASSERT_TRUE(use_until([] { return look_ups == 2; }));
    const TimePoint begun = SteadyClock::now();
    EXPECT_EQ(server_used(), old_server.directory());
    EXPECT_TRUE(holds_in_child([] { return !redis::get_addresses("localhost", 1, 0).endpoints.empty(); }));
    client.reset();
    EXPECT_LT(SteadyClock::now() - begun, 100ms + slack);
    EXPECT_EQ(look_ups, 2);
}

TEST(MasterCheck, accepts_a_proxy_that_closes_the_connection_at_role_at_the_second_attempt) {
    const ScriptedServer::Script proxy = [](int fd) {
        ScriptedServer::read(fd, "PING\r\n");
        ScriptedServer::write(fd, "+PONG\r\n");
        ScriptedServer::read(fd, "ROLE\r\n");
    };
    const ScriptedServer server{{proxy, proxy}};
    redis::Connector connector{redis::Target{"redis://127.0.0.1:" + std::to_string(server.port()), {}}};
    redis::MasterCheck check;
    for (const bool expected : {false, true}) {
        std::unique_ptr<redis::Session> session;
        ASSERT_FALSE(connector.connect(session, within(patience), within(patience)));
        EXPECT_EQ(check.passes(*session, within(patience)), expected);
    }
}

}  // namespace kunci::test::name_watch
