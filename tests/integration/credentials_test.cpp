// HiredisOptions::credentials: passwords that change while a program runs.

#include <kunci/hiredis.hpp>

#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/redis_server.hpp"
#include "support/reserved_port.hpp"
#include "support/scripted_server.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <future>
#include <stdexcept>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// A server with the user "app", whose password is "token-" and a number.
class Credentials : public ::testing::Test {
  protected:
    [[nodiscard]] RedisCredentials current() {
        ++calls_;
        return {"app", "token-" + std::to_string(token_)};
    }
    [[nodiscard]] HiredisOptions asking() {
        return {.credentials = [this] { return current(); }};
    }
    void change_password() {
        server_.command({"ACL", "SETUSER", "app", "resetpass", ">token-" + std::to_string(++token_)});
    }

    const RedisServer server_{{"--user", "app", "on", ">token-1", "~*", "+@all"}};
    std::atomic<int> token_{1};
    std::atomic<int> calls_{0};
};

TEST_F(Credentials, are_asked_for_once_for_each_connection) {
    HiredisConnection connection{server_.url(), asking()};
    EXPECT_EQ(calls_, 0);
    EXPECT_EQ(text(run(connection, {"ACL", "WHOAMI"})), "app");
    EXPECT_EQ(text(run(connection, {"ACL", "WHOAMI"})), "app");
    EXPECT_EQ(calls_, 1);
    change_password();
    connection.reconnect();
    EXPECT_EQ(text(run(connection, {"ACL", "WHOAMI"})), "app");
    EXPECT_EQ(calls_, 2);
}

TEST_F(Credentials, that_are_empty_fail_the_login_and_are_asked_for_again) {
    const RedisServer server{{"--requirepass", "secret"}};
    const auto password = [this] { return RedisCredentials{.password = calls_++ == 0 ? "" : "secret"}; };
    HiredisConnection connection{server.url(), {.credentials = password}};
    const Outcome first = run(connection, {"GET", "k"});
    ASSERT_TRUE(is_not_sent(first, Errc::password_required)) << text(first);
    EXPECT_TRUE(first.fault().login_may_change);
    EXPECT_TRUE(poll_until([&] { return text(run(connection, {"PING"})) == "PONG"; }, patience));
}

TEST_F(Credentials, keep_a_lock_when_the_connection_is_cut_after_the_password_has_changed) {
    DistributedLock locks{HiredisConnection{server_.url(), asking()}, unhurried};
    const auto token = locks.try_acquire("job", {.ttl = 60s});
    ASSERT_TRUE(token);
    change_password();
    EXPECT_EQ(server_.cli({"CLIENT", "KILL", "USER", "app"}), "1");
    EXPECT_TRUE(locks.release(*token));
    EXPECT_EQ(calls_, 2);
}

TEST_F(Credentials, are_not_asked_for_while_the_server_is_down) {
    const ReservedPort dead;
    HiredisConnection connection{"redis://127.0.0.1:" + std::to_string(dead.number()), asking()};
    EXPECT_TRUE(is_not_sent(run(connection, {"PING"}), Errc::connection_refused));
    EXPECT_EQ(calls_, 0);
}

TEST_F(Credentials, take_the_user_of_the_url_and_refuse_its_password) {
    const std::string address = "127.0.0.1:" + std::to_string(server_.port());
    HiredisConnection connection{scheme() + "app@" + address,
                                 {.credentials = [] { return RedisCredentials{.password = "token-1"}; }}};
    EXPECT_EQ(text(run(connection, {"ACL", "WHOAMI"})), "app");
    const std::string told = refusal("redis://app:s3cret@" + address, asking());
    EXPECT_TRUE(contains(told, "give only one of them")) << told;
    EXPECT_FALSE(contains(told, "s3cret")) << told;
}

TEST_F(Credentials, that_are_wrong_are_told_without_the_password) {
    token_ = 7;
    HiredisConnection connection{server_.url(), asking()};
    EXPECT_TRUE(is_not_sent(run(connection, {"PING"}), Errc::wrong_password));

    const ScriptedServer quoting{{ScriptedServer::answer("token-7\r\n", "-ERR 'token-7' has expired\r\n")}};
    HiredisConnection other{"redis://127.0.0.1:" + std::to_string(quoting.port()), asking()};
    const std::string told = text(run(other, {"PING"}));
    EXPECT_TRUE(contains(told, "AUTH: ERR '***' has expired")) << told;
}

TEST_F(Credentials, whose_function_throws_fail_one_attempt_and_do_not_show_the_exception) {
    const auto fails_twice = [this] {
        RedisCredentials credentials = current();
        if (calls_ == 1) throw std::runtime_error{"cannot parse " + credentials.password};
        if (calls_ == 2) throw 2;
        return credentials;
    };
    HiredisConnection connection{server_.url(), {.credentials = fails_twice}};
    for (int i = 0; i < 2; ++i) {
        const Outcome outcome = run(connection, {"PING"});
        EXPECT_TRUE(is_not_sent(outcome, Errc::unreachable)) << text(outcome);
        EXPECT_TRUE(contains(text(outcome), "credentials: the function threw")) << text(outcome);
        EXPECT_FALSE(contains(text(outcome), "token-1")) << text(outcome);
    }
    EXPECT_EQ(text(run(connection, {"ACL", "WHOAMI"})), "app");
}

TEST_F(Credentials, that_come_late_hold_no_call_beyond_its_deadline_and_serve_the_next) {
    std::promise<void> go;
    const auto slow = [this, may_go = go.get_future().share()] {
        RedisCredentials credentials = current();
        may_go.wait_for(patience);
        return credentials;
    };
    HiredisConnection connection{server_.url(), {.credentials = slow}};
    const Deadline deadline = within(900ms);  // so long that the attempt ends with the call
    const Outcome late = connection.execute(Command{"PING"}, deadline);
    EXPECT_LT(SteadyClock::now() - deadline, slack);
    EXPECT_TRUE(is_not_sent(late, Errc::connect_timeout)) << text(late);
    EXPECT_TRUE(contains(text(late), "credentials: no answer before the deadline")) << text(late);
    go.set_value();
    EXPECT_EQ(text(run(connection, {"ACL", "WHOAMI"})), "app");
    EXPECT_EQ(calls_, 1);
}

TEST_F(Credentials, whose_function_still_runs_are_awaited_by_the_destructor) {
    std::atomic<bool> returned{false};
    const auto slow = [&] {
        RedisCredentials credentials = current();
        let_pass(200ms);
        returned = true;
        return credentials;
    };
    {
        HiredisConnection connection{server_.url(), {.credentials = slow}};
        const auto has_begun = [&] {
            static_cast<void>(connection.execute(Command{"PING"}, within(10ms)));
            return calls_ != 0;
        };
        ASSERT_TRUE(poll_until(has_begun, patience));
    }
    EXPECT_TRUE(returned);
}

#ifndef __SANITIZE_THREAD__  // it ends a forked child that starts a thread
TEST_F(Credentials, are_asked_for_again_by_a_forked_child) {
    HiredisConnection connection{server_.url(), asking()};
    EXPECT_EQ(text(run(connection, {"ACL", "WHOAMI"})), "app");
    change_password();
    const pid_t child = ::fork();
    if (child == 0) ::_exit(text(run(connection, {"ACL", "WHOAMI"})) == "app" ? 0 : 1);
    int status = 0;
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    EXPECT_EQ(status, 0);
    EXPECT_EQ(text(run(connection, {"ACL", "WHOAMI"})), "app");
    EXPECT_EQ(calls_, 1) << "the parent keeps its connection";
}
#endif

}  // namespace
}  // namespace kunci::test
