// The Asio clients and the callback client on the test kit's server in memory.
#include <kunci/callback.hpp>
#include <kunci/testing.hpp>

#include "event_loop.hpp"
#include "support/answer.hpp"

#include <gtest/gtest.h>

#include <vector>

namespace kunci::test::on_loop::in_memory {

using kunci::testing::FaultPlan;
using kunci::testing::FaultyConnection;
using kunci::testing::InMemoryServer;
using kunci::testing::ManualClock;

static_assert(!PollableConnection<FaultyConnection<HiredisConnection>>, "it would block the loop");

class AsyncInMemory : public ::testing::Test {
  protected:
    InMemoryServer server_;
    FaultPlan faults_;
    RecordingObserver observer_;
    Loop loop_;
    AsyncDistributedLock locks_{
        loop_.executor(), FaultyConnection{server_.connect(), faults_}, {.observer = &observer_}};
    DistributedLock<kunci::testing::InMemoryConnection> rival_{server_.connect()};
};

TEST_F(AsyncInMemory, a_guard_excludes_a_blocking_client_and_leaves_nothing_behind) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", sleepy));
    EXPECT_FALSE(rival_.try_lock("k").was_free());
    EXPECT_TRUE(loop_.await(guard.release()));
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_EQ(server_.command({"EXISTS", "lock:k"}).integer(), 0);
}

TEST_F(AsyncInMemory, a_waiter_polls_and_the_observer_hears_of_no_trouble) {
    const LockToken token = rival_.acquire("k", {.ttl = 5min});
    Answer<AsyncLockGuard> waiter;
    locks_.lock("k", {.wait_timeout = 10min}, waiter.handler());
    ASSERT_TRUE(loop_.run_until([this] { return server_.command_count() > 5; }));
    EXPECT_FALSE(waiter.has_ended());
    EXPECT_TRUE(rival_.release(token));
    ASSERT_TRUE(loop_.ends(waiter));
    EXPECT_TRUE(waiter.value->held());
    EXPECT_EQ(observer_.count(Event::Kind::trouble), 0U);
}

TEST_F(AsyncInMemory, a_deleted_key_cancels_the_work) {
    const Work work = [this](AsyncLockGuard& /*guard*/) {
        server_.command({"DEL", "lock:k"});
        return sleep_for(1h);
    };
    EXPECT_THROW(loop_.await(locks_.with_lock("k", {.ttl = 300ms}, work)), LeaseLost);
}

TEST_F(AsyncInMemory, a_cut_link_is_an_outage) {
    faults_.cut_link();
    EXPECT_EQ(thrown_by([&] { return loop_.await(locks_.lock("k")); }).code(), Errc::unreachable);
    faults_.mend_link();
    EXPECT_TRUE(loop_.await(locks_.lock("k")).held());
}

TEST_F(AsyncInMemory, a_manual_clock_moves_only_when_the_test_says_so) {
    ManualClock clock;
    const InMemoryServer server{clock};
    FaultPlan faults{clock};
    AsyncDistributedLock locks{loop_.executor(), FaultyConnection{server.connect(), faults}};
    const TimePoint start = clock.now();
    faults.drop_reply({.command = "SET"});
    static_cast<void>(loop_.await(locks.acquire("k", sleepy)));
    EXPECT_TRUE(faults.used_up());
    EXPECT_EQ(clock.now(), start);
    EXPECT_FALSE(loop_.await(locks.try_acquire("k")));
    clock.advance(6min);
    EXPECT_TRUE(loop_.await(locks.try_acquire("k")));
}

TEST_F(AsyncInMemory, a_redlock_needs_no_more_than_a_quorum) {
    const InMemoryServer second;
    const InMemoryServer third;
    AsyncRedlock locks{loop_.executor(), std::vector{server_.connect(), second.connect(), third.connect()}};
    const LockToken minority = rival_.acquire("k", {.ttl = 5min});
    EXPECT_TRUE(loop_.await(locks.lock("k", sleepy)).held());
}

TEST_F(AsyncInMemory, the_callback_client_waits_for_a_lock_and_releases_it) {
    CallbackLockClient locks{server_.connect()};
    const LockToken token = rival_.acquire("k", {.ttl = 5min});
    const test::Answer<CallbackLockGuard> locked;
    locks.lock("k", {.ttl = 5min, .wait_timeout = 10min}, locked);
    ASSERT_TRUE(poll_until([this] { return server_.command_count() > 2; }, in_the_end));
    EXPECT_TRUE(rival_.release(token));
    const test::Answer<bool> released;
    locked.take().release(released);
    EXPECT_TRUE(released.take());
    EXPECT_TRUE(rival_.try_lock("k").was_free());
}

}  // namespace kunci::test::on_loop::in_memory
