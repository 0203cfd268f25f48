#include "support/stall_meter.hpp"

#include "support/process_facts.hpp"
#include "support/slack.hpp"

#include <gtest/gtest.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <stop_token>
#include <thread>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// Stops this process, and lets a child continue it after a while. How soon it stops is up to the machine, so half of
/// the time is what is certain.
void stand_still(std::chrono::milliseconds time) {
    const pid_t self = ::getpid();
    const pid_t child = ::fork();
    if (child == 0) {
        ::kill(self, SIGSTOP);
        ::poll(nullptr, 0, static_cast<int>(time.count()));
        ::kill(self, SIGCONT);
        ::_exit(0);
    }
    ::waitpid(child, nullptr, 0);
}

TEST(StallMeter, measures_for_how_long_this_process_stood_still) {
    const TimePoint before = SteadyClock::now();
    const Duration earlier = StallMeter::instance().longest();
    stand_still(150ms);
    EXPECT_GE(StallMeter::instance().longest(), 75ms);  // that just now is included already
    EXPECT_LE(StallMeter::instance().longest(), earlier + (SteadyClock::now() - before));
    EXPECT_TRUE(stood_still(75ms));
    EXPECT_FALSE(stood_still(1h));
    const auto noted = [] {
        for (const auto& each : StallMeter::instance().stalls()) {
            if (each.to - each.from >= 75ms) return true;
        }
        return false;
    };
    while (!noted()) ::poll(nullptr, 0, 1);
}

TEST(StallMeter, answers_in_a_child_that_was_forked_while_another_thread_used_it) {
    const std::jthread user{[](const std::stop_token& stop) {
        while (!stop.stop_requested()) static_cast<void>(StallMeter::instance().longest());
    }};
    for (int round = 0; round < 20; ++round)
        ASSERT_TRUE(holds_in_child([] { return StallMeter::instance().longest() < 24h; })) << round;
}

TEST(Slack, grows_by_the_longest_stall_when_it_is_compared) {
    const Bound bound = 100ms + slack;
    const Patience patience = 100ms + standstill;
    EXPECT_LT(600ms, 600ms + slack);
    stand_still(150ms);
    EXPECT_GE(bound.now(), 100ms + 500ms + 75ms);
    EXPECT_GE(patience.now(), 100ms + 75ms);
    EXPECT_LT(670ms, bound);
    EXPECT_FALSE(24h < bound);
    EXPECT_EQ(Patience{3s}.now(), 3s) << "a time stays what it is";
    const TimePoint at{};
    EXPECT_GE(at + slack, at + 575ms);
    EXPECT_LE(10s - slack, 10s - 575ms);
}

}  // namespace
}  // namespace kunci::test
