#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/time.hpp>

#include "connection_conformance.hpp"
#include "error_words.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <type_traits>
#include <vector>

// What every SubmittingConnection must do, whatever is behind it. A `Backend` is as in connection_conformance.hpp.

namespace kunci::test {

template <typename Backend>
class SubmissionConformance : public ConnectionConformance<Backend> {
  protected:
    using typename ConnectionConformance<Backend>::Connection;
    using ConnectionConformance<Backend>::command;
    using ConnectionConformance<Backend>::connection_;
    using ConnectionConformance<Backend>::soon;
    using Calls = typename Connection::Calls;
    static_assert(SubmittingConnection<Connection>);

    void submit(std::initializer_list<std::string_view> arguments, std::uint64_t tag) {
        calls_.submit(connection_, command(arguments), soon(), tag);
    }

    /// The next reply, which must be to that command.
    Reply reply_to(std::uint64_t tag) { return reply_to(calls_, tag); }
    Reply reply_to(Calls& calls, std::uint64_t tag) {
        const std::optional<Completion> next = calls.next(soon());
        if (!next) return Reply::error("no outcome");
        if (next->tag != tag) return Reply::error("the outcome of command " + std::to_string(next->tag));
        if (next->outcome.has_reply()) return next->outcome.reply();
        return Reply::error("no reply, but a fault: " + next->outcome.fault().message);
    }

    Calls calls_;
};

TYPED_TEST_SUITE_P(SubmissionConformance);

TYPED_TEST_P(SubmissionConformance, each_outcome_comes_with_its_tag_from_every_connection) {
    std::vector<typename TestFixture::Connection> connections;
    for (int i = 0; i < 3; ++i) connections.push_back(this->backend_.connect());
    constexpr std::uint64_t commands = 300;
    for (std::uint64_t tag = 0; tag < commands; ++tag) {
        this->calls_.submit(connections[tag % connections.size()],
                            this->command({"ECHO", std::to_string(tag)}), this->soon(), tag);
    }
    std::map<std::uint64_t, std::string> told;
    while (const std::optional<Completion> next = this->calls_.next(this->soon())) {
        ASSERT_TRUE(next->outcome.has_reply()) << next->outcome.fault().message;
        EXPECT_TRUE(told.emplace(next->tag, next->outcome.reply().text()).second) << next->tag << " twice";
    }
    EXPECT_EQ(told.size(), commands);
    for (const auto& [tag, text] : told) EXPECT_EQ(text, std::to_string(tag));
}

TYPED_TEST_P(SubmissionConformance, commands_of_one_connection_are_executed_in_order) {
    for (std::uint64_t n = 1; n <= 50; ++n) this->submit({"RPUSH", "list", "element"}, n);
    for (std::uint64_t n = 1; n <= 50; ++n) {
        ASSERT_EQ(this->reply_to(n), Reply::integer(static_cast<std::int64_t>(n)));
    }
}

TYPED_TEST_P(SubmissionConformance, a_server_error_is_a_reply_and_ends_nothing) {
    this->submit({"GET"}, 1);
    this->submit({"PING"}, 2);
    EXPECT_EQ(first_words(this->reply_to(1), 5), "ERR wrong number of arguments");
    EXPECT_EQ(this->reply_to(2), Reply::status("PONG"));
}

TYPED_TEST_P(SubmissionConformance, nobody_waits_where_nothing_is_under_way) {
    EXPECT_FALSE(this->calls_.next(Deadline::max()));
    this->submit({"PING"}, 1);
    EXPECT_EQ(this->reply_to(1), Reply::status("PONG"));
    EXPECT_FALSE(this->calls_.next(Deadline::max()));
}

TYPED_TEST_P(SubmissionConformance, a_deadline_that_has_passed_still_lets_it_look) {
    this->submit({"PING"}, 1);
    std::optional<Completion> next;
    const auto give_up = std::chrono::steady_clock::now() + std::chrono::seconds{10};
    while (!next && std::chrono::steady_clock::now() < give_up) next = this->calls_.next(Deadline::min());
    ASSERT_TRUE(next);
    ASSERT_TRUE(next->outcome.has_reply()) << next->outcome.fault().message;
    EXPECT_EQ(next->outcome.reply(), Reply::status("PONG"));
}

TYPED_TEST_P(SubmissionConformance, a_command_whose_deadline_has_passed_has_an_outcome_too) {
    this->calls_.submit(this->connection_, this->command({"SET", "k", "v"}), this->backend_.now(), 1);
    const std::optional<Completion> next = this->calls_.next(this->soon());
    ASSERT_TRUE(next);
    ASSERT_FALSE(next->outcome.has_reply());
    EXPECT_EQ(next->outcome.fault().delivery, Fault::Delivery::not_sent) << next->outcome.fault().message;
    EXPECT_EQ(this->backend_.command({"EXISTS", "k"}), Reply::integer(0)) << "not sent, they said";
    this->submit({"PING"}, 2);
    EXPECT_EQ(this->reply_to(2), Reply::status("PONG"));
}

TYPED_TEST_P(SubmissionConformance, a_wake_ends_one_wait_and_loses_no_outcome) {
    this->calls_.wake();
    this->submit({"PING"}, 1);
    std::optional<Completion> next = this->calls_.next(this->soon());
    if (!next) next = this->calls_.next(this->soon());
    ASSERT_TRUE(next) << "a second wait was ended, too";
    EXPECT_EQ(next->tag, 1U);
}

TYPED_TEST_P(SubmissionConformance, what_is_withdrawn_has_an_outcome_and_is_executed_only_if_that_says_so) {
    constexpr std::uint64_t commands = 50;
    std::int64_t length = 0;
    for (std::uint64_t round = 0; round < 20; ++round) {
        for (std::uint64_t n = 0; n < commands; ++n) this->submit({"RPUSH", "list", "element"}, n);
        std::uint64_t ended = 0;
        if (round % 2 == 1) ended += this->calls_.next(this->soon()) ? 1 : 0;
        length += static_cast<std::int64_t>(ended);
        this->calls_.withdraw();
        this->calls_.withdraw();
        while (const std::optional<Completion> next = this->calls_.next(this->soon())) {
            ++ended;
            if (next->outcome.has_reply()) {
                ASSERT_EQ(next->outcome.reply(), Reply::integer(++length));
            } else {
                ASSERT_EQ(next->outcome.fault().delivery, Fault::Delivery::not_sent);
            }
        }
        EXPECT_EQ(ended, commands);
        ASSERT_EQ(this->backend_.command({"RPUSH", "list", "element"}), Reply::integer(++length));
    }
}

TYPED_TEST_P(SubmissionConformance, one_command_is_withdrawn_without_the_others) {
    constexpr std::uint64_t commands = 20;
    for (std::uint64_t n = 0; n < commands; ++n) this->submit({"PING"}, n);
    this->calls_.withdraw(commands - 1);
    for (std::uint64_t ended = 0; ended < commands; ++ended) {
        const std::optional<Completion> next = this->calls_.next(this->soon());
        ASSERT_TRUE(next);
        if (next->tag == commands - 1 && !next->outcome.has_reply()) {
            EXPECT_EQ(next->outcome.fault().delivery, Fault::Delivery::not_sent);
        } else {
            ASSERT_TRUE(next->outcome.has_reply());
        }
    }
}

TYPED_TEST_P(SubmissionConformance, what_is_left_behind_confuses_nobody) {
    for (std::uint64_t round = 0; round < 30; ++round) {
        typename TestFixture::Calls left;
        for (std::uint64_t tag = 0; tag < 5; ++tag) {
            left.submit(this->connection_, this->command({"ECHO", "left behind"}), this->soon(), tag);
        }
        if (round % 3 == 1) static_cast<void>(left.next(Deadline::min()));
        if (round % 3 == 2) static_cast<void>(left.next(this->soon()));
        const std::string text = std::to_string(round);
        this->submit({"ECHO", text}, round);
        ASSERT_EQ(this->reply_to(round), Reply::string(text));
    }
}

TYPED_TEST_P(SubmissionConformance, threads_share_a_connection_in_either_way) {
    constexpr std::size_t threads = 8;
    constexpr std::int64_t rounds = 100;
    constexpr std::uint64_t batch = 5;
    std::vector<std::string> wrong(threads);
    std::vector<std::jthread> workers;
    for (std::size_t t = 0; t < threads; ++t) {
        workers.emplace_back([&, t] {
            const std::string list = "list " + std::to_string(t);
            const Command push = this->command({"RPUSH", list, "element"});
            typename TestFixture::Calls calls;
            std::int64_t length = 0;
            const auto expect_next = [&](const Reply& reply) {
                if (reply != Reply::integer(++length)) wrong[t] = list + ": " + reply.text();
            };
            for (std::int64_t n = 0; n < rounds && wrong[t].empty(); ++n) {
                if (t % 2 == 0) {
                    const Outcome outcome = this->connection_.execute(push, this->soon());
                    expect_next(outcome.has_reply() ? outcome.reply()
                                                    : Reply::error(outcome.fault().message));
                    continue;
                }
                for (std::uint64_t i = 0; i < batch; ++i) {
                    calls.submit(this->connection_, push, this->soon(), i);
                }
                for (std::uint64_t i = 0; i < batch; ++i) expect_next(this->reply_to(calls, i));
            }
        });
    }
    workers.clear();
    EXPECT_EQ(wrong, std::vector<std::string>(threads));
}

REGISTER_TYPED_TEST_SUITE_P(SubmissionConformance, each_outcome_comes_with_its_tag_from_every_connection,
                            commands_of_one_connection_are_executed_in_order,
                            a_server_error_is_a_reply_and_ends_nothing,
                            nobody_waits_where_nothing_is_under_way,
                            a_deadline_that_has_passed_still_lets_it_look,
                            a_command_whose_deadline_has_passed_has_an_outcome_too,
                            a_wake_ends_one_wait_and_loses_no_outcome,
                            what_is_withdrawn_has_an_outcome_and_is_executed_only_if_that_says_so,
                            one_command_is_withdrawn_without_the_others, what_is_left_behind_confuses_nobody,
                            threads_share_a_connection_in_either_way);

}  // namespace kunci::test
