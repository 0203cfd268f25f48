// A command of a tenure that ended may still be under way, and make the key again when it comes: an orphan, which
// nobody holds and which would block everybody for one TTL. However the tenure has ended, its client removes it.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "support/model_bench.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>

namespace {

using namespace std::chrono_literals;
using kunci::Duration;
using kunci::Errc;
using kunci::LockGuard;
using kunci::TimePoint;
using kunci::test::ModelBench;
using kunci::test::StopAwaiter;

class Orphans : public ::testing::Test {
  protected:
    static constexpr Duration operation_timeout = 1s;
    static constexpr Duration ttl = 30s;

    Orphans() {
        for (const auto& script : {kunci::detail::scripts::claim, kunci::detail::scripts::refresh,
                                   kunci::detail::scripts::release}) {
            bench_.server.command({"SCRIPT", "LOAD", script.text});
        }
    }

    /// Acquired by its second attempt, while the first one is still under way.
    LockGuard guard_in_doubt(bool auto_refresh = false) {
        bench_.faults.hold_request({.command = "SET"});
        return bench_.locks.lock("k", {.ttl = ttl, .wait_timeout = 5s, .auto_refresh = auto_refresh});
    }
    kunci::LockToken token_in_doubt() {
        bench_.faults.hold_request({.command = "SET"});
        return bench_.locks.acquire("k", {.ttl = ttl, .wait_timeout = 5s});
    }

    /// For a wait of the test's own thread.
    [[nodiscard]] std::jthread time_that_goes_on() {
        return std::jthread{[this](const std::stop_token& stop) {
            while (!stop.stop_requested()) {
                if (bench_.clock.sleepers() > 0) bench_.clock.advance(10ms);
                std::this_thread::yield();
            }
        }};
    }

    [[nodiscard]] bool exists() const { return bench_.exists("lock:k"); }

    /// Lets the first attempt reach the server now. `helpers`: how many threads of the client then sleep: the background
    /// releaser, the timer if there is a guard, and the refresher if it refreshes. One less, and time may run away from the
    /// releaser before its thread has begun.
    void expect_orphan_to_be_removed(std::size_t helpers) {
        ASSERT_TRUE(bench_.clock.await_sleepers(helpers)) << "nobody looks after it";
        ASSERT_FALSE(exists());
        ASSERT_GE(bench_.faults.let_go(), 1U);
        ASSERT_TRUE(exists()) << "there is no orphan to be removed";
        expect_gone_in_time(helpers);
    }

    void expect_gone_in_time(std::size_t helpers) {
        const TimePoint end = bench_.clock.now() + 2 * operation_timeout;
        const auto patience = std::chrono::steady_clock::now() + 10s;
        while (exists() && bench_.clock.now() < end && std::chrono::steady_clock::now() < patience) {
            // Only when they sleep, so that time does not run away from a slow thread.
            if (bench_.clock.sleepers() >= helpers) bench_.clock.advance(10ms);
            std::this_thread::yield();
        }
        EXPECT_FALSE(exists()) << "it blocks everybody until its TTL is over";
    }

    /// Advances the clock by `time`, in steps small enough not to overtake a sleeping thread.
    void pass(Duration time, std::size_t helpers) {
        for (const TimePoint end = bench_.clock.now() + time; bench_.clock.now() < end;) {
            ASSERT_TRUE(bench_.clock.await_sleepers(helpers));
            bench_.clock.advance(50ms);
        }
        ASSERT_TRUE(bench_.clock.await_sleepers(helpers));
    }

    ModelBench bench_;
};

TEST_F(Orphans, of_a_guard_that_was_released_are_removed) {
    auto guard = guard_in_doubt();
    EXPECT_TRUE(guard.release());
    expect_orphan_to_be_removed(2);
}

TEST_F(Orphans, of_a_guard_whose_scope_has_ended_are_removed) {
    {
        const auto guard = guard_in_doubt();
    }
    expect_orphan_to_be_removed(2);
}

TEST_F(Orphans, of_a_token_that_was_released_are_removed) {
    auto token = token_in_doubt();
    EXPECT_TRUE(bench_.locks.release(token));
    expect_orphan_to_be_removed(1);
}

TEST_F(Orphans, of_a_token_that_was_refreshed_and_copied_are_removed) {
    auto token = token_in_doubt();
    EXPECT_TRUE(bench_.locks.refresh(token, ttl));
    const kunci::LockToken copy = token;
    EXPECT_TRUE(bench_.locks.release(copy));
    expect_orphan_to_be_removed(1);
}

TEST_F(Orphans, of_a_release_that_failed_are_removed) {
    auto token = token_in_doubt();
    bench_.faults.drop_reply({.command = "EVALSHA", .times = 2});
    std::error_code error;
    EXPECT_FALSE(bench_.locks.release(token, error));
    EXPECT_TRUE(error == Errc::maybe_executed);
    expect_orphan_to_be_removed(1);
}

TEST_F(Orphans, of_a_guard_whose_key_was_deleted_are_removed_though_the_guard_lives) {
    const auto guard = guard_in_doubt(true);
    StopAwaiter lost{guard.stop_token()};
    bench_.server.command({"DEL", "lock:k"});
    bench_.clock.advance(ttl / 3);
    ASSERT_TRUE(lost.await());
    expect_orphan_to_be_removed(3);
}

TEST_F(Orphans, of_a_guard_whose_lease_ran_out_are_removed_though_the_guard_lives) {
    const auto guard = guard_in_doubt();
    StopAwaiter lost{guard.stop_token()};
    bench_.clock.advance(ttl);
    ASSERT_TRUE(lost.await());
    bench_.clock.advance(1s);  // the key has expired
    expect_orphan_to_be_removed(2);
}

TEST_F(Orphans, of_an_acquire_that_was_refused_in_the_end_are_removed) {
    bench_.faults.hold_request({.command = "SET"});
    const auto owner = bench_.stranger.acquire("k");
    {
        const auto time = time_that_goes_on();
        EXPECT_FALSE(bench_.locks.try_lock("k", {.ttl = ttl, .wait_timeout = 1500ms}).was_free());
    }
    EXPECT_TRUE(bench_.stranger.release(owner));
    expect_orphan_to_be_removed(1);
}

TEST_F(Orphans, of_an_acquire_that_failed_are_removed) {
    bench_.faults.hold_request({.command = "SET", .then_cut_link = true});
    std::error_code error;
    {
        const auto time = time_that_goes_on();
        EXPECT_FALSE(bench_.locks.acquire("k", {.ttl = ttl, .wait_timeout = 1500ms}, error));
    }
    EXPECT_TRUE(error == Errc::maybe_executed) << error.message();
    bench_.faults.mend_link();
    expect_orphan_to_be_removed(1);
}

TEST_F(Orphans, of_an_acquire_that_was_cancelled_are_removed) {
    bench_.faults.hold_request({.command = "SET"});
    const auto owner = bench_.stranger.acquire("k");
    std::stop_source cancel;
    std::error_code error;
    std::jthread canceller{[&] {
        EXPECT_TRUE(bench_.observer.await(kunci::Event::Kind::waiting));
        cancel.request_stop();
    }};
    EXPECT_FALSE(
        bench_.locks.lock("k", {.ttl = ttl, .wait_timeout = 10s, .cancel = cancel.get_token()}, error)
            .was_free());
    EXPECT_TRUE(error == Errc::cancelled);
    canceller.join();
    EXPECT_TRUE(bench_.stranger.release(owner));
    expect_orphan_to_be_removed(1);
}

TEST_F(Orphans, that_have_come_are_removed_once_more_by_a_client_that_is_destroyed) {
    kunci::testing::FaultPlan faults{bench_.clock};
    std::optional<
        kunci::DistributedLock<kunci::testing::FaultyConnection<kunci::testing::InMemoryConnection>>>
        locks;
    locks.emplace(kunci::testing::FaultyConnection{bench_.server.connect(), faults}, bench_.clock);
    faults.hold_request({.command = "SET"});
    auto token = locks->acquire("k", {.ttl = ttl, .wait_timeout = 5s});
    EXPECT_TRUE(locks->release(token));
    ASSERT_TRUE(bench_.clock.await_sleepers(1));
    faults.let_go();
    ASSERT_TRUE(exists());
    locks.reset();
    EXPECT_FALSE(exists());
}

TEST_F(Orphans, are_awaited_for_one_ttl) {
    auto token = token_in_doubt();
    EXPECT_TRUE(bench_.locks.release(token));
    pass(ttl - 1s, 1);
    expect_orphan_to_be_removed(1);
}

TEST_F(Orphans, are_not_looked_for_after_one_ttl) {
    auto token = token_in_doubt();
    EXPECT_TRUE(bench_.locks.release(token));
    pass(ttl - 1s, 1);
    const std::size_t sent = bench_.server.command_count();
    bench_.clock.advance(2s);
    EXPECT_FALSE(bench_.clock.await_sleepers(1, 50ms)) << "the helper has ended";
    EXPECT_EQ(bench_.server.command_count(), sent);
    EXPECT_LE(sent, 2 * static_cast<std::size_t>(ttl / operation_timeout)) << "one each operation timeout";
}

TEST_F(Orphans, do_not_touch_the_next_owner) {
    auto token = token_in_doubt();
    EXPECT_TRUE(bench_.locks.release(token));
    const auto owner = bench_.stranger.acquire("k");
    bench_.faults.let_go();
    pass(3s, 1);
    EXPECT_EQ(bench_.server.command({"GET", "lock:k"}).text(), owner.token());
}

TEST_F(Orphans, are_removed_in_time_though_a_follow_up_has_taken_long) {
    auto token = token_in_doubt();
    EXPECT_TRUE(bench_.locks.release(token));
    ASSERT_TRUE(bench_.clock.await_sleepers(1));
    bench_.faults.delay(operation_timeout - 100ms, {.command = "EVALSHA"});
    while (!bench_.faults.used_up()) ASSERT_NO_FATAL_FAILURE(pass(50ms, 1));
    expect_orphan_to_be_removed(1);
}

TEST_F(Orphans, are_not_looked_for_when_the_claim_has_found_the_key_of_the_lost_attempt) {
    bench_.faults.drop_reply({.command = "SET"});
    auto token = bench_.locks.acquire("k", {.ttl = ttl, .wait_timeout = 5s});
    const std::size_t sent = bench_.server.command_count();
    EXPECT_TRUE(bench_.locks.release(token));
    EXPECT_EQ(bench_.server.command_count(), sent + 1);
    EXPECT_FALSE(bench_.clock.await_sleepers(1, 50ms)) << "no helper is needed";
}

// A refresh whose answers are lost is executed all the same: the key would outlive the lease by up to one TTL.
TEST_F(Orphans, that_refreshes_without_an_answer_keep_alive_are_removed_when_the_lease_is_lost) {
    const auto guard = bench_.locks.lock("k", {.ttl = 3s});
    StopAwaiter lost{guard.stop_token()};
    bench_.faults.drop_reply({.command = "EVALSHA", .times = 100});
    while (guard.held()) {
        if (bench_.clock.sleepers() >= 2) bench_.clock.advance(10ms);  // the timer and the refresher
        std::this_thread::yield();
    }
    ASSERT_TRUE(lost.await());
    for (int i = 0; i < 100; ++i) static_cast<void>(bench_.faults.take("EVALSHA"));
    expect_gone_in_time(3);
}

// ---- the client's own next try ----

TEST_F(Orphans, do_not_lock_out_the_client_that_left_them) {
    for (const Duration wait : {Duration{0ms}, Duration{2s}}) {
        bench_.faults.drop_reply({.command = "SET", .then_cut_link = true});
        std::error_code error;
        EXPECT_FALSE(bench_.locks.try_acquire("k", {.ttl = ttl}, error));
        EXPECT_TRUE(error == Errc::maybe_executed);
        ASSERT_TRUE(exists());
        ASSERT_TRUE(bench_.clock.await_sleepers(1)) << "the releaser has tried in vain, and sleeps";
        bench_.faults.mend_link();
        const TimePoint asked = bench_.clock.now();
        auto token = bench_.locks.try_acquire("k", {.ttl = ttl, .wait_timeout = wait});
        ASSERT_TRUE(token) << "refused by its own orphan";
        EXPECT_EQ(bench_.clock.now(), asked) << "at once";
        EXPECT_EQ(bench_.server.command({"GET", "lock:k"}).text(), token->token());
        EXPECT_TRUE(bench_.locks.release(*token));
    }
}

/// Does something behind the answer to a SET, before the lock has seen it.
struct HookedConnection {
    kunci::Outcome execute(const kunci::Command& command, kunci::Deadline deadline) {
        kunci::Outcome outcome = connection.execute(command, deadline);
        if (command.name() == "SET") (*behind_set)();
        return outcome;
    }
    kunci::testing::FaultyConnection<kunci::testing::InMemoryConnection> connection;
    const std::function<void()>* behind_set;
};

TEST_F(Orphans, do_not_lock_out_the_client_though_the_background_removes_them_at_that_moment) {
    std::function<void()> behind_set = [] {};
    kunci::DistributedLock locks{HookedConnection{bench_.connect(), &behind_set}, bench_.clock};
    bench_.faults.drop_reply({.command = "SET", .then_cut_link = true});
    std::error_code error;
    EXPECT_FALSE(locks.try_acquire("k", {.ttl = ttl}, error));
    ASSERT_TRUE(bench_.clock.await_sleepers(1));
    bench_.faults.mend_link();
    behind_set = [&] { expect_gone_in_time(1); };
    EXPECT_TRUE(locks.try_acquire("k", {.ttl = ttl})) << "refused by its own orphan";
}

TEST_F(Orphans, do_not_make_a_client_ask_twice_for_what_a_stranger_holds) {
    const auto owner = bench_.stranger.acquire("k");
    const std::size_t sent = bench_.server.command_count();
    EXPECT_FALSE(bench_.locks.try_lock("k").was_free());
    EXPECT_EQ(bench_.server.command_count(), sent + 1);
}

TEST_F(Orphans, delay_a_try_by_one_timeout_if_their_release_hangs) {
    std::error_code error;
    bench_.faults.drop_reply({.command = "SET", .then_cut_link = true});
    EXPECT_FALSE(bench_.locks.try_acquire("k", {.ttl = ttl}, error));
    ASSERT_TRUE(bench_.clock.await_idle());
    bench_.faults.mend_link();
    bench_.server.command({"SET", "lock:k", "stranger"});
    bench_.faults.drop_request({.command = "EVALSHA"});  // moves the clock to its deadline
    const TimePoint asked = bench_.clock.now();
    EXPECT_FALSE(bench_.locks.try_acquire("k", {.ttl = ttl}));
    EXPECT_EQ(bench_.clock.now(), asked + operation_timeout);
}

TEST_F(Orphans, leave_a_client_refused_that_cannot_give_them_back) {
    bench_.faults.drop_reply({.command = "SET", .then_cut_link = true});
    std::error_code error;
    EXPECT_FALSE(bench_.locks.try_acquire("k", {.ttl = ttl}, error));
    ASSERT_TRUE(bench_.clock.await_sleepers(1));
    bench_.faults.mend_link();
    bench_.faults.disconnect({.command = "EVALSHA"});
    EXPECT_FALSE(bench_.locks.try_acquire("k", {.ttl = ttl}));
}

}  // namespace
