// A connection follows its host name. A function of the test stands in for the system's look-up. What that means for
// the locks of each client: promises/moved_name_test.cpp.

#include <kunci/engine/redis/client/caller.hpp>
#include <kunci/engine/redis/client/name_plan.hpp>
#include <kunci/engine/redis/client/node_client.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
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
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

namespace kunci::test::name_watch {

using namespace std::chrono_literals;
namespace redis = kunci::detail::redis;

enum class Answer { old_server, new_server, nobody, failure, try_again, none };

std::atomic<Answer> answer;
std::atomic<int> look_ups;
std::atomic<bool> next_hangs;  // until the test is over
std::atomic<bool> is_over;

redis::Addresses look_up(const std::string& /*host*/, std::uint16_t port, int /*flags*/) {
    const bool hangs = next_hangs.exchange(false);
    ++look_ups;
    if (hangs) is_over.wait(false);
    answer.wait(Answer::none);
    const Answer given = answer;
    if (given == Answer::failure) return {{}, "name look-up: unknown"};
    if (given == Answer::try_again) return {{}, "name look-up: try again", true};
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
        is_over = false;
        target.look_up = redis::SharedLookUps{look_up};
        client.emplace(target, nullptr);
        EXPECT_EQ(server_used(), old_server.directory());
    }
    ~FollowedName() override {
        answer = Answer::failure;
        answer.notify_all();
        is_over = true;
        is_over.notify_all();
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
    [[nodiscard]] redis::Move move_to(int other_port) {
        redis::ClientLock lock{client->dispatcher().mutex};
        const redis::Addresses addresses =
            redis::get_addresses("127.0.0.1", static_cast<std::uint16_t>(other_port), AI_NUMERICHOST);
        return client->dispatcher().sessions.move_to(addresses, {}, lock);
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
    const RedisServer other;
    other.command({"CONFIG", "SET", "requirepass", "secret"});
    EXPECT_EQ(move_to(other.port()), redis::Move::refused);
    EXPECT_EQ(server_used(), old_server.directory());
}

TEST_F(FollowedName, keeps_its_connection_if_it_fails_or_leads_to_nobody) {
    for (const Answer each : {Answer::failure, Answer::nobody}) {
        answer = each;
        EXPECT_TRUE(use_until([before = look_ups.load()] { return look_ups >= before + 6; }));
        EXPECT_EQ(client->execute(make({"PING"}), within(patience), nullptr).origin(), 1U);
    }
    answer = Answer::try_again;
    client->reconnect();
    EXPECT_EQ(server_used(), old_server.directory()) << "the failed moves have changed the fallback";
}

TEST_F(FollowedName, is_the_fallback_after_a_move) {
    const RedisServer other;
    ASSERT_EQ(move_to(other.port()), redis::Move::done);
    answer = Answer::try_again;
    client->reconnect();
    EXPECT_EQ(server_used(), other.directory());
}

TEST_F(FollowedName, leads_to_a_server_that_is_much_slower_than_the_old_one) {
    const RedisServer other;
    other.command({"CLIENT", "PAUSE", "1100"});
    EXPECT_EQ(move_to(other.port()), redis::Move::done) << repeat_if_stalled(1s);
}

TEST_F(FollowedName, is_looked_up_anew_for_a_reconnect_while_an_earlier_look_up_hangs) {
    next_hangs = true;
    ASSERT_TRUE(use_until([] { return look_ups == 2; }));
    answer = Answer::new_server;
    client->reconnect();
    EXPECT_EQ(server_used(), new_server.directory()) << repeat_if_stalled(200ms);
}

TEST_F(FollowedName, is_not_looked_up_for_a_release) {
    const Command release = make({"DEL", "k"}).make_urgent();
    redis::Caller caller{release, nullptr, within(patience), SteadyClock::now()};
    const std::size_t threads = threads_of_this_process();
    const redis::ClientLock lock{client->dispatcher().mutex};
    client->dispatcher().queue.add(caller);
    client->name_watch().note_use(SteadyClock::now() + 1h);
    EXPECT_LE(threads_of_this_process(), threads);  // the thread of a look-up could not end without the mutex
    client->dispatcher().queue.remove(caller);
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

TEST_F(FollowedName, leads_at_once_to_a_proxy_that_closes_the_connection_at_role) {
    const ScriptedServer::Script proxy = [](int fd) {
        ScriptedServer::read(fd, "PING\r\n");
        ScriptedServer::write(fd, "+PONG\r\n");
        ScriptedServer::read(fd, "ROLE\r\n");
    };
    const ScriptedServer server{{proxy, proxy}};
    EXPECT_EQ(move_to(server.port()), redis::Move::done);
    client.reset();  // the server waits for that
}

}  // namespace kunci::test::name_watch
