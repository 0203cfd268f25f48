// The owner of submitted commands looks at them long after their deadline. For a whole process that stands still:
// promises/pause_test.cpp.
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/redis_server.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <optional>
#include <vector>

namespace kunci::test::oversleeping {

using namespace std::chrono_literals;

class Oversleeping : public ::testing::Test {
  protected:
    static constexpr auto timeout = 200ms;

    Oversleeping() { EXPECT_EQ(text(run(connection, {"PING"})), "PONG"); }

    /// Sends a PING that the server does not answer yet.
    void send_by_calls() {
        server.pause();
        calls.submit(connection, make({"PING"}), within(timeout), 1);
        EXPECT_FALSE(calls.next(Deadline::min())) << repeat_if_stalled(timeout);
    }
    void answer_and_oversleep() {
        server.resume();
        let_pass(Bound{timeout + 50ms});
    }
    [[nodiscard]] Outcome outcome_of_calls() { return calls.next(within(patience)).value().outcome; }

    RedisServer server;
    HiredisConnection connection{server.url()};
    HiredisConnection::Calls calls;
};

TEST_F(Oversleeping, calls_read_the_reply_before_they_give_up) {
    send_by_calls();
    answer_and_oversleep();
    EXPECT_EQ(text(outcome_of_calls()), "PONG") << repeat_if_stalled(50ms);
}

TEST_F(Oversleeping, a_poller_waits_for_another_reader) {
    HiredisConnection::Poller reader{connection};
    HiredisConnection::Poller poller{connection};
    std::vector<Descriptor> of_reader;
    std::vector<Descriptor> of_poller;
    server.pause();
    reader.submit(make({"PING"}), within(timeout), 1);
    static_cast<void>(reader.poll(of_reader));
    poller.submit(make({"PING"}), within(timeout), 2);
    static_cast<void>(poller.poll(of_poller));
    answer_and_oversleep();
    static_cast<void>(poller.poll(of_poller));
    static_cast<void>(reader.poll(of_reader));
    static_cast<void>(poller.poll(of_poller));
    EXPECT_EQ(text(poller.next().value().outcome), "PONG") << repeat_if_stalled(50ms);
}

TEST_F(Oversleeping, calls_still_send_a_release_but_no_other_command) {
    calls.submit(connection, make({"SET", "k", "v"}), within(1ms), 1);
    calls.submit(connection, make({"DEL", "k"}).make_urgent(), within(1ms), 2);
    let_pass(Bound{30ms});
    EXPECT_TRUE(is_not_sent(outcome_of_calls(), Errc::not_sent_in_time));
    const Outcome release = outcome_of_calls();
    EXPECT_TRUE(release.has_reply() && release.reply().integer() == 0) << repeat_if_stalled(50ms);
}

TEST_F(Oversleeping, calls_give_up_at_once_if_nothing_has_come) {
    send_by_calls();
    let_pass(timeout + 50ms);
    const std::optional<Completion> next = calls.next(Deadline::min());
    EXPECT_TRUE(next && is_maybe_executed(next->outcome, Errc::no_answer)) << repeat_if_stalled(timeout);
}

TEST_F(Oversleeping, calls_do_not_wait_for_ever_for_a_reader_that_stands_still) {
    send_by_calls();
    HiredisConnection::Poller reader{connection};
    std::vector<Descriptor> descriptors;
    reader.submit(make({"PING"}), within(patience), 2);
    static_cast<void>(reader.poll(descriptors));
    answer_and_oversleep();
    const TimePoint begun = SteadyClock::now();
    EXPECT_TRUE(is_maybe_executed(outcome_of_calls(), Errc::no_answer)) << repeat_if_stalled(timeout);
    EXPECT_LT(SteadyClock::now() - begun, 100ms + slack);
}

}  // namespace kunci::test::oversleeping
