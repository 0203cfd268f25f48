#include <kunci/connection/command.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/threads/submitting.hpp>
#include <kunci/testing/manual_clock.hpp>
#include <kunci/time.hpp>

#include <gtest/gtest.h>

#include <chrono>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

// How a thread executes what is submitted to a connection that can do nothing but execute. What every
// SubmittingConnection must do: integration/conformance/submission_conformance.hpp.

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using kunci::detail::threads::Submitting;

/// What a slow server was asked, and when it answers.
class SlowServer {
  public:
    /// Waits until it may answer, or for a stop.
    void answer(const Command& command, const std::stop_token& stop) {
        const std::stop_callback wake{stop, [this] {
                                          const std::lock_guard lock{mutex_};
                                          changed_.notify_all();
                                      }};
        std::unique_lock lock{mutex_};
        asked_.emplace_back(command.name());
        changed_.notify_all();
        changed_.wait(lock, [&] { return answers_ > 0 || stop.stop_requested(); });
        if (answers_ > 0) --answers_;
    }
    void let_answer(int times) {
        const std::lock_guard lock{mutex_};
        answers_ += times;
        changed_.notify_all();
    }
    void await_question(std::size_t count) {
        std::unique_lock lock{mutex_};
        changed_.wait(lock, [&] { return asked_.size() >= count; });
    }
    [[nodiscard]] std::vector<std::string> asked() {
        const std::lock_guard lock{mutex_};
        return asked_;
    }

  private:
    std::mutex mutex_;
    std::condition_variable changed_;
    std::vector<std::string> asked_;
    int answers_ = 0;
};

struct SlowConnection {
    Outcome execute(const Command& command, Deadline deadline) {
        return execute(command, deadline, nullptr, {});
    }
    Outcome execute(const Command& command, Deadline /*deadline*/, const kunci::Recall* /*recall*/,
                    const std::stop_token& stop) {
        server->answer(command, stop);
        if (command.name() == "THROW") throw std::runtime_error{"no such thing"};
        return Reply::string(std::string{command.name()});
    }

    SlowServer* server;
};
static_assert(CancellableConnection<SlowConnection>);

class SubmittingTest : public ::testing::Test {
  protected:
    using Connection = Submitting<SlowConnection>;

    void submit(Connection::Calls& calls, const char* name) {
        calls.submit(connection_, Command{name}, clock_.now() + 1h, 0);
    }
    [[nodiscard]] std::string next(Connection::Calls& calls) const {
        const auto next = calls.next(clock_.now() + 1h);
        if (!next) return "nothing";
        return next->outcome.has_reply() ? next->outcome.reply().text() : next->outcome.fault().message;
    }

    testing::ManualClock clock_;
    SlowServer server_;
    Connection connection_{SlowConnection{&server_}, clock_};
};

TEST_F(SubmittingTest, waits_by_the_clock_that_it_was_given) {
    Connection::Calls calls;
    submit(calls, "A");
    const std::jthread test{[&] {
        EXPECT_TRUE(clock_.await_sleepers(1));
        clock_.advance(1min);
    }};
    EXPECT_FALSE(calls.next(clock_.now() + 1min)) << "long before the deadline of the command";
    server_.let_answer(1);
    EXPECT_EQ(next(calls), "A");
}

TEST_F(SubmittingTest, can_be_woken_from_another_thread) {
    Connection::Calls calls;
    submit(calls, "A");
    const std::jthread test{[&] {
        EXPECT_TRUE(clock_.await_sleepers(1));
        calls.wake();
    }};
    EXPECT_EQ(next(calls), "nothing");
    server_.let_answer(1);
    EXPECT_EQ(next(calls), "A");
}

TEST_F(SubmittingTest, leaves_out_what_nobody_waits_for_any_more) {
    {
        Connection::Calls left;
        for (const char* name : {"A", "B", "C"}) submit(left, name);
        server_.await_question(1);
    }
    Connection::Calls calls;
    submit(calls, "D");
    server_.let_answer(2);
    EXPECT_EQ(next(calls), "D");
    EXPECT_EQ(server_.asked(), (std::vector<std::string>{"A", "D"}));
}

TEST_F(SubmittingTest, passes_on_a_reply_that_comes_after_its_caller_has_left) {
    using detail::LateReply;
    const auto late_reply =
        std::make_shared<LateReply>([](const Reply&) noexcept { return LateReply::Result::granted; });
    Command command{"A"};
    annotations_of(command).late_reply = late_reply;
    Connection::Calls{}.submit(connection_, command, clock_.now() + 1h, 0);
    Connection::Calls calls;
    submit(calls, "B");
    EXPECT_EQ(late_reply->result(), LateReply::Result::unknown);
    server_.let_answer(2);
    EXPECT_EQ(next(calls), "B");
    EXPECT_EQ(late_reply->result(), LateReply::Result::granted);
}

TEST_F(SubmittingTest, executes_what_found_the_connection_idle_though_it_is_withdrawn) {
    Connection::Calls calls;
    server_.let_answer(100);
    for (int i = 0; i < 100; ++i) {
        submit(calls, "A");
        calls.withdraw();
        ASSERT_EQ(next(calls), "A") << "a lock that had its quorum would be on nothing but that";
    }
}

TEST_F(SubmittingTest, tells_in_time_what_cannot_be_sent_since_another_command_takes_so_long) {
    Connection::Calls calls;
    calls.submit(connection_, Command{"A"}, clock_.now() + 1h, 1);
    calls.submit(connection_, Command{"B"}, clock_.now() + 1s, 2);
    server_.await_question(1);
    const std::jthread test{[&] {
        EXPECT_TRUE(clock_.await_sleepers(1));
        clock_.advance(1s);
    }};
    const auto late = calls.next(clock_.now() + 1h);
    ASSERT_TRUE(late);
    EXPECT_EQ(late->tag, 2U);
    ASSERT_FALSE(late->outcome.has_reply());
    EXPECT_EQ(late->outcome.fault().code, Errc::not_sent_in_time);
    server_.let_answer(1);
    EXPECT_EQ(next(calls), "A");
    EXPECT_EQ(next(calls), "nothing");
    EXPECT_EQ(server_.asked(), std::vector<std::string>{"A"});
}

TEST_F(SubmittingTest, knows_nothing_of_a_command_at_which_the_connection_threw) {
    Connection::Calls calls;
    server_.let_answer(2);
    submit(calls, "THROW");
    submit(calls, "A");
    EXPECT_EQ(next(calls), "the connection threw: no such thing");
    EXPECT_EQ(next(calls), "A");
}

TEST_F(SubmittingTest, ends_what_can_be_ended_when_it_is_destroyed) {
    Connection::Calls calls;
    for (const char* name : {"A", "B"}) submit(calls, name);
    server_.await_question(1);
    {
        const Connection gone{std::move(connection_)};
    }
    EXPECT_EQ(server_.asked(), std::vector<std::string>{"A"});
}

}  // namespace
}  // namespace kunci::test
