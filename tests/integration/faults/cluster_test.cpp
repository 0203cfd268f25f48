// A real cluster replaces a master, or moves slots, while locks are held and waited for. Times count from the
// moment at which all nodes agree. How long they take until then is up to them, and the benchmark measures it.
#include "support/cluster_load.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <deque>
#include <future>
#include <string>
#include <vector>

namespace kunci::test::failover::in_cluster {
namespace {

using namespace std::chrono_literals;

constexpr auto step = 25ms;
const Bound soon = 500ms + slack;
/// A client that sends nothing learns of a failover within a second.
const Bound next_table = 1s + slack;

/// A held lock with a waiter in its queue. The waiter polls so seldom that only a message wakes it in time.
class Queued {
  public:
    Queued(const Cluster& cluster, Locks& holder, Locks& waiter, const std::string& name)
        : guard_{holder.lock(name, lasting)}, granted_at_{std::async(std::launch::async, [&waiter, name] {
              return waiter.lock(name, {.wait_timeout = 30s, .retry_interval = 1min}).held() ? now() : never;
          })} {
        const ClusterNode& master = cluster.master_of("lock:" + name);
        EXPECT_TRUE(
            poll_until([&] { return master.has_key("waiters-order:{lock:" + name + "}"); }, 10s + slack));
    }

    void expect_handed_over() {
        const Instant released_at = now();
        EXPECT_TRUE(guard_.release());
        EXPECT_LE(granted_at_.get() - released_at, soon);
    }

  private:
    LockGuard guard_;
    std::future<Instant> granted_at_;
};

void expect_unnoticed(const Seen& seen) {
    EXPECT_EQ(seen.errors, 0U);
    EXPECT_EQ(seen.wrong + seen.lost, 0U);
    EXPECT_EQ(seen.held_by_two, Span{});
    EXPECT_LE(seen.gap, soon);
}

void expect_unnoticed(const Turns::Result& turns) {
    EXPECT_EQ(turns.wrong, std::vector<std::string>{});
    EXPECT_LE(turns.gap, soon);
}

void expect_waited_through(const Seen& seen, const Bound& bound) {
    EXPECT_EQ(seen.errors, 0U) << "lock() waits through a failover";
    EXPECT_EQ(seen.wrong, 0U);
    EXPECT_LE(seen.resumed, bound);
    EXPECT_LE(seen.told, bound);
}

void expect_told(const Cluster& cluster, const IdleClusterHolder& idle) {
    EXPECT_TRUE(poll_until([&] { return idle.missing.is_told(); }, next_table));
    EXPECT_TRUE(idle.kept.guard().held() && has(cluster, idle.kept.guard()));
}

TEST(ClusterFaults, waiters_get_their_turn_on_each_master_also_after_a_failover_by_hand) {
    const Cluster cluster({.replicas = 1});
    Locks holder = client(cluster.url());
    Locks waiter = client(cluster.url());
    std::deque<Queued> queues;
    for (std::size_t i = 0; i < 3; ++i)
        queues.emplace_back(cluster, holder, waiter, cluster.name_on(cluster.node(i)));
    for (Queued& each : queues) each.expect_handed_over();

    Queued before{cluster, holder, waiter, cluster.name_on(cluster.second(), "before")};
    const ClusterNode& promoted = cluster.replica_of(cluster.second());
    cluster.fail_over(promoted);
    before.expect_handed_over();
    Queued{cluster, holder, waiter, cluster.name_on(promoted, "after")}.expect_handed_over();
}

TEST(ClusterFaults, new_waiter_gets_its_message_while_the_master_of_other_slots_is_dead) {
    const Cluster cluster({.node_timeout = 5min});
    const std::string name = cluster.name_on(cluster.second());
    cluster.first().kill();
    Locks holder = client(Cluster::url_of({cluster.second().port()}));
    Locks waiter = client(Cluster::url_of({cluster.second().port()}));
    Queued queued{cluster, holder, waiter, name};
    const auto listens = [&] {
        return cluster.second().cli({"HVALS", "waiters-alive:{lock:" + name + "}"}).ends_with("tells");
    };
    EXPECT_TRUE(poll_until(listens, 10s + slack));
    queued.expect_handed_over();
}

TEST(ClusterFaults, failover_by_hand_and_resharding_go_unnoticed) {
    Cluster cluster({.replicas = 1});
    const int slot = slot_of_key("lock:busy");
    Load load = load_on(cluster, step);
    Turns plain{cluster.url(), "busy", false, step};
    Turns fenced{cluster.url(), "{lock:busy}fenced", true, step};
    Locks locks = client(cluster.url());
    const LockGuard held = locks.lock("{lock:busy}held", {.ttl = 3s});

    cluster.fail_over(cluster.replica_of(cluster.master_of_slot(slot)));
    plain.await_more();
    cluster.reshard({slot - 2, slot + 2}, cluster.master_beside(cluster.master_of_slot(slot)));
    expect_unnoticed(load.finish(changed(cluster)));
    expect_unnoticed(plain.finish());
    expect_unnoticed(fenced.finish());
    const TimePoint before = held.valid_until();
    EXPECT_TRUE(poll_until([&] { return held.valid_until() > before; }, 3s + slack)) << repeat_if_stalled(1s);
}

TEST(ClusterFaults, killed_master_is_waited_through_and_its_return_changes_nothing) {
    const Cluster cluster({.replicas = 1});
    ClusterNode& old = cluster.first();  // also the first seed
    const IdleClusterHolder idle{cluster, old};
    Load load = load_on(cluster, step);
    cluster.tell_all({"CONFIG", "SET", "cluster-node-timeout", "1000"});
    old.kill();
    cluster.await_master_after(old, 0);
    const Change change = changed(cluster);
    cluster.tell_all({"CONFIG", "SET", "cluster-node-timeout", "15000"});

    old.restart();
    expect_waited_through(load.finish(change), soon);
    expect_told(cluster, idle);
    EXPECT_FALSE(
        client(cluster.url()).try_lock(cluster.name_on(cluster.master_of_slot(0), "kept")).was_free());
}

TEST(ClusterFaults, hung_master_delays_no_other_and_is_left_when_its_replica_takes_over) {
    const Cluster cluster({.replicas = 1});
    ClusterNode& old = cluster.first();
    const ClusterNode& replica = cluster.replica_of(old);
    IdleClusterHolder idle{cluster, old};
    Load load = load_on(cluster, step);
    const std::string there = cluster.name_on(old);
    old.pause();

    // Its operation timeout is ten seconds, so only the new table can end this try in time.
    auto stuck = std::async(std::launch::async,
                            [&] { return idle.locks.lock(there, lasting).held() ? now() : never; });
    const auto lock_elsewhere = [&](Locks& locks) {
        EXPECT_TRUE(locks.lock(cluster.key_of_second()).release());
    };
    EXPECT_LE(time_of([&] { lock_elsewhere(idle.locks); }), soon);
    Locks newcomer = client(cluster.url());
    EXPECT_LE(time_of([&] { lock_elsewhere(newcomer); }), soon);
    let_pass(1500ms);  // the clients of the load run into their operation timeout

    replica.require({"CLUSTER", "FAILOVER", "FORCE"});
    cluster.await_master_after(old, 0);
    const Change change = changed(cluster);
    // A hung master gives a sign of trouble only once in each operation timeout.
    expect_waited_through(load.finish(change), 1s + 500ms + slack);
    EXPECT_LE(stuck.get() - change.at, 1s + 500ms + slack);
    expect_told(cluster, idle);
    old.resume();
}

}  // namespace
}  // namespace kunci::test::failover::in_cluster
