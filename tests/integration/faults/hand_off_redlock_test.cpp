// The waiters for a Redlock queue on one of its nodes.
#include "hand_off_bench.hpp"
#include "three_nodes.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <deque>
#include <optional>
#include <string>
#include <utility>

namespace kunci::test::hand_off::on_three {

class HandOffRedlock : public ::testing::Test {
  protected:
    /// Each client lists the nodes in another order.
    [[nodiscard]] Quorum quorum() {
        Names urls = nodes_.urls();
        std::rotate(urls.begin(), urls.begin() + ++clients_ % 3, urls.end());
        return nodes_.client(urls);
    }

    [[nodiscard]] LockToken hold_everywhere(Quorum& holder) const {
        return acquire_everywhere(holder, "k", sleepy, nodes_.servers());
    }

    ThreeNodes nodes_;

  private:
    int clients_ = 0;
};

TEST_F(HandOffRedlock, serves_its_waiters_in_order_from_the_node_with_the_lowest_address) {
    auto holder = quorum();
    const LockToken held = hold_everywhere(holder);
    Queued<Quorum> waiters{nodes_[0]};
    for (int i = 0; i < 4; ++i) waiters.add(quorum());
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served_in_order());
    for (std::size_t i = 0; i < 3; ++i) EXPECT_TRUE(becomes_empty(nodes_[i])) << i;
    // The waiters leave a node that seems to hang.
    for (std::size_t i = 1; i < 3; ++i)
        EXPECT_EQ(nodes_[i].executed("subscribe"), 0U) << repeat_if_stalled(100ms) << i;
}

TEST_F(HandOffRedlock, keeps_the_order_if_the_release_reaches_the_queue_before_the_other_nodes) {
    Relay second{nodes_[1].port()};
    Relay third{nodes_[2].port()};
    auto holder = nodes_.client({nodes_[0].url(), second.url(), third.url()});
    const LockToken held = hold_everywhere(holder);
    Queued<Quorum> waiters{nodes_[0]};
    for (int i = 0; i < 2; ++i) waiters.add(quorum());
    for (Relay* each : {&second, &third}) each->delay(Relay::Way::to_server, 20ms, 20ms);
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters[0].gets_it());
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST_F(HandOffRedlock, gives_a_slow_waiter_its_turn_though_the_holder_tries_again_at_once) {
    // A relay may have any port. By its name, it sorts behind the first node, which so keeps the queue.
    std::deque<Relay> relays;
    const auto client_behind_relays = [&](std::chrono::milliseconds delay) {
        Names urls{nodes_[0].url()};
        for (std::size_t i = 1; i < 3; ++i) {
            relays.emplace_back(nodes_[i].port()).delay(Relay::Way::to_server, delay, delay);
            urls.push_back(scheme() + "localhost:" + std::to_string(relays.back().port()));
        }
        return nodes_.client(urls);
    };
    auto worker = client_behind_relays(2ms);
    std::optional<LockGuard> held = worker.lock("k", polling);
    ASSERT_TRUE(nodes_.all_get_key());
    Queued<Quorum> waiters{nodes_[0]};
    waiters.add(client_behind_relays(15ms), polling);
    // A release may leave a gap, which the worker is welcome to.
    for (int tenure = 0; held && tenure < 10; ++tenure) {
        ASSERT_TRUE(poll_until([&] { return owner_on(nodes_[0]) == held->token().token(); }, in_the_end));
        ASSERT_TRUE(held->release());
        held = worker.try_lock("k", {.ttl = 5min});
    }
    EXPECT_FALSE(held);
    EXPECT_TRUE(waiters[0].gets_it());
}

TEST_F(HandOffRedlock, queues_on_the_next_node_if_the_lowest_is_dead) {
    auto holder = quorum();
    std::array clients{quorum(), quorum(), quorum()};
    const LockToken held = hold_everywhere(holder);
    nodes_[0].kill();
    Queued<Quorum> waiters{nodes_[1]};
    for (Quorum& each : clients) waiters.add(std::move(each), polling);
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served());
    EXPECT_GT(nodes_[1].executed("publish"), clients.size());  // more than the checks of the subscriptions
}

TEST_F(HandOffRedlock, moves_its_queue_when_that_node_dies) {
    auto holder = quorum();
    const LockToken held = hold_everywhere(holder);
    Queued<Quorum> waiters{nodes_[0]};
    waiters.add(quorum());
    nodes_[0].kill();
    ASSERT_TRUE(queue_reaches(nodes_[1], 1));
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served());
}

TEST_F(HandOffRedlock, moves_its_queue_when_that_node_hangs) {
    auto holder = quorum();
    const LockToken held = hold_everywhere(holder);
    Queued<Quorum> waiters{nodes_[0]};
    for (int i = 0; i < 2; ++i) waiters.add(quorum(), polling);
    nodes_[0].pause();
    EXPECT_LT(time_of([&] { EXPECT_TRUE(queue_reaches(nodes_[1], 2)); }), 1s + slack);
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served());
    nodes_[0].resume();
}

TEST_F(HandOffRedlock, polls_while_the_lowest_node_does_not_answer_the_subscription) {
    auto holder = quorum();
    auto locks = quorum();
    const LockToken held = hold_everywhere(holder);
    nodes_[0].pause();
    {
        const Contender waiter{locks, polling};
        ASSERT_TRUE(poll_until([&] { return nodes_[1].executed("pttl") > 0; }, in_the_end));
        EXPECT_TRUE(holder.release(held));
        EXPECT_LT(time_of([&] { EXPECT_TRUE(waiter.gets_it()); }), 50ms + slack);
    }
    nodes_[0].resume();
}

TEST_F(HandOffRedlock, does_not_spin_while_the_holder_lacks_the_node_of_the_queue) {
    constexpr int count = 3;
    std::deque<Quorum> clients;
    for (int i = 0; i < count; ++i) clients.push_back(quorum());
    for (std::size_t i = 1; i < 3; ++i) nodes_[i].command({"SET", "lock:k", "foreign", "PX", "300000"});
    std::deque<Contender> waiters;
    for (Quorum& each : clients) waiters.emplace_back(each, polling).let_go();
    ASSERT_TRUE(poll_until([&] { return nodes_[0].executed("zadd") >= count; }, in_the_end));
    const std::size_t before = nodes_[1].executed("evalsha");
    const std::chrono::duration<double> took = time_of([] { let_pass(1s); });
    const double per_second = static_cast<double>(nodes_[1].executed("evalsha") - before) / took.count();
    // A waiter polls at most 40 times a second. Each failed round is a claim, and perhaps a release.
    EXPECT_LT(per_second, count * 40 * 2);
    for (const Contender& each : waiters) EXPECT_FALSE(each.has_got_it());
    for (std::size_t i = 1; i < 3; ++i) nodes_[i].command({"DEL", "lock:k"});
    for (const Contender& each : waiters) EXPECT_TRUE(each.gets_it());
}

}  // namespace kunci::test::hand_off::on_three
