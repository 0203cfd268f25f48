// The guide's job on the clock, on a real server. The tests say what time it is.
#include "../../../examples/services/on_the_clock.hpp"

#include <kunci/admin.hpp>

#include "support/locks_on_redis.hpp"
#include "support/process_facts.hpp"

#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <chrono>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <thread>

namespace kunci::test::job_on_the_clock {

using namespace std::chrono_literals;
using on_the_clock::Job;
using on_the_clock::run_if_due;

constexpr std::chrono::sys_days midnight{std::chrono::year{2027} / 1 / 4};

class OnTheClock : public ::testing::Test {
  protected:
    /// Fires the timer of an instance whose clock shows `time` after midnight. Returns whether the work has run.
    [[nodiscard]] bool runs_at(std::chrono::minutes time, std::chrono::hours period = 24h) {
        bool has_run = false;
        Job job{"job", period, 2h + 30min, [&](const std::stop_token&) { return has_run = true; }};
        run_if_due(locks_, job, {}, midnight + time);
        return has_run;
    }

    const RedisServer server_;
    Locks locks_ = client(server_);
};

TEST_F(OnTheClock, runs_once_for_each_time_that_it_is_due) {
    EXPECT_TRUE(runs_at(0h));  // that of the day before
    EXPECT_FALSE(runs_at(2h + 29min));
    EXPECT_TRUE(runs_at(9h));  // late, which does not shift the next run
    EXPECT_FALSE(runs_at(26h + 29min));
    EXPECT_TRUE(runs_at(26h + 30min));
}

TEST_F(OnTheClock, follows_a_changed_period_at_once) {
    EXPECT_TRUE(runs_at(3h));
    EXPECT_FALSE(runs_at(3h + 29min, 1h));
    EXPECT_TRUE(runs_at(3h + 30min, 1h));
    EXPECT_FALSE(runs_at(4h + 30min, 24h));
}

TEST_F(OnTheClock, runs_once_when_the_clocks_of_its_instances_differ) {
    ASSERT_TRUE(runs_at(0h));
    int runs = 0;
    for (auto time = 0min; time < 48h; time += 30min) {
        for (const auto error : {-40min, 0min, 40min}) runs += runs_at(time + error) ? 1 : 0;
    }
    EXPECT_EQ(runs, 2);
}

TEST_F(OnTheClock, is_paused_while_its_lock_is_held) {
    auto by_hand = locks_.lock("job");
    EXPECT_FALSE(runs_at(3h));
    ASSERT_TRUE(by_hand.release());
    EXPECT_TRUE(runs_at(4h));
}

TEST_F(OnTheClock,
       is_not_repeated_after_a_flush_by_an_instance_that_has_only_seen_the_run_or_by_a_later_one) {
    ASSERT_TRUE(runs_at(3h));
    int runs = 0;
    Job job{"job", 24h, 2h + 30min, [&](const std::stop_token&) { return ++runs > 0; }};
    run_if_due(locks_, job, {}, midnight + 4h);
    server_.cli({"FLUSHALL"});
    run_if_due(locks_, job, {}, midnight + 5h);
    EXPECT_EQ(runs, 0);
    EXPECT_FALSE(runs_at(6h));
}

TEST_F(OnTheClock, is_not_repeated_after_a_break_of_the_locks_of_the_machine_that_has_run_it) {
    Locks dead = client(server_, {.operation_timeout = 10s, .label = "web-3:4711"});
    Job job{"job", 24h, 2h + 30min, [](const std::stop_token&) { return true; }};
    run_if_due(dead, job, {}, midnight + 3h);
    static_cast<void>(dead.acquire("checkout"));
    const LockAdmin admin{server_.url(), unhurried};
    EXPECT_EQ(admin.break_locks(admin.select({.label_prefix = "web-3:"}).locks, {.notice = 0s}).size(), 1U);
    EXPECT_FALSE(runs_at(4h));
}

#if KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS()
/// The life of a process that ends on SIGTERM. Each run notes its process, and only the third run finishes.
[[noreturn]] void serve(const RedisServer& server) noexcept {
    ::alarm(60);
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    {
        const std::jthread timer{[&](const std::stop_token& shutdown) {
            Locks locks = client(server);
            const auto work = [&](const std::stop_token& stop) {
                if (server.cli({"RPUSH", "runs", std::to_string(::getpid())}) == "3") return true;
                return !poll_until([&] { return stop.stop_requested(); }, 60s);
            };
            Job job{"job", 24h, 0h, work};
            const auto fire = [&] {
                server.cli({"INCR", "timers"});
                run_if_due(locks, job, {.ttl = 2s, .cancel = shutdown}, midnight);
                return shutdown.stop_requested();
            };
            try {
                poll_until(fire, 60s, 10ms);
            } catch (const WaitCancelled&) {  // NOLINT(bugprone-empty-catch): the shutdown came before a try
            }
        }};
        int received = 0;
        ::sigwait(&signals, &received);
    }
    ::_exit(0);
}

TEST(OnTheClockInThreeProcesses, is_repeated_after_a_kill_and_after_sigterm_until_a_run_has_finished) {
    const RedisServer server;
    for (int i = 0; i < 3; ++i) {
        const pid_t child = ::fork();
        ASSERT_GE(child, 0);
        if (child == 0) serve(server);
    }
    const auto process_of_run = [&](int run) {
        if (!poll_until([&] { return server.cli({"LLEN", "runs"}) == std::to_string(run); }, 20s))
            throw std::runtime_error("there is no run " + std::to_string(run));
        return static_cast<pid_t>(std::stoi(server.cli({"LINDEX", "runs", "-1"})));
    };
    const auto end_by = [](int signal, pid_t process) {
        ::kill(process, signal);
        return end_of(process);
    };
    EXPECT_NE(end_by(SIGKILL, process_of_run(1)), 0);
    EXPECT_EQ(end_by(SIGTERM, process_of_run(2)), 0);
    const pid_t last = process_of_run(3);
    server.cli({"SET", "timers", "0"});
    EXPECT_TRUE(poll_until([&] { return std::stoi(server.cli({"GET", "timers"})) >= 3; }, 20s));
    EXPECT_EQ(end_by(SIGTERM, last), 0);
    EXPECT_EQ(server.cli({"LLEN", "runs"}), "3");
}
#endif

}  // namespace kunci::test::job_on_the_clock
