#include <kunci/engine/scripts/holders_script.hpp>
#include <kunci/recursive_mutex.hpp>
#include <kunci/run_every.hpp>

#include "support/mentions.hpp"
#include "support/model_bench.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <deque>
#include <functional>
#include <mutex>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test::periodic_jobs {

using namespace std::chrono_literals;
using Minutes = std::vector<long>;

constexpr const char* record = "lock:job@kunci-next-run";
constexpr const char* request = "lock:job@kunci-run-now";

/// Refuses `holders()`, as a server without scripts does.
struct WithoutHolders {
    Outcome execute(const Command& command, Deadline deadline) {
        if (command.size() > 1 && (command[1] == kunci::detail::scripts::holders.sha1 ||
                                   command[1] == kunci::detail::scripts::holders.text))
            return Reply::error("ERR unknown command");
        return inner.execute(command, deadline);
    }
    testing::InMemoryConnection inner;
};

class RunEvery : public ::testing::Test {
  protected:
    using Work = std::function<void(const std::stop_token&)>;

    /// Starts an instance of an hourly job, and returns when it sleeps.
    void start(LockOperations& locks, Work work = [](const std::stop_token&) {}) {
        instances_.emplace_back([this, &locks, work = std::move(work)](const std::stop_token& shutdown) {
            run_every(locks, "job", 1h, {.retry_interval = 5s, .cancel = shutdown},
                      [&](const std::stop_token& stop) {
                          note_run();
                          work(stop);
                      });
        });
        ASSERT_TRUE(bench_.clock.await_waiters("job", instances_.size()));
    }

    /// Starts an instance while other work has the job's lock, with a new holder in each second.
    void start_behind_five_holders(std::chrono::seconds ttl) {
        for (int holder = 0; holder < 5; ++holder) {
            const std::string token = std::string(31, 'a') + std::to_string(2 * holder);
            bench_.server.command({"SET", "lock:job", token, "EX", std::to_string(ttl.count())});
            if (holder == 0) start(bench_.locks);
            pass(1s);
        }
    }

    void note_run() {
        const std::lock_guard lock{mutex_};
        runs_.push_back(std::chrono::floor<std::chrono::minutes>(bench_.clock.now() - begin_).count());
    }
    /// The minute in which each run has begun.
    [[nodiscard]] Minutes runs() const {
        const std::lock_guard lock{mutex_};
        return runs_;
    }

    /// Does what `kunci break` does.
    void break_record() {
        bench_.server.command(
            {"SET", request, kunci::detail::run_request_token, "PX", std::to_string(bench_.pttl(record))});
        bench_.server.command({"DEL", record});
    }

    void pass(TimeSpan time) { ASSERT_TRUE(bench_.clock.advance_in_steps(time)); }

    void work_for(TimeSpan time, const std::stop_token& stop) {
        Wakeup wakeup;
        const std::stop_callback wake{stop, [&] { wakeup.signal(); }};
        bench_.clock.sleep_until(wakeup, bench_.clock.now() + time.value());
    }

    ModelBench bench_;
    const TimePoint begin_ = bench_.clock.now();
    mutable std::mutex mutex_;
    Minutes runs_;  // guarded by mutex_
    std::deque<std::jthread> instances_;
};

TEST_F(RunEvery, runs_at_once_and_then_once_in_each_period_whenever_the_instances_have_started) {
    start(bench_.locks);
    pass(20min);
    start(bench_.stranger);
    pass(20min);
    start(bench_.stranger);
    pass(141min);
    EXPECT_EQ(runs(), (Minutes{0, 60, 120, 180}));
}

TEST_F(RunEvery, runs_when_a_manual_clock_has_moved_by_exactly_one_period) {
    start(bench_.locks);
    pass(1h - 1ms);
    EXPECT_EQ(runs(), Minutes{0});
    pass(1ms);
    bench_.clock.advance(1h);
    ASSERT_TRUE(bench_.clock.await_idle());
    EXPECT_EQ(runs(), (Minutes{0, 60, 120}));
}

TEST_F(RunEvery, holds_no_lock_between_two_runs_and_sends_one_command_a_minute) {
    start(bench_.locks);
    EXPECT_FALSE(bench_.exists("lock:job"));
    EXPECT_EQ(bench_.pttl(record), 3'599'999);
    bench_.server.clear_commands();
    pass(59min + 30s);
    EXPECT_EQ(bench_.server.command_count(), 59U);
}

TEST_F(RunEvery, keeps_its_period_through_a_deploy_and_makes_up_no_missed_run) {
    start(bench_.locks);
    pass(10min);
    instances_.clear();
    start(bench_.stranger);
    pass(55min);
    instances_.clear();
    bench_.clock.advance(235min);
    start(bench_.locks);
    pass(59min);
    EXPECT_EQ(runs(), (Minutes{0, 60, 300}));
}

TEST_F(RunEvery, counts_the_period_from_the_begin_of_a_run_and_never_overlaps_a_long_run) {
    const auto first_is_long = [&](const std::stop_token& stop) {
        work_for(runs().size() == 1 ? 70min : 1min, stop);
    };
    start(bench_.locks, first_is_long);
    start(bench_.stranger, first_is_long);
    pass(135min);
    EXPECT_EQ(runs(), (Minutes{0, 70, 130}));
}

TEST_F(RunEvery, waits_for_another_holder_of_the_lock_of_the_job) {
    const auto by_hand = bench_.stranger.acquire("job", {.ttl = 5min});
    start(bench_.locks);
    pass(6min);
    EXPECT_EQ(runs(), Minutes{5});
}

TEST_F(RunEvery, does_not_wait_for_the_lock_during_a_run_even_if_that_is_longer_than_the_period) {
    const auto long_run = [&](const std::stop_token& stop) { work_for(150min, stop); };
    start(bench_.stranger, long_run);
    start(bench_.locks, long_run);
    pass(329min);
    EXPECT_EQ(runs(), (Minutes{0, 150, 300}));
    EXPECT_EQ(bench_.observer.count(Event::Kind::waiting), 0U);
    EXPECT_LT(bench_.observer.count(Event::Kind::refused),
              200U);  // one for each minute over the period
}

TEST_F(RunEvery, neither_waits_nor_polls_if_it_cannot_read_the_record) {
    const auto other_run = bench_.stranger.acquire("job", {.ttl = 10min});
    static_cast<void>(bench_.stranger.acquire("job@kunci-next-run", {.ttl = 1h}));
    DistributedLock locks{
        WithoutHolders{bench_.server.connect()}, bench_.clock, {.observer = &bench_.observer}};
    start(locks);
    pass(61min);
    instances_.clear();
    EXPECT_EQ(runs(), Minutes{60});
    EXPECT_EQ(bench_.observer.count(Event::Kind::waiting), 0U);
    EXPECT_LT(bench_.observer.count(Event::Kind::refused), 70U);
}

TEST_F(RunEvery, goes_back_to_its_record_if_another_instance_has_been_quicker) {
    const auto quicker = bench_.stranger.acquire("job", {.ttl = 1h});
    start(bench_.locks);
    static_cast<void>(bench_.stranger.acquire("job@kunci-next-run", {.ttl = 1h}));
    bench_.server.clear_commands();
    pass(10min);
    EXPECT_EQ(bench_.server.command_count(), 10U);
}

TEST_F(RunEvery, waits_for_a_lock_that_other_work_keeps_busy) {
    start_behind_five_holders(9s);
    EXPECT_GE(bench_.observer.count(Event::Kind::waiting), 1U);
    pass(20s);
    EXPECT_EQ(runs(), Minutes{0});
}

TEST_F(RunEvery, leaves_the_queue_when_another_instance_has_begun_the_run) {
    start_behind_five_holders(3600s);
    ASSERT_GE(bench_.observer.count(Event::Kind::waiting), 1U);
    bench_.server.command({"SET", record, std::string(32, 'b'), "EX", "3600"});
    pass(5s);
    bench_.server.clear_commands();
    pass(10min);
    EXPECT_EQ(bench_.server.command_count(), 10U);
    EXPECT_EQ(runs(), Minutes{});
}

TEST_F(RunEvery, stops_a_run_that_has_lost_its_lock_and_does_not_repeat_it) {
    start(bench_.locks, [&](const std::stop_token& stop) {
        if (runs().size() == 1) work_for(24h, stop);
    });
    bench_.server.command({"DEL", "lock:job"});
    pass(11s);
    ASSERT_TRUE(bench_.observer.await(Event::Kind::lost));
    pass(61min);
    EXPECT_EQ(runs(), (Minutes{0, 60}));
}

TEST_F(RunEvery, restores_a_lost_record_with_its_time_and_label_in_an_instance_that_has_only_read_it) {
    static_cast<void>(bench_.stranger.acquire("job@kunci-next-run", {.ttl = 40min, .label = "web-1"}));
    start(bench_.locks);
    pass(10min + 30s);
    bench_.server.command({"DEL", record});
    pass(30s);
    EXPECT_EQ(bench_.pttl(record), 29 * 60'000);
    EXPECT_EQ(label_of(bench_.server.command({"GET", record}).text()), "web-1");
    pass(30min);
    EXPECT_EQ(runs(), Minutes{40});
}

TEST_F(RunEvery, remembers_when_it_is_due_through_an_outage_after_which_the_record_is_gone) {
    start(bench_.locks);
    pass(10min);
    bench_.faults.cut_link();
    bench_.server.command({"DEL", record});
    pass(5min);
    bench_.faults.mend_link();
    pass(50min);
    EXPECT_EQ(runs(), (Minutes{0, 60}));
}

TEST_F(RunEvery, restores_a_record_that_is_lost_during_its_run) {
    start(bench_.locks, [&](const std::stop_token&) { bench_.server.command({"DEL", record}); });
    pass(61min);
    EXPECT_EQ(runs(), (Minutes{0, 60}));
}

TEST_F(RunEvery, restores_a_record_for_no_longer_than_its_own_period) {
    bench_.server.command({"SET", record, std::string(32, 'b')});
    start(bench_.locks);
    bench_.server.command({"DEL", record});
    pass(61min);
    EXPECT_EQ(runs().size(), 1U);
}

TEST_F(RunEvery, runs_once_within_a_minute_after_a_break_and_not_again_after_a_loss) {
    start(bench_.locks);
    start(bench_.stranger);
    pass(10min + 30s);
    break_record();
    pass(2min);
    EXPECT_FALSE(bench_.exists(request));
    bench_.server.command({"DEL", record});
    pass(60min);
    EXPECT_EQ(runs(), (Minutes{0, 11, 71}));
}

TEST_F(RunEvery, removes_the_request_also_if_it_has_started_after_the_break) {
    static_cast<void>(bench_.stranger.acquire("job@kunci-next-run", {.ttl = 24h}));
    break_record();
    start(bench_.locks);
    bench_.server.command({"DEL", record});
    pass(5min);
    EXPECT_EQ(runs(), Minutes{0});
}

TEST_F(RunEvery, restores_a_record_while_another_instance_is_in_its_run) {
    start(bench_.stranger, [&](const std::stop_token& stop) { work_for(30min, stop); });
    start(bench_.locks);
    bench_.server.command({"DEL", record});
    pass(1min);
    EXPECT_GT(bench_.pttl(record), 58 * 60'000);
}

TEST_F(RunEvery, obeys_a_break_during_a_long_run_when_that_ends) {
    start(bench_.locks, [&](const std::stop_token& stop) {
        if (runs().size() == 1) work_for(20min, stop);
    });
    break_record();
    pass(21min);
    EXPECT_EQ(runs(), (Minutes{0, 20}));
}

TEST_F(RunEvery, tells_a_loss_from_a_break_if_it_cannot_read_the_record) {
    DistributedLock locks{WithoutHolders{bench_.server.connect()}, bench_.clock};
    start(locks);
    bench_.server.command({"DEL", record});
    pass(10min + 30s);
    break_record();
    pass(2min);
    instances_.clear();
    EXPECT_EQ(runs(), (Minutes{0, 11}));
}

TEST_F(RunEvery, skips_no_run_for_a_record_that_a_failed_write_has_left_for_a_while) {
    bench_.faults.delay(0s, {.command = "SET"});  // that of the job's lock
    bench_.faults.reply(Reply::error("ERR the proxy has lost the reply"), {.command = "SET"});
    start(bench_.locks);
    bench_.server.command({"SET", record, std::string(32, 'b'), "EX", "3600"});
    start(bench_.stranger);
    pass(10s);
    bench_.server.command({"DEL", record});
    pass(3min);
    EXPECT_EQ(runs(), Minutes{1});
}

TEST_F(RunEvery, outlasts_an_outage_at_the_time_of_a_run) {
    start(bench_.locks);
    pass(59min);
    bench_.faults.cut_link();
    pass(3min + 10s);
    bench_.faults.mend_link();
    pass(1min);
    EXPECT_EQ(runs(), (Minutes{0, 62}));
}

TEST_F(RunEvery, outlasts_an_unknown_error_in_an_instance_that_has_only_read_the_record) {
    static_cast<void>(bench_.stranger.acquire("job@kunci-next-run", {.ttl = 5min}));
    start(bench_.locks);
    bench_.faults.reply(Reply::error("ERR the quota is used up"), {.times = 6});
    pass(6min);
    EXPECT_TRUE(bench_.faults.used_up());
    EXPECT_GE(bench_.observer.count(Event::Kind::trouble), 1U);
    EXPECT_EQ(runs(), Minutes{5});
}

TEST_F(RunEvery, throws_an_unknown_error_of_a_server_that_has_never_worked) {
    bench_.faults.reply(Reply::error("ERR this is no Redis"), {.times = 100});
    EXPECT_EQ(thrown_by([&] { run_every(bench_.locks, "job", 1h, {}, [] {}); }).code(), Errc::server_refused);
}

TEST_F(RunEvery, misses_no_run_if_the_write_of_its_record_fails) {
    bench_.faults.delay(0s, {.command = "SET"});  // that of the job's lock
    bench_.faults.reply(Reply::error("OOM command not allowed"), {.command = "SET"});
    start(bench_.locks);
    EXPECT_TRUE(bench_.faults.used_up());
    EXPECT_EQ(runs(), Minutes{});
    pass(2s);
    EXPECT_EQ(runs(), Minutes{0});
}

TEST_F(RunEvery, outlasts_a_refused_login_that_only_the_write_of_its_record_meets) {
    bench_.faults.delay(0s, {.command = "SET"});  // that of the job's lock
    bench_.faults.reply(Reply::error("WRONGPASS invalid username-password pair"), {.command = "SET"});
    start(bench_.locks);
    EXPECT_TRUE(bench_.faults.used_up());
    pass(2s);
    EXPECT_EQ(runs(), Minutes{0});
}

TEST_F(RunEvery, throws_what_the_work_throws_and_counts_that_run) {
    EXPECT_THROW(run_every(bench_.locks, "job", 1h, {}, [] { throw std::range_error{"work"}; }),
                 std::range_error);
    EXPECT_FALSE(bench_.exists("lock:job"));
    start(bench_.locks);
    pass(61min);
    EXPECT_EQ(runs(), Minutes{60});
}

TEST_F(RunEvery, gives_the_work_its_guard_and_labels_the_record) {
    std::stop_source shutdown;
    run_every(bench_.locks, "job", 1h, {.fencing = true, .cancel = shutdown.get_token(), .label = "web-1"},
              [&](const std::stop_token& stop, const LockGuard& guard) {
                  EXPECT_TRUE(guard.held() && guard.fencing_token());
                  shutdown.request_stop();
                  EXPECT_TRUE(stop.stop_requested());
              });
    EXPECT_EQ(label_of(bench_.server.command({"GET", record}).text()), "web-1");
    EXPECT_FALSE(bench_.exists("lock:job"));
}

TEST_F(RunEvery, tells_work_that_waits_for_the_lock_of_its_own_job) {
    const auto wait = [&] { bench_.locks.with_lock("job", {.wait_timeout = TimeSpan::max()}, [] {}); };
    EXPECT_EQ(thrown_by([&] { run_every(bench_.locks, "job", 1h, {}, wait); }).code(), Errc::would_deadlock);
    bench_.server.command({"DEL", record});
    RecursiveMutex mutex{bench_.locks, "job"};
    const auto with_guard = [&](const LockGuard& /*guard*/) { mutex.lock(); };
    EXPECT_TRUE(mentions(thrown_by([&] { run_every(bench_.locks, "job", 1h, {}, with_guard); }).what(),
                         "leave out the inner lock"));
}

TEST_F(RunEvery, tells_a_caller_that_holds_the_lock_of_the_job) {
    const auto job = [&] { run_every(bench_.locks, "job", 1h, {}, [] {}); };
    EXPECT_EQ(thrown_by([&] { bench_.locks.with_lock("job", {}, job); }).code(), Errc::would_deadlock);
}

TEST_F(RunEvery, sends_nothing_if_it_is_cancelled_or_an_argument_is_invalid) {
    const auto refusal = [&](std::string_view key, TimeSpan period, const LockOptions& options) {
        return words_of_refusal([&] { run_every(bench_.locks, key, period, options, [] {}); });
    };
    EXPECT_TRUE(mentions(refusal("job", 9ms, {}), "period"));
    EXPECT_TRUE(mentions(refusal("job", TimeSpan::max(), {}), "period"));
    EXPECT_TRUE(mentions(refusal("job", 1h, {.shared = true}), "must not overlap"));
    EXPECT_TRUE(mentions(refusal("job", 1h, {.limit = 2}), "must not overlap"));
    EXPECT_TRUE(mentions(refusal("job", 1h, {.hold_at_least = 10s}), "the period keeps its runs apart"));
    EXPECT_TRUE(mentions(refusal("job", 1h, {.ttl = 0s}), "ttl"));
    EXPECT_TRUE(mentions(refusal("", 1h, {}), "empty"));
    std::stop_source shutdown;
    shutdown.request_stop();
    EXPECT_EQ(refusal("job", std::chrono::days{100 * 365}, {.cancel = shutdown.get_token()}), "");
    EXPECT_EQ(bench_.server.command_count(), 0U);
}

}  // namespace kunci::test::periodic_jobs
