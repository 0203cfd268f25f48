// Threads of one process that wait for the same lock: one of them looks at it for all, and they take turns.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "support/model_bench.hpp"
#include "support/process_facts.hpp"

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <future>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace {

namespace scripts = kunci::detail::scripts;
using namespace std::chrono_literals;
using kunci::Duration;
using kunci::Errc;
using kunci::Event;
using kunci::LockOptions;
using kunci::LockToken;
using kunci::TimePoint;
using kunci::test::ModelBench;

/// What came of a wait.
struct WaitEnd {
    std::optional<LockToken> token = std::nullopt;
    std::error_code error = {};
    std::string what = {};
    std::size_t attempts = 0;
    TimePoint at = {};
};

/// A thread that waits for a lock. It gives up when this goes.
class Waiting {
  public:
    template <typename Locks>
    Waiting(Locks& locks, const kunci::Clock& clock, const std::string& key, LockOptions options) {
        options.cancel = cancel_.get_token();
        ending_ = std::async(std::launch::async, [&locks, &clock, key, options] {
            WaitEnd ending;
            try {
                ending.token = locks.acquire(key, options);
            } catch (const kunci::LockAcquisitionFailed& e) {
                ending = {.error = e.code(), .what = e.what(), .attempts = e.attempts()};
            } catch (const kunci::Error& e) {
                ending = {.error = e.code(), .what = e.what()};
            } catch (const std::runtime_error& e) {
                ending.what = e.what();
            }
            ending.at = clock.now();
            return ending;
        });
    }
    Waiting(const Waiting&) = delete;
    Waiting& operator=(const Waiting&) = delete;
    ~Waiting() { cancel(); }

    void cancel() { cancel_.request_stop(); }
    [[nodiscard]] bool is_over() const { return ending_.wait_for(0s) == std::future_status::ready; }
    /// Waits for it, but not for longer than any test should.
    [[nodiscard]] WaitEnd ending() {
        if (ending_.wait_for(20s) != std::future_status::ready) {
            ADD_FAILURE() << "it still waits";
            cancel();
        }
        return ending_.get();
    }

  private:
    std::stop_source cancel_;
    std::future<WaitEnd> ending_;
};

class Lines : public ::testing::Test {
  protected:
    Lines() {
        for (const auto& script : {scripts::claim, scripts::refresh, scripts::release}) {
            bench_.server.command({"SCRIPT", "LOAD", script.text});
        }
    }

    /// Somebody of another process holds the lock.
    void take(const std::string& key = "k") { bench_.server.command({"SET", "lock:" + key, "stranger"}); }
    /// It becomes free, and nobody here is told.
    void free(const std::string& key = "k") { bench_.server.command({"DEL", "lock:" + key}); }

    /// Adds a waiter, which is asleep when this returns.
    Waiting& wait(const LockOptions& options = {.wait_timeout = 1h}, const std::string& key = "k") {
        Waiting& waiting = waiting_.emplace_back(bench_.locks, bench_.clock, key, options);
        expect_asleep(++asleep_);
        return waiting;
    }

    void expect_asleep(std::size_t count) {
        asleep_ = count;
        ASSERT_TRUE(bench_.clock.await_sleepers(count));
    }

    /// Advances the clock in steps, and lets the waiters poll after each. REQUIRES: no wait ends.
    void let_pass(Duration time) {
        for (; time > 0ms; time -= 5ms) {
            bench_.clock.advance(5ms);
            ASSERT_TRUE(bench_.clock.await_sleepers(asleep_));
        }
    }

    /// Advances the clock in steps while `asleep` threads sleep. Fails if `waiting` is not over after `most`.
    void let_pass_until_over(const Waiting& waiting, Duration most, std::size_t asleep = 2) {
        const TimePoint end = bench_.clock.now() + most;
        while (!waiting.is_over() && bench_.clock.now() < end) {
            if (bench_.clock.sleepers() >= asleep) bench_.clock.advance(5ms);
            std::this_thread::yield();
        }
        ASSERT_TRUE(waiting.is_over());
    }

    /// How often each of the waiters has looked since this was last called, fewest first.
    [[nodiscard]] std::vector<int> looks() {
        std::map<std::string, int> of_token;
        for (const auto& command : bench_.server.commands()) {
            if (command[0] == "SET") ++of_token[command[2]];
            if (command[0] == "EVALSHA" && command[1] == scripts::claim.sha1) ++of_token[command[4]];
        }
        bench_.server.clear_commands();
        std::vector<int> counts;
        for (const auto& [token, count] : of_token) counts.push_back(count);
        std::ranges::sort(counts);
        return counts;
    }

    ModelBench bench_;
    std::list<Waiting> waiting_;
    std::size_t asleep_ = 0;
};

// ---- which waiter polls ----

TEST_F(Lines, sends_no_more_commands_for_many_waiters_than_for_one) {
    take("a");
    take("b");
    for (int i = 0; i < 20; ++i) {
        wait({.wait_timeout = 1h}, "a");
        wait({.wait_timeout = 1h}, "b");
    }
    let_pass(2s);
    const auto looked = looks();
    ASSERT_EQ(looked.size(), 2U) << "one for each lock";
    for (const int count : looked) {
        EXPECT_GE(count, 2s / 50ms);
        EXPECT_LE(count, 2s / 25ms + 2);
    }
    EXPECT_EQ(bench_.observer.count(Event::Kind::waiting), 40U);
}

TEST_F(Lines, polls_at_the_pace_of_the_most_urgent_waiter) {
    take();
    wait({.wait_timeout = 1h, .retry_interval = 400ms});
    Waiting& often = wait({.wait_timeout = 1h, .retry_interval = 50ms});
    wait({.wait_timeout = 1h, .retry_interval = 200ms});
    const auto expect_pace = [&](Duration interval) {
        static_cast<void>(looks());
        let_pass(4s);
        const auto looked = looks();
        ASSERT_EQ(looked.size(), 1U);
        EXPECT_GE(looked[0], 4s / interval - 1);
        EXPECT_LE(looked[0], 2 * 4s / interval + 1);
    };
    expect_pace(50ms);
    often.cancel();
    EXPECT_EQ(often.ending().error, Errc::cancelled);
    expect_asleep(2);
    expect_pace(200ms);
}

TEST_F(Lines, lets_a_waiter_poll_if_it_cannot_wait_for_the_poll_of_another) {
    take();
    wait();
    static_cast<void>(looks());
    Waiting hasty{bench_.locks, bench_.clock, "k", {.wait_timeout = 50ms}};
    ASSERT_TRUE(bench_.clock.await_sleepers(2));
    EXPECT_EQ(looks(), std::vector{1});
    bench_.clock.advance(50ms);
    EXPECT_EQ(hasty.ending().error, Errc::lock_held);
    expect_asleep(1);
    free();
    EXPECT_TRUE(bench_.locks.try_acquire("k")) << "a caller that does not wait asks the server";
}

// ---- which waiter is next ----

TEST_F(Lines, hands_a_released_lock_on_at_once_in_the_order_of_arrival) {
    const auto held = bench_.locks.acquire("k", {.ttl = 1h});
    std::mutex mutex;
    std::vector<int> order;  // guarded by mutex
    {
        std::vector<std::jthread> threads;
        for (int i = 0; i < 8; ++i) {
            threads.emplace_back([&, i] {
                const auto token = bench_.locks.acquire("k", {.ttl = 1h, .wait_timeout = 1h});
                {
                    const std::lock_guard lock{mutex};
                    order.push_back(i);
                }
                EXPECT_TRUE(bench_.locks.release(token));
            });
            expect_asleep(threads.size());
        }
        bench_.server.clear_commands();
        EXPECT_TRUE(bench_.locks.release(held));
    }  // and the clock stands still
    EXPECT_EQ(order, (std::vector{0, 1, 2, 3, 4, 5, 6, 7}));
    EXPECT_EQ(bench_.server.command_count(), 1U + 2U * 8U) << "one look and one release for each";
}

TEST_F(Lines, hands_on_what_a_guard_releases) {
    auto guard = std::make_optional(bench_.locks.lock("k", {.auto_refresh = false}));
    expect_asleep(1);  // the loss timer
    Waiting& next = wait();
    guard.reset();
    EXPECT_TRUE(next.ending().token);
}

TEST_F(Lines, does_not_let_a_thread_jump_the_line_by_releasing_and_locking_again) {
    auto token = bench_.locks.acquire("k", {.ttl = 1h});
    for (int round = 0; round < 20; ++round) {
        std::atomic<bool> had_it = false;
        const std::jthread neighbour{[&] {
            const auto own = bench_.locks.acquire("k", {.ttl = 1h, .wait_timeout = 1h});
            had_it = true;
            EXPECT_TRUE(bench_.locks.release(own));
        }};
        expect_asleep(1);
        ASSERT_TRUE(bench_.locks.release(token));
        token = bench_.locks.acquire("k", {.ttl = 1h, .wait_timeout = 1h});
        EXPECT_TRUE(had_it);
    }
}

TEST_F(Lines, wakes_the_next_waiter_if_the_woken_one_does_not_poll_any_more) {
    const auto held = bench_.locks.acquire("k", {.ttl = 1h});
    // Neither waiter would poll again unless it is woken.
    Waiting& late = wait({.wait_timeout = 500ms, .retry_interval = 1h});
    Waiting& next = wait({.wait_timeout = kunci::TimeSpan::max(), .retry_interval = 1h});
    let_pass(495ms);
    bench_.faults.delay(4ms, {.command = "EVALSHA"});  // the release ends when there is no time for a look
    ASSERT_TRUE(bench_.locks.release(held));
    bench_.clock.advance(1ms);
    EXPECT_EQ(late.ending().error, Errc::lock_held);
    EXPECT_TRUE(next.ending().token);
}

// ---- when the polling waiter has gone ----

/// A clock on which a thread's next sleep can fail.
class UnreliableClock final : public kunci::Clock {
  public:
    explicit UnreliableClock(kunci::Clock& inner) : inner_{inner} {}

    [[nodiscard]] TimePoint now() const noexcept override { return inner_.now(); }
    void sleep_until(kunci::Wakeup& wakeup, TimePoint until) override {
        if (fails_.exchange(false)) throw std::runtime_error{"no sleep"};
        inner_.sleep_until(wakeup, until);
    }
    void fail_once() { fails_ = true; }

  private:
    kunci::Clock& inner_;
    std::atomic<bool> fails_ = false;
};

/// The first of two waiters has just gone, right after a poll. The second one sleeps.
class AfterTheLooker : public Lines {
  protected:
    void expect_that_the_next_goes_on(Waiting& next) {
        expect_asleep(1);
        static_cast<void>(looks());
        bench_.clock.advance(24ms);
        EXPECT_TRUE(looks().empty()) << "it keeps to the pace";
        expect_asleep(1);
        bench_.clock.advance(26ms);
        expect_asleep(1);
        EXPECT_EQ(looks(), std::vector{1});
        free();
        bench_.clock.advance(50ms);
        EXPECT_TRUE(next.ending().token);
    }
};

TEST_F(AfterTheLooker, was_cancelled) {
    take();
    Waiting& first = wait();
    Waiting& next = wait();
    bench_.clock.advance(50ms);
    expect_asleep(2);
    first.cancel();
    EXPECT_EQ(first.ending().error, Errc::cancelled);
    expect_that_the_next_goes_on(next);
}

TEST_F(AfterTheLooker, was_granted_the_lock) {
    take();
    Waiting& first = wait();
    Waiting& next = wait();
    free();
    bench_.clock.advance(50ms);
    EXPECT_TRUE(first.ending().token);
    expect_that_the_next_goes_on(next);
}

TEST_F(AfterTheLooker, had_no_more_time) {
    take();
    Waiting& first = wait({.wait_timeout = 60ms});
    Waiting& next = wait();
    bench_.clock.advance(50ms);
    expect_asleep(2);
    static_cast<void>(looks());
    bench_.clock.advance(10ms);
    EXPECT_EQ(first.ending().error, Errc::lock_held);
    expect_asleep(1);
    bench_.clock.advance(40ms);
    expect_asleep(1);
    EXPECT_EQ(looks(), std::vector{1}) << "50 ms after the last look, not after it had gone";
    free();
    bench_.clock.advance(50ms);
    EXPECT_TRUE(next.ending().token);
}

TEST_F(AfterTheLooker, was_thrown_out_by_an_exception) {
    take();
    UnreliableClock clock{bench_.clock};
    kunci::DistributedLock locks{bench_.server.connect(), clock};
    Waiting first{locks, clock, "k", {.wait_timeout = 1h}};
    expect_asleep(1);
    Waiting next{locks, clock, "k", {.wait_timeout = 1h}};
    expect_asleep(2);
    clock.fail_once();
    bench_.clock.advance(50ms);
    EXPECT_EQ(first.ending().what, "no sleep");
    expect_that_the_next_goes_on(next);
}

// ---- waiters that cannot be relied on ----

// The second waiter's SET is executed, but no reply gets through. That key then refuses the polling waiter.
TEST_F(Lines, lets_a_waiter_poll_if_it_may_own_the_lock_without_knowing_it) {
    take();
    kunci::testing::FaultPlan breaks;  // without a clock: no time passes by that
    kunci::DistributedLock locks{kunci::testing::FaultyConnection{bench_.server.connect(), breaks},
                                 bench_.clock};
    const Waiting first{locks, bench_.clock, "k", {.wait_timeout = 1h}};
    expect_asleep(1);
    free();
    breaks.drop_reply({.times = 2});
    // With this interval the waiter tries once before it waits.
    Waiting owner{locks, bench_.clock, "k", {.ttl = 1h, .wait_timeout = 2h, .retry_interval = 2h}};
    expect_asleep(2);
    ASSERT_TRUE(breaks.used_up());
    let_pass_until_over(owner, 2s);
    EXPECT_TRUE(owner.ending().token);
}

TEST_F(Lines, looks_for_a_newcomer_unless_somebody_has_just_done_so) {
    take();
    const LockOptions seldom{.wait_timeout = 1h, .retry_interval = 1min};
    Waiting& oldest = wait(seldom);
    let_pass(200ms);
    static_cast<void>(looks());
    for (int i = 0; i < 5; ++i) wait(seldom);
    ASSERT_TRUE(bench_.clock.await_sleepers(6));
    EXPECT_EQ(looks(), std::vector{1}) << "one for all of them";
    let_pass(200ms);
    free();
    const Waiting newcomer{bench_.locks, bench_.clock, "k", seldom};
    EXPECT_TRUE(oldest.ending().token);  // and the clock stands still
}

TEST_F(Lines, looks_again_within_a_second_after_a_failure) {
    bench_.server.command({"SET", "lock:k", "stranger", "PX", "30000"});
    const LockOptions seldom{.wait_timeout = 10h, .retry_interval = 1h};
    Waiting& first = wait(seldom);
    let_pass(100ms);
    bench_.faults.disconnect({.command = "EVALSHA"});
    bench_.clock.advance(30s);
    expect_asleep(1);
    ASSERT_TRUE(bench_.faults.used_up());
    bench_.clock.advance(1s);
    EXPECT_TRUE(first.ending().token);
}

TEST_F(Lines, lets_those_that_came_in_an_outage_report_their_wait_when_it_ends) {
    take();
    bench_.faults.cut_link();
    for (int i = 0; i < 5; ++i) wait();
    ASSERT_EQ(bench_.observer.count(Event::Kind::waiting), 0U);
    bench_.faults.mend_link();
    let_pass(2s);
    EXPECT_TRUE(bench_.observer.await(Event::Kind::waiting, 5));
    let_pass(2s);
    EXPECT_EQ(bench_.observer.count(Event::Kind::waiting), 5U);
}

TEST_F(Lines, reports_no_wait_for_those_that_fit_into_a_shared_lock_after_an_outage) {
    bench_.faults.cut_link();
    for (int i = 0; i < 8; ++i) wait({.wait_timeout = 1h, .limit = 5});
    bench_.faults.mend_link();
    let_pass_until_over(waiting_.front(), 2s, 8);
    EXPECT_TRUE(bench_.observer.await(Event::Kind::acquired, 5));
    EXPECT_TRUE(bench_.observer.await(Event::Kind::waiting, 3));
    EXPECT_EQ(bench_.observer.count(Event::Kind::waiting), 3U);
}

/// A connection on which the next claim hangs when the test says so, until its deadline.
class HangingConnection {
  public:
    struct Switch {
        std::atomic<bool> hangs_next = false;
        std::atomic<bool> hangs = false;
    };
    HangingConnection(kunci::testing::InMemoryConnection inner, kunci::testing::ManualClock& clock, Switch& s)
        : inner_{std::move(inner)}, clock_{&clock}, switch_{&s} {}

    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        const bool claims = command.name() == "EVALSHA" && command[1] == scripts::claim.sha1;
        if (!claims || !switch_->hangs_next.exchange(false)) return inner_.execute(command, deadline);
        switch_->hangs = true;
        while (clock_->now() < deadline) std::this_thread::yield();
        return kunci::Fault::maybe_executed("no answer");
    }

  private:
    kunci::testing::InMemoryConnection inner_;
    kunci::testing::ManualClock* clock_;
    Switch* switch_;
};

TEST_F(Lines, ends_each_wait_on_time_while_a_look_hangs_and_goes_on_after_its_timeout) {
    HangingConnection::Switch hang;
    kunci::DistributedLock locks{HangingConnection{bench_.server.connect(), bench_.clock, hang},
                                 bench_.clock,
                                 {.operation_timeout = 10s}};
    take();
    Waiting first{locks, bench_.clock, "k", {.wait_timeout = 10h}};
    expect_asleep(1);
    Waiting second{locks, bench_.clock, "k", {.wait_timeout = 1s}};
    expect_asleep(2);
    hang.hangs_next = true;
    bench_.clock.advance(50ms);
    while (!hang.hangs) std::this_thread::yield();
    let_pass_until_over(second, 955ms, 1);
    EXPECT_EQ(second.ending().error, Errc::lock_held);
    free();
    bench_.clock.advance(10s);
    EXPECT_TRUE(first.ending().token);
}

TEST_F(Lines, sends_nothing_just_before_the_end_of_a_wait) {
    const auto held = bench_.locks.acquire("k", {.ttl = 1h});
    Waiting& first = wait();
    Waiting& late = wait({.wait_timeout = 1s});
    let_pass(995ms);
    bench_.clock.advance(4500us);
    expect_asleep(2);
    first.cancel();
    EXPECT_EQ(first.ending().error, Errc::cancelled);
    expect_asleep(1);
    static_cast<void>(looks());
    ASSERT_TRUE(bench_.locks.release(held));
    expect_asleep(1);
    bench_.clock.advance(500us);
    EXPECT_EQ(late.ending().error, Errc::lock_held);
    EXPECT_TRUE(looks().empty());
}

// ---- releases that nobody waits for ----

TEST_F(Lines, hands_on_what_was_released_without_an_answer) {
    const auto held = bench_.locks.acquire("k", {.ttl = 1h});
    Waiting& next = wait({.wait_timeout = 10h, .retry_interval = 1h});
    let_pass(100ms);
    bench_.faults.drop_reply({.command = "EVALSHA"});
    std::error_code error;
    static_cast<void>(bench_.locks.release(held, error));
    EXPECT_TRUE(error);
    EXPECT_TRUE(next.ending().token);
}

TEST_F(Lines, hands_on_what_is_released_in_the_background) {
    auto guard = std::make_optional(bench_.locks.lock("k", {.ttl = 1h, .auto_refresh = false}));
    expect_asleep(1);  // the loss timer
    Waiting& next = wait({.wait_timeout = 10h, .retry_interval = 1h});
    let_pass(100ms);
    bench_.faults.drop_request({.command = "EVALSHA", .times = 3});
    guard.reset();
    let_pass_until_over(next, 1min);
}

TEST_F(Lines, hands_on_what_a_newcomer_gives_back) {
    take();
    const LockOptions seldom{.wait_timeout = 10h, .retry_interval = 1h};
    Waiting& oldest = wait(seldom);
    let_pass(100ms);
    free();
    // An attempt that was given up has left a key, and the background cannot release it yet.
    bench_.faults.drop_reply({.command = "SET", .then_cut_link = true});
    std::error_code error;
    ASSERT_FALSE(bench_.locks.try_acquire("k", {.ttl = 1h}, error));
    expect_asleep(2);
    ASSERT_TRUE(bench_.exists("lock:k"));
    bench_.faults.mend_link();
    const Waiting newcomer{bench_.locks, bench_.clock, "k", seldom};
    EXPECT_TRUE(oldest.ending().token);
}

// ---- what they tell ----

TEST_F(Lines, counts_the_looks_that_a_waiter_has_heard_of) {
    take();
    wait();
    let_pass(100ms);
    static_cast<void>(looks());
    Waiting& waiting = wait({.wait_timeout = 1s});
    let_pass(995ms);
    const auto looked = looks();
    ASSERT_EQ(looked.size(), 1U);
    bench_.clock.advance(5ms);
    const WaitEnd ending = waiting.ending();
    EXPECT_EQ(ending.error, Errc::lock_held);
    EXPECT_EQ(ending.at, bench_.clock.now());
    EXPECT_GE(ending.attempts, static_cast<std::size_t>(looked[0]));
    EXPECT_LE(ending.attempts, static_cast<std::size_t>(looked[0]) + 1) << "one may be at the very end";
}

TEST_F(Lines, tells_a_waiter_at_the_end_that_the_server_has_broken_meanwhile) {
    take();
    wait();
    Waiting& waiting = wait({.wait_timeout = 1s});
    let_pass(500ms);
    bench_.faults.cut_link();
    let_pass(495ms);
    bench_.clock.advance(5ms);
    const WaitEnd ending = waiting.ending();
    EXPECT_EQ(ending.error, Errc::unreachable);
    EXPECT_NE(ending.what.find("the link is cut"), std::string::npos) << ending.what;
}

TEST_F(Lines, tells_a_waiter_at_the_end_that_the_lock_is_taken_though_the_server_was_away) {
    take();
    bench_.faults.cut_link();
    wait();
    Waiting& waiting = wait({.wait_timeout = 1s});
    let_pass(500ms);
    bench_.faults.mend_link();
    let_pass(495ms);
    bench_.clock.advance(5ms);
    EXPECT_EQ(waiting.ending().error, Errc::lock_held);
}

TEST_F(Lines, ends_all_waits_at_once_by_what_waiting_cannot_mend) {
    take();
    for (int i = 0; i < 5; ++i) wait();
    bench_.faults.reply(kunci::Reply::error("WRONGPASS invalid username-password pair or user is disabled."));
    bench_.clock.advance(50ms);
    for (Waiting& waiting : waiting_) {
        const WaitEnd ending = waiting.ending();
        EXPECT_EQ(ending.error, Errc::wrong_password);
        EXPECT_EQ(ending.at, bench_.clock.now());
    }
    EXPECT_TRUE(bench_.faults.used_up());
}

TEST_F(Lines, keeps_an_error_of_fencing_from_a_waiter_that_wants_no_fencing_token) {
    take();
    bench_.server.command({"SET", kunci::fencing_counter_key("lock:k"), "no number"});
    Waiting& fenced = wait({.wait_timeout = 1h, .fencing = true});
    Waiting& plain = wait();
    free();
    let_pass_until_over(fenced, 1s);
    EXPECT_EQ(fenced.ending().error, Errc::misconfigured);
    let_pass_until_over(plain, 1s, 1);
    const WaitEnd ending = plain.ending();
    EXPECT_TRUE(ending.token) << ending.what;
}

TEST_F(Lines, lets_a_cancelled_waiter_go_at_once) {
    take();
    wait();
    Waiting& waiting = wait();
    static_cast<void>(looks());
    waiting.cancel();
    EXPECT_EQ(waiting.ending().error, Errc::cancelled);  // and the clock stands still
    EXPECT_TRUE(looks().empty());
}

// ---- after a fork ----

TEST_F(Lines, is_empty_in_a_forked_child) {
    take();
    wait();
    const pid_t child = ::fork();
    if (child == 0) {
        ::alarm(20);  // behind a waiter that is not there it would wait for ever
        free();
        const auto token = bench_.locks.try_acquire("k", {.wait_timeout = 1h});
        ::_exit(token && bench_.locks.release(*token) ? 0 : 1);
    }
    EXPECT_EQ(kunci::test::end_of(child), 0);
}

/// Forks when a thread begins to wait, once. The child goes on there.
class ForkingObserver final : public kunci::Observer {
  public:
    explicit ForkingObserver(std::function<void()> in_child) : in_child_{std::move(in_child)} {}
    void on_event(const Event& event) override {
        if (event.kind != Event::Kind::waiting || !armed.exchange(false)) return;
        const pid_t forked = ::fork();
        if (forked == 0) {
            ::alarm(20);
            in_child_();
        }
        child = forked;
    }

    std::atomic<bool> armed = false;
    std::atomic<pid_t> child = -1;

  private:
    std::function<void()> in_child_;
};

TEST_F(Lines, is_left_by_a_child_that_is_forked_from_within_a_wait) {
    take();
    ForkingObserver observer{[&] { free(); }};
    kunci::DistributedLock locks{bench_.server.connect(), bench_.clock, {.observer = &observer}};
    const Waiting first{locks, bench_.clock, "k", {.wait_timeout = 1h}};
    ASSERT_TRUE(bench_.clock.await_sleepers(1));
    observer.armed = true;
    std::stop_source cancel;
    const std::jthread second{[&] {
        std::error_code error;
        const auto token = locks.acquire("k", {.wait_timeout = 1h, .cancel = cancel.get_token()}, error);
        if (observer.child == 0) ::_exit(token ? 0 : 1);
    }};
    ASSERT_TRUE(bench_.clock.await_sleepers(2));
    EXPECT_EQ(kunci::test::end_of(observer.child), 0);
    cancel.request_stop();
}

}  // namespace
