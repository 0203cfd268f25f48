// An event loop follows the redirects of a real cluster, and its failovers.
#include "support/cluster.hpp"

#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <cstddef>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>

namespace kunci::test::on_loop::in_cluster {

const AsyncLockOptions lasting{.ttl = 10min, .wait_timeout = 1min};

TEST(AsyncCluster, follows_ask_and_moved_with_plain_and_fenced_locks) {
    Cluster cluster;
    const int slot = slot_of_key("t");
    const ClusterNode& target = cluster.master_beside(cluster.master_of_slot(slot));
    Loop loop;
    AsyncDistributedLock locks = loop.client(cluster.url());
    FencingToken last;
    const auto expect_served = [&] {
        AsyncLockGuard plain = loop.await(locks.lock("{t}plain"));
        AsyncLockGuard fenced = loop.await(locks.lock("{t}fenced", {.fencing = true}));
        EXPECT_GT(fenced.fencing_token(), std::exchange(last, fenced.fencing_token()));
        EXPECT_TRUE(loop.await(plain.release()));
        EXPECT_TRUE(loop.await(fenced.release()));
    };
    expect_served();
    AsyncLockGuard held = loop.await(locks.lock("{t}held", {.ttl = 3s}));

    cluster.open_slot(slot, target);
    cluster.move_key("lock:{t}held");
    expect_served();
    const TimePoint before = held.valid_until();
    EXPECT_TRUE(loop.run_until([&] { return held.valid_until() > before; })) << repeat_if_stalled(1s);
    EXPECT_GT(cluster.errors("ASK"), 0U);
    EXPECT_EQ(cluster.errors("MOVED"), 0U);

    cluster.close_slot(slot);
    expect_served();
    EXPECT_LE(cluster.errors("MOVED"), 2U) << "the first MOVED corrects the table";
    EXPECT_TRUE(loop.await(held.release())) << repeat_if_stalled(1s);
    EXPECT_FALSE(target.has_key("lock:{t}held"));
    EXPECT_TRUE(loop.runs_dry()) << "fetching the table is no work for the loop";
}

TEST(AsyncCluster, hands_over_on_each_master_and_tells_of_a_lock_that_a_failover_has_lost) {
    const Cluster cluster({.replicas = 1});
    Loop loop;
    AsyncDistributedLock locks = loop.client(cluster.url());
    AsyncDistributedLock waiter = loop.client(cluster.url());
    const auto expect_handed_over = [&](const ClusterNode& master) {
        const std::string name = cluster.name_on(master);
        AsyncLockGuard guard = loop.await(locks.lock(name, lasting));
        std::optional<AsyncLockGuard> next;
        const Job wait = loop.spawn(store(waiter.lock(name, sleepy), next));
        EXPECT_TRUE(loop.run_until([&] { return master.has_key("waiters-order:{lock:" + name + "}"); }));
        EXPECT_TRUE(loop.await(guard.release()));
        loop.join(wait);
        EXPECT_TRUE(loop.await(next.value().release()));
    };
    for (std::size_t i = 0; i < 3; ++i) expect_handed_over(cluster.node(i));

    const ClusterNode& promoted = cluster.replica_of(cluster.second());
    const AsyncLockGuard missing =
        loop.await(locks.lock(cluster.name_on(cluster.second(), "missing"), lasting));
    const std::stop_token lost = missing.stop_token();
    cluster.empty_replica_of(cluster.second());
    AsyncLockGuard kept = loop.await(locks.lock(cluster.name_on(cluster.second(), "kept"), lasting));
    cluster.fail_over(promoted);
    expect_handed_over(promoted);
    EXPECT_TRUE(loop.run_until([&] { return lost.stop_requested(); }, 500ms + slack));
    EXPECT_TRUE(loop.await(kept.release()));
}

}  // namespace kunci::test::on_loop::in_cluster
