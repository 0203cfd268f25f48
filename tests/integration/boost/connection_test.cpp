// BoostRedisConnection keeps the rules of AsyncConnection.
#include <kunci/boost_redis.hpp>
#include <kunci/hiredis.hpp>

#include "integration/boost/event_loop.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <initializer_list>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

Command command_of(std::initializer_list<std::string_view> words) {
    Command command{*words.begin()};
    for (const auto* word = words.begin() + 1; word != words.end(); ++word) command.add(*word);
    return command;
}

class BoostRedisCommands : public testing::Test, public BoostLoop {
  protected:
    using Awaited = std::shared_ptr<std::optional<Outcome>>;

    Awaited send(const Command& command, Duration limit = patience) {
        auto outcome = std::make_shared<std::optional<Outcome>>();
        connection.send(command, SteadyClock::now() + limit, [outcome](Outcome told) {
            EXPECT_FALSE(outcome->has_value()) << "told twice";
            *outcome = std::move(told);
        });
        EXPECT_FALSE(outcome->has_value()) << "told from inside send()";
        return outcome;
    }
    Outcome await(const Awaited& outcome) {
        run_until([&] { return outcome->has_value(); });
        return **outcome;
    }
    Outcome execute(std::initializer_list<std::string_view> words, Duration limit = patience) {
        return await(send(command_of(words), limit));
    }
    void await_connection() {
        run_until([&] { return execute({"PING"}).has_reply(); });
    }

    static void expect_fault(const Outcome& outcome, Fault::Delivery delivery, Errc code) {
        ASSERT_FALSE(outcome.has_reply());
        EXPECT_EQ(outcome.fault().delivery, delivery) << outcome.fault().message;
        EXPECT_EQ(outcome.fault().code, code) << outcome.fault().message;
    }

    static constexpr auto not_sent = Fault::Delivery::not_sent;
    static constexpr auto maybe_executed = Fault::Delivery::maybe_executed;

    RedisServer server;
    Relay relay{server.port()};
    std::shared_ptr<boost::redis::connection> shared = connect(relay.port());
    BoostRedisConnection connection{shared};
};

TEST_F(BoostRedisCommands, refuses_a_null_connection) {
    EXPECT_THROW(BoostRedisConnection{nullptr}, std::invalid_argument);
}

TEST_F(BoostRedisCommands, gives_the_replies_that_hiredis_gives) {
    const std::string binary{"a\0\r\nb", 5};
    const std::string large(300'000, 'x');
    server.command({"SET", binary, binary});
    server.command({"SET", "large", large});
    server.command({"HSET", "hash", "field", "value"});
    server.command({"SADD", "set", "member"});
    server.command({"ZADD", "sorted", "1.5", "member"});
    const std::vector<Command> commands{
        command_of({"PING"}),
        command_of({"ECHO", ""}),
        command_of({"GET", binary}),
        command_of({"GET", "large"}),
        command_of({"GET", "absent"}),
        command_of({"SET", "large", "other", "NX"}),
        command_of({"PTTL", "absent"}),
        command_of({"MGET", "absent", binary}),
        command_of({"KEYS", "absent"}),
        command_of({"HGETALL", "hash"}),
        command_of({"HGETALL", "absent"}),
        command_of({"SMEMBERS", "set"}),
        command_of({"ZSCORE", "sorted", "member"}),
        command_of({"INFO", "cluster"}),
        command_of({"DEBUG", "PROTOCOL", "true"}),
        command_of({"DEBUG", "PROTOCOL", "false"}),
        command_of({"DEBUG", "PROTOCOL", "bignum"}),
        command_of({"EVAL", "return false", "0"}),
        command_of(
            {"EVAL", "return {1, {}, {'a', {false, -2}}, {err = 'NO good'}, {ok = 'fine'}, {{3}}}", "0"}),
        command_of({"EVALSHA", std::string(40, '0'), "0"}),
        command_of({"INCR", "hash"}),
        command_of({"NO-SUCH-COMMAND"})};
    HiredisConnection hiredis{server.url()};
    for (const Command& command : commands) {
        const Outcome outcome = await(send(command));
        ASSERT_TRUE(outcome.has_reply()) << command.wire();
        EXPECT_TRUE(outcome.reply() == hiredis.execute(command, SteadyClock::now() + patience).reply())
            << command.wire() << to_text(outcome.reply());
    }
    EXPECT_EQ(relay.accepted(), 1U) << "an error reply must not cost the application its connection";
}

TEST_F(BoostRedisCommands, gives_each_of_many_commands_its_own_reply) {
    std::vector<Awaited> outcomes;
    for (int i = 0; i < 1000; ++i) outcomes.push_back(send(command_of({"INCR", "n"})));
    int expected = 0;
    for (const Awaited& outcome : outcomes) EXPECT_EQ(await(outcome).reply().integer(), ++expected);
}

TEST_F(BoostRedisCommands, accepts_a_deadline_that_never_comes) {
    std::optional<Outcome> outcome;
    connection.send(Command{"PING"}, Deadline::max(), [&](Outcome told) { outcome = std::move(told); });
    run_until([&] { return outcome.has_value(); });
    EXPECT_TRUE(outcome->has_reply());
}

TEST_F(BoostRedisCommands, does_not_send_after_the_deadline) {
    await_connection();
    expect_fault(execute({"INCR", "n"}, -1ms), not_sent, Errc::not_sent_in_time);
    EXPECT_EQ(execute({"EXISTS", "n"}).reply().integer(), 0);
}

TEST_F(BoostRedisCommands, never_sends_a_command_that_timed_out_without_a_server) {
    relay.refuse();
    const TimePoint begun = SteadyClock::now();
    expect_fault(execute({"INCR", "n"}, 100ms), not_sent, Errc::not_sent_in_time);
    EXPECT_GE(SteadyClock::now() - begun, 99ms);
    EXPECT_LT(SteadyClock::now() - begun, 100ms + slack);
    relay.accept();
    EXPECT_EQ(execute({"EXISTS", "n"}).reply().integer(), 0);
}

TEST_F(BoostRedisCommands, waits_for_a_server_that_comes_in_time) {
    relay.refuse();
    const Awaited patient = send(command_of({"INCR", "n"}));
    expect_fault(execute({"INCR", "n"}, 50ms), not_sent, Errc::not_sent_in_time);
    relay.accept();
    EXPECT_EQ(await(patient).reply().integer(), 1);
}

TEST_F(BoostRedisCommands, a_timeout_disturbs_no_request_of_the_application) {
    await_connection();
    server.pause();
    boost::redis::request request;
    request.push("ECHO", "the application's");
    boost::redis::response<std::string> before;
    boost::redis::response<std::string> after;
    int answered = 0;
    const auto count = [&](boost::system::error_code error, std::size_t) { answered += error ? 0 : 1; };

    shared->async_exec(request, before, count);
    const TimePoint begun = SteadyClock::now();
    expect_fault(execute({"ECHO", "late"}, 1s), maybe_executed, Errc::no_answer);
    EXPECT_LT(SteadyClock::now() - begun, 1s + slack);
    shared->async_exec(request, after, count);
    const Awaited next = send(command_of({"ECHO", "next"}));
    server.resume();

    EXPECT_EQ(await(next).reply().text(), "next");
    run_until([&] { return answered == 2; });
    EXPECT_EQ(std::get<0>(before).value(), "the application's");
    EXPECT_EQ(std::get<0>(after).value(), "the application's");
    EXPECT_EQ(relay.accepted(), 1U);
}

TEST_F(BoostRedisCommands, does_not_repeat_a_command_whose_reply_was_lost) {
    await_connection();
    relay.hold(Relay::Way::to_client);
    const Awaited outcome = send(command_of({"INCR", "n"}));
    run_until([&] { return server.cli({"GET", "n"}) == "1"; });
    relay.cut();
    relay.heal();
    expect_fault(await(outcome), maybe_executed, Errc::connection_lost);
    await_connection();
    EXPECT_EQ(execute({"GET", "n"}).reply().text(), "1");
}

TEST_F(BoostRedisCommands, reports_a_command_that_the_application_has_cancelled) {
    relay.refuse();
    const Awaited outcome = send(command_of({"INCR", "n"}));
    shared->cancel();
    expect_fault(await(outcome), not_sent, Errc::unreachable);
}

TEST_F(BoostRedisCommands, reports_a_wrong_password_as_a_lost_connection) {
    const RedisServer guarded{{"--requirepass", "right"}};
    connection = BoostRedisConnection{connect(guarded.port(), "wrong")};
    expect_fault(execute({"PING"}), maybe_executed, Errc::connection_lost);
}

TEST_F(BoostRedisCommands, keeps_the_loop_running_no_longer_than_its_command) {
    await_connection();
    shared->cancel();
    context.restart();
    context.run_for(patience / 2);
    EXPECT_TRUE(context.stopped());
}

TEST(BoostRedisShutdown, destroys_a_callback_without_calling_it) {
    const ReservedPort nobody;
    const auto owned = std::make_shared<int>();
    {
        BoostLoop loop;
        BoostRedisConnection{loop.connect(nobody.number())}.send(
            Command{"PING"}, Deadline::max(), [owned](const Outcome&) { ADD_FAILURE() << "called"; });
        loop.context.poll();
    }
    EXPECT_EQ(owned.use_count(), 1);
}

}  // namespace
}  // namespace kunci::test
