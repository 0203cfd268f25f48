// The waiters for a Redlock queue on one of its nodes.
#include "hand_off_bench.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <deque>
#include <string>
#include <utility>

namespace kunci::test::hand_off::on_three {

using Quorum = Redlock<HiredisConnection>;

class HandOffRedlock : public ::testing::Test {
  protected:
    HandOffRedlock() {
        std::ranges::sort(nodes_, {}, [](const RedisServer* each) { return each->url(); });
    }

    /// The nodes are counted by address, so the queue belongs on node 0.
    [[nodiscard]] RedisServer& node(std::size_t index) { return *nodes_.at(index); }

    /// A client that is connected to all nodes. Each client lists them in another order.
    [[nodiscard]] Quorum quorum() {
        Names urls{node(0).url(), node(1).url(), node(2).url()};
        std::rotate(urls.begin(), urls.begin() + ++clients_ % 3, urls.end());
        return quorum(urls);
    }
    [[nodiscard]] Quorum quorum(const Names& urls) {
        Quorum locks{urls, unhurried};
        warm_up(locks, servers_);
        return locks;
    }

    [[nodiscard]] LockToken hold_everywhere(Quorum& holder) {
        return acquire_everywhere(holder, "k", sleepy, servers_);
    }

  private:
    std::array<RedisServer, 3> servers_;
    std::array<RedisServer*, 3> nodes_{&servers_[0], &servers_[1], &servers_[2]};
    int clients_ = 0;
};

TEST_F(HandOffRedlock, serves_its_waiters_in_order_from_the_node_with_the_lowest_address) {
    auto holder = quorum();
    const LockToken held = hold_everywhere(holder);
    Queued<Quorum> waiters{node(0)};
    for (int i = 0; i < 4; ++i) waiters.add(quorum());
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served_in_order());
    for (std::size_t i = 0; i < 3; ++i) EXPECT_TRUE(becomes_empty(node(i))) << i;
    if (stood_still(100ms)) return;  // the waiters leave a node that seems to hang
    for (std::size_t i = 1; i < 3; ++i) EXPECT_EQ(node(i).executed("subscribe"), 0U) << i;
}

TEST_F(HandOffRedlock, keeps_the_order_if_the_release_reaches_the_queue_before_the_other_nodes) {
    Relay second{node(1).port()};
    Relay third{node(2).port()};
    auto holder = quorum({node(0).url(), second.url(), third.url()});
    const LockToken held = hold_everywhere(holder);
    Queued<Quorum> waiters{node(0)};
    for (int i = 0; i < 2; ++i) waiters.add(quorum());
    for (Relay* each : {&second, &third}) each->delay(Relay::Way::to_server, 20ms, 20ms);
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters[0].gets_it());
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST_F(HandOffRedlock, queues_on_the_next_node_if_the_lowest_is_dead) {
    auto holder = quorum();
    std::array clients{quorum(), quorum(), quorum()};
    const LockToken held = hold_everywhere(holder);
    node(0).kill();
    Queued<Quorum> waiters{node(1)};
    for (Quorum& each : clients) waiters.add(std::move(each), polling);
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served());
    EXPECT_GT(node(1).executed("publish"), clients.size());  // more than the checks of the subscriptions
}

TEST_F(HandOffRedlock, moves_its_queue_when_that_node_dies) {
    auto holder = quorum();
    const LockToken held = hold_everywhere(holder);
    Queued<Quorum> waiters{node(0)};
    waiters.add(quorum());
    node(0).kill();
    ASSERT_TRUE(queue_reaches(node(1), 1));
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served());
}

TEST_F(HandOffRedlock, moves_its_queue_when_that_node_hangs) {
    auto holder = quorum();
    const LockToken held = hold_everywhere(holder);
    Queued<Quorum> waiters{node(0)};
    for (int i = 0; i < 2; ++i) waiters.add(quorum(), polling);
    node(0).pause();
    EXPECT_LT(time_of([&] { EXPECT_TRUE(queue_reaches(node(1), 2)); }), 1s + slack);
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served());
    node(0).resume();
}

TEST_F(HandOffRedlock, polls_while_the_lowest_node_does_not_answer_the_subscription) {
    auto holder = quorum();
    auto locks = quorum();
    const LockToken held = hold_everywhere(holder);
    node(0).pause();
    {
        const Contender waiter{locks, polling};
        ASSERT_TRUE(poll_until([&] { return node(1).executed("pttl") > 0; }, in_the_end));
        EXPECT_TRUE(holder.release(held));
        EXPECT_LT(time_of([&] { EXPECT_TRUE(waiter.gets_it()); }), 50ms + slack);
    }
    node(0).resume();
}

TEST_F(HandOffRedlock, does_not_spin_while_the_holder_lacks_the_node_of_the_queue) {
    constexpr int count = 3;
    std::deque<Quorum> clients;
    for (int i = 0; i < count; ++i) clients.push_back(quorum());
    for (std::size_t i = 1; i < 3; ++i) node(i).command({"SET", "lock:k", "foreign", "PX", "300000"});
    std::deque<Contender> waiters;
    for (Quorum& each : clients) waiters.emplace_back(each, polling).let_go();
    ASSERT_TRUE(poll_until([&] { return node(0).executed("zadd") >= count; }, in_the_end));
    const std::size_t before = node(1).executed("evalsha");
    const std::chrono::duration<double> took = time_of([] { let_pass(1s); });
    const double per_second = static_cast<double>(node(1).executed("evalsha") - before) / took.count();
    // A waiter polls at most 40 times a second. Each failed round is a claim, and perhaps a release.
    EXPECT_LT(per_second, count * 40 * 2);
    for (const Contender& each : waiters) EXPECT_FALSE(each.has_got_it());
    for (std::size_t i = 1; i < 3; ++i) node(i).command({"DEL", "lock:k"});
    for (const Contender& each : waiters) EXPECT_TRUE(each.gets_it());
}

}  // namespace kunci::test::hand_off::on_three
