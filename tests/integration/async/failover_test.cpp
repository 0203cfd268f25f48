// An event loop follows a failover, even if it has nothing to do but hold locks.
#include "event_loop.hpp"
#include "support/sentinel_group.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <stop_token>

namespace kunci::test::on_loop::failover {

TEST(AsyncFailover, tells_an_idle_guard_of_a_missing_lock_keeps_the_other_and_lets_the_loop_end) {
    SentinelGroup group;
    group.fail_over_only_by_hand();
    Loop loop;
    AsyncDistributedLock locks = loop.client(group.url());
    const AsyncLockOptions lasting{.ttl = 10min, .wait_timeout = 1min};
    AsyncLockGuard kept = loop.await(locks.lock("kept", lasting));
    const AsyncLockGuard missing = loop.await(locks.lock("missing", lasting));
    const std::stop_token lost = missing.stop_token();
    const TimePoint before = kept.valid_until();
    group.forget_on_replicas("lock:missing");

    group.start_failover();
    auto pending = std::async(std::launch::async, [&] { return group.await_switch(group.server(0)); });
    ASSERT_TRUE(loop.run_until([&] { return lost.stop_requested(); }, 40s + slack));
    const auto told_at = std::chrono::steady_clock::now();
    const Switch change = pending.get();
    report("told after the switch", told_at - change.at);
    EXPECT_LE(told_at - change.at, 300ms + slack);

    EXPECT_TRUE(loop.run_until([&] { return kept.valid_until() > before; }));
    EXPECT_TRUE(loop.await(kept.release()));
    EXPECT_EQ(keys_on(change.master), 0);
    EXPECT_TRUE(loop.runs_dry()) << "listening to the sentinels is no work for the loop";
}

}  // namespace kunci::test::on_loop::failover
