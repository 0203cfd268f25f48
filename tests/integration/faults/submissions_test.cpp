// Commands that one thread has under way at once, on links and servers that do not behave. What every such connection must
// do: integration/conformance/submission_conformance.hpp; in the midst of other callers: shared_connection_test.cpp.
#include "support/descriptor_exhaustion.hpp"
#include "support/locks_on_redis.hpp"
#include "support/process_facts.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using Way = Relay::Way;
using Calls = HiredisConnection::Calls;

/// "PONG", or the code of the fault.
std::string told(const std::optional<Completion>& next) {
    if (!next) return "nothing";
    if (next->outcome.has_reply()) return next->outcome.reply().text();
    return make_error_code(next->outcome.fault().code).message();
}
std::string told(Errc code) {
    return make_error_code(code).message();
}

/// Five ways to one server.
class FiveLinks : public ::testing::Test {
  protected:
    FiveLinks() {
        for (std::size_t i = 0; i < count; ++i) {
            relays_.emplace_back(server_.port());
            connections_.emplace_back(relays_.back().url());
        }
    }

    void connect_all() {
        for (auto& each : connections_) {
            ASSERT_TRUE(each.execute(Command{"PING"}, within(10s)).has_reply());
        }
    }
    void ask_all(Calls& calls, Duration patience) {
        for (std::size_t i = 0; i < count; ++i) {
            calls.submit(connections_[i], Command{"PING"}, within(patience), i);
        }
    }

    static constexpr std::size_t count = 5;
    RedisServer server_;
    std::deque<Relay> relays_;
    std::vector<HiredisConnection> connections_;
};

TEST_F(FiveLinks, are_asked_at_once) {
    connect_all();
    for (auto& relay : relays_) relay.hold(Way::to_client);
    const std::size_t before = server_.executed("ping");
    Calls calls;
    ask_all(calls, 60s);
    const auto all_are_asked = [&] {
        EXPECT_FALSE(calls.next(within(1ms))) << "the replies are held back";
        return server_.executed("ping") >= before + count;
    };
    EXPECT_TRUE(poll_until(all_are_asked, 20s));
    for (auto& relay : relays_) relay.heal();
    for (std::size_t i = 0; i < count; ++i) EXPECT_EQ(told(calls.next(within(10s))), "PONG");
}

TEST_F(FiveLinks, hold_each_other_up_neither_connected_nor_not) {
    for (const bool connected : {false, true}) {
        for (auto& relay : relays_) relay.heal();
        if (connected) connect_all();
        relays_[0].drop(Way::both);  // swallows everything
        relays_[1].cut();
        relays_[1].refuse();
        Calls calls;
        const TimePoint begun = SteadyClock::now();
        ask_all(calls, 800ms);
        std::map<std::uint64_t, std::string> outcomes;
        std::map<std::uint64_t, Duration> took;
        while (const auto next = calls.next(within(10s))) {
            outcomes[next->tag] = told(next);
            took[next->tag] = SteadyClock::now() - begun;
        }
        ASSERT_EQ(outcomes.size(), count);
        EXPECT_EQ(outcomes[0], told(Errc::no_answer));
        EXPECT_GE(took[0], 800ms);
        EXPECT_LT(took[0], 800ms + slack);
        // Unless it noticed before it sent.
        if (!connected || outcomes[1] != told(Errc::connection_lost)) {
            EXPECT_EQ(outcomes[1], told(Errc::connection_refused));
        }
        for (const std::uint64_t sound : {2U, 3U, 4U}) EXPECT_EQ(outcomes[sound], "PONG");
        for (std::uint64_t i = 1; i < count; ++i) EXPECT_LT(took[i], 200ms + slack) << i;
    }
}

TEST_F(FiveLinks, are_found_again_by_a_caller_that_goes_on_asking) {
    connect_all();
    Calls calls;
    for (int round = 0; round < 5; ++round) {
        relays_[0].cut();  // notices before it sends
        relays_[1].cut();
        relays_[1].refuse();
        ASSERT_TRUE(poll_until([&] { return relays_[0].open() == 0 && relays_[1].open() == 0; }, 10s));
        std::jthread relief{[&] {
            let_pass(100ms);
            relays_[1].accept();
        }};
        std::vector<std::string> outcomes;
        ask_all(calls, 10s);
        while (const auto next = calls.next(within(20s))) {
            outcomes.push_back(told(next));
            if (!next->outcome.has_reply()) {
                calls.submit(connections_[next->tag], Command{"PING"}, within(10s), next->tag);
            }
        }
        EXPECT_EQ(std::ranges::count(outcomes, "PONG"), static_cast<std::ptrdiff_t>(count));
        EXPECT_LE(outcomes.size(), 30U) << "a server that is away is asked again and again";
    }
}

// The thread that waits for many reads for all, and must not keep that to itself.
TEST_F(FiveLinks, serve_others_in_time_while_a_thread_waits_for_all_and_after_it_has_gone) {
    connect_all();
    relays_[0].delay(Way::to_client, 10ms, 10ms);
    std::optional<Calls> calls;
    const auto ask = [&] {
        return time_of(
            [&] { EXPECT_TRUE(connections_[0].execute(Command{"PING"}, within(10s)).has_reply()); });
    };
    const auto median_of_asking = [&] {
        std::vector<Duration> times;
        for (int i = 0; i < 11; ++i) times.push_back(ask());
        std::ranges::nth_element(times, times.begin() + 5);
        return times[5];
    };
    for (int round = 0; round < 3; ++round) {
        calls.emplace();
        relays_[1].hold(Way::to_client);
        calls->submit(connections_[0], Command{"PING"}, within(30s), 0);
        calls->submit(connections_[1], Command{"PING"}, within(30s), 1);
        {
            const std::jthread waiting{[&] {
                EXPECT_EQ(told(calls->next(within(20s))), "PONG");
                calls->submit(connections_[0], Command{"PING"}, within(30s), 2);
                EXPECT_EQ(told(calls->next(within(20s))), "PONG");
                EXPECT_FALSE(calls->next(within(300ms))) << "held back";
                calls->submit(connections_[0], Command{"PING"}, within(30s), 3);
            }};
            EXPECT_LT(median_of_asking(), Bound{50ms});
        }
        EXPECT_LT(median_of_asking(), Bound{50ms}) << "with the waiter's commands in flight";
        calls.reset();
        EXPECT_LT(median_of_asking(), Bound{50ms}) << "with the waiter's commands left behind";
        relays_[1].heal();
    }
}

TEST_F(FiveLinks, leave_no_thread_when_all_are_connected_nor_when_they_cannot_be) {
    const std::size_t before = threads_of_this_process();
    relays_[0].refuse();
    {
        Calls calls;
        ask_all(calls, 10s);
        while (calls.next(within(10s))) {
        }
        EXPECT_TRUE(poll_until([&] { return threads_of_this_process() == before; }, 10s));
    }
    server_.pause();
    for (auto& each : connections_) each = HiredisConnection{server_.url()};
    std::optional<Calls> calls{std::in_place};
    ask_all(*calls, 60s);
    EXPECT_FALSE(calls->next(within(50ms)));
    EXPECT_GT(threads_of_this_process(), before) << "somebody waits for the first answer";
    calls.reset();
    const Duration took = time_of([&] { connections_.clear(); });
    EXPECT_LT(took, 5 * 50ms + slack);
    EXPECT_TRUE(poll_until([&] { return threads_of_this_process() == before; }, slack));
    server_.resume();
}

// The first thing that anybody sends on a connection may be swallowed, as everything behind it.
TEST(Submissions, find_a_new_way_where_the_first_answer_never_comes) {
    const RedisServer server;
    for (const bool of_another : {false, true}) {
        Relay relay{server.port()};
        relay.drop(Way::both);
        HiredisConnection connection{relay.url()};
        Calls calls;
        std::jthread other;
        if (of_another) {
            other = std::jthread{[&](const std::stop_token& stop) {
                static_cast<void>(connection.execute(Command{"PING"}, within(60s), nullptr, stop));
            }};
        } else {
            calls.submit(connection, Command{"PING"}, within(60s), 1);
            EXPECT_FALSE(calls.next(within(10ms)));
        }
        ASSERT_TRUE(poll_until([&] { return relay.accepted() == 1; }, 10s));
        let_pass(50ms);
        relay.heal();  // later connections are sound
        calls.submit(connection, Command{"PING"}, within(500ms), 2);
        EXPECT_EQ(told(calls.next(within(10s))), told(Errc::no_answer));
        const Duration took = time_of([&] {
            calls.submit(connection, Command{"PING"}, within(10s), 3);
            EXPECT_EQ(told(calls.next(within(20s))), "PONG");
        });
        EXPECT_LT(took, 300ms + slack);
    }
}

TEST(Submissions, are_never_sent_after_their_deadline) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_TRUE(connection.execute(Command{"PING"}, within(10s)).has_reply());
    Calls calls;
    calls.submit(connection, Command{"RPUSH"}.add("list").add("late"), within(10ms), 1);
    let_pass(20ms);
    ASSERT_TRUE(connection.execute(Command{"PING"}, within(10s)).has_reply());  // sends for all
    EXPECT_EQ(server.command({"LLEN", "list"}).integer(), 0);
    EXPECT_EQ(told(calls.next(within(10s))), told(Errc::not_sent_in_time));
}

// Somebody sends so much that there is no room for it, and leaves before all is out.
TEST(Submissions, go_on_when_the_thread_that_was_sending_them_leaves) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    Command large{"SET"};
    // NOLINTNEXTLINE(bugprone-string-constructor): it must not fit into the socket
    large.add("k").add(std::string(60'000'000, 'x')).make_urgent();
    const Duration whole = time_of([&] { EXPECT_TRUE(connection.execute(large, within(60s)).has_reply()); });
    std::vector<Duration> times;
    for (int round = 0; round < 5; ++round) {
        ASSERT_TRUE(connection.execute(Command{"PING"}, within(20s)).has_reply());
        Calls calls;
        calls.submit(connection, Command{"PING"}, within(60s), 1);  // goes out behind what is urgent
        std::atomic<bool> sending = false;
        const std::jthread sender{[&] {
            sending = true;
            static_cast<void>(connection.execute(large, within(15ms)));
        }};
        while (!sending) std::this_thread::yield();
        let_pass(1ms);  // most often it has begun then, and there is still room
        times.push_back(time_of([&] { EXPECT_EQ(told(calls.next(within(60s))), "PONG"); }));
    }
    std::ranges::nth_element(times, times.begin() + 2);
    EXPECT_LT(times[2], Bound{3 * whole + 300ms});
}

TEST(Submissions, are_sent_together_by_the_thousand) {
    const RedisServer server;
    Relay relay{server.port()};
    constexpr auto delay = 10ms;
    relay.delay(Way::to_client, delay, delay);
    HiredisConnection connection{relay.url()};
    Calls calls;
    constexpr std::uint64_t commands = 4000;
    for (int round = 0; round < 2; ++round) {
        server.command({"DEL", "list"});
        for (std::uint64_t tag = 1; tag <= commands; ++tag) {
            Command push{"RPUSH"};
            push.add_key("list").add("element");
            if (tag % 2 == 0) push.make_urgent();
            calls.submit(connection, push, within(60s), tag);
        }
        std::uint64_t answered = 0;
        const Duration took = time_of([&] {
            while (const auto next = calls.next(within(60s))) {
                ++answered;
                ASSERT_TRUE(next->outcome.has_reply()) << next->outcome.fault().message;
                // Urgent ones first, and each kind in order.
                const std::uint64_t place =
                    next->tag % 2 == 0 ? next->tag / 2 : commands / 2 + (next->tag + 1) / 2;
                ASSERT_EQ(next->outcome.reply().integer(), static_cast<std::int64_t>(place));
            }
        });
        EXPECT_EQ(answered, commands);
        EXPECT_LT(took, commands * delay / 4) << "one after the other";
    }
}

TEST(Submissions, that_nobody_answers_end_together_at_their_deadline) {
    RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_TRUE(connection.execute(Command{"PING"}, within(10s)).has_reply());
    server.pause();
    Calls calls;
    const Deadline deadline = within(500ms);
    constexpr std::uint64_t commands = 1000;
    for (std::uint64_t tag = 0; tag < commands; ++tag)
        calls.submit(connection, Command{"PING"}, deadline, tag);
    std::uint64_t late = 0;
    while (const auto next = calls.next(within(60s))) {
        if (told(next) == told(Errc::no_answer) || told(next) == told(Errc::not_sent_in_time)) ++late;
    }
    EXPECT_EQ(late, commands);
    EXPECT_LT(SteadyClock::now() - deadline, 500ms + slack);
    server.resume();
    EXPECT_TRUE(connection.execute(Command{"PING"}, within(10s)).has_reply());
}

TEST(Submissions, are_left_at_once_when_the_thread_is_woken_also_without_descriptors) {
    RedisServer server;
    HiredisConnection connection{server.url()};
    ASSERT_TRUE(connection.execute(Command{"PING"}, within(10s)).has_reply());
    server.pause();
    for (const bool exhausted : {false, true}) {
        if (exhausted && !descriptors_can_run_out) break;
        std::optional<NoDescriptorsLeft> none;
        if (exhausted) none.emplace();
        Calls calls;
        calls.submit(connection, Command{"PING"}, within(60s), 1);
        std::atomic<TimePoint> woken = TimePoint{};
        std::jthread waker{[&] {
            let_pass(100ms);
            woken = SteadyClock::now();
            calls.wake();
        }};
        EXPECT_FALSE(calls.next(within(60s)));
        EXPECT_LT(SteadyClock::now() - woken.load(), 50ms + slack);
        calls.wake();
        EXPECT_FALSE(calls.next(SteadyClock::now())) << "does not wait";
        EXPECT_LT(time_of([&] { EXPECT_FALSE(calls.next(within(10s))); }), slack);
    }
    server.resume();
}

TEST(Submissions, belong_to_the_process_that_made_them) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    std::optional<Calls> calls{std::in_place};
    calls->submit(connection, Command{"PING"}, within(10s), 1);
    EXPECT_EQ(told(calls->next(within(10s))), "PONG");
    calls->submit(connection, Command{"PING"}, within(10s), 2);
    const pid_t child = ::fork();
    if (child == 0) {
        calls.reset();
        // Somebody has to connect, and ThreadSanitizer cannot follow the threads of a forked child.
        static_cast<void>(connection.execute(Command{"PING"}, within(10s)));
        Calls own;
        own.submit(connection, Command{"PING"}, within(10s), 3);
        std::_Exit(told(own.next(within(10s))) == "PONG" ? 0 : 1);
    }
    EXPECT_EQ(end_of(child), 0);
    EXPECT_EQ(told(calls->next(within(10s))), "PONG");
}

#if KUNCI_TEST_CAN_FORK_AMONG_THREADS()
TEST(Submissions, may_be_destroyed_in_a_child_that_was_forked_while_another_thread_saw_to_them) {
    const RedisServer server;
    HiredisConnection connection{server.url()};
    std::atomic<bool> over = false;
    std::jthread other{[&] {
        while (!over) static_cast<void>(connection.execute(Command{"PING"}, within(10s)));
    }};
    for (int round = 0; round < 100; ++round) {
        std::optional<Calls> calls{std::in_place};
        for (std::uint64_t tag = 0; tag < 1000; ++tag)
            calls->submit(connection, Command{"PING"}, within(20s), tag);
        static_cast<void>(calls->next(Deadline::min()));
        for (int i = 0; i < 3; ++i) {
            const pid_t child = ::fork();
            if (child == 0) {
                calls.reset();
                std::_Exit(0);
            }
            ASSERT_EQ(end_of(child), 0);
        }
    }
    over = true;
}
#endif

}  // namespace
}  // namespace kunci::test
