// What waiting writes, how dead entries leave, and how the queue moves to a new master.

#include "hand_off_bench.hpp"
#include "support/sentinel_group.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <string>

namespace kunci::test::hand_off::upkeep {

TEST(QueueUpkeep, most_polls_write_nothing) {
    const RedisServer server;
    server.command({"SET", "lock:k", "foreign"});
    const Queued waiters{server, 1, polling};
    double writes = 0;
    const std::chrono::duration<double> took = time_of([&] {
        const std::size_t before = server.writes();
        EXPECT_TRUE(poll_until([&] { return server.executed("zscore") >= 50; }, in_the_end));
        writes = static_cast<double>(server.writes() - before);
    });
    // The three keys get their longer life once.
    EXPECT_LE(writes, 3 + 1 + took.count()) << repeat_if_stalled(200ms);
    EXPECT_EQ(queue_on(server).size(), 1U);
}

TEST(QueueUpkeep, polls_need_no_right_beyond_the_documented_keys) {
    const RedisServer server;
    server.command({"ACL", "SETUSER", "app", "on", ">secret", "+@all", "~lock:k", "~waiters:{lock:k}",
                    "~waiters-order:{lock:k}", "~waiters-alive:{lock:k}"});
    server.command({"ACL", "SETUSER", "app", "allchannels"});  // Redis 6.0 refuses it, and needs none
    const LockGuard guard = client(server).lock("k");
    Queued waiters{server};
    waiters.add(client(scheme() + "app:secret@127.0.0.1:" + std::to_string(server.port())), polling);
    EXPECT_TRUE(texts_of(server.command({"ACL", "LOG"})).empty());
}

TEST(QueueUpkeep, overdue_entries_leave_from_any_place) {
    const RedisServer server;
    server.command({"SET", "lock:k", "foreign"});
    const Queued waiters{server, 2, polling};
    const Names living = queue_on(server);
    const std::string order = "waiters-order:{lock:k}";
    const std::string between = std::to_string(std::stod(server.cli({"ZSCORE", order, living.at(0)})) + 1);
    const Names tickets{"1", between, "4000000000000000"};
    RawClient writer = server.control();
    for (std::size_t i = 0; i < 450; ++i) {
        const std::string name = "dead" + std::to_string(i);
        writer.command({"HSET", "waiters-alive:{lock:k}", name, "1 1000"});
        writer.command({"ZADD", order, tickets[i % 3], name});
    }
    EXPECT_TRUE(poll_until([&] { return queue_on(server) == living; }, 2 * in_the_end));
    EXPECT_EQ(server.cli({"HLEN", "waiters-alive:{lock:k}"}), "2");
}

TEST(QueueUpkeep, order_survives_a_master_that_takes_no_writes_for_a_while) {
    const RedisServer server;
    auto holder = client(server);
    const LockToken held = holder.acquire("k", sleepy);
    Queued waiters{server, 4, polling};
    ASSERT_TRUE(channels_reach(server, 4));
    server.command({"CONFIG", "SET", "min-replicas-to-write", "1"});
    EXPECT_TRUE(poll_until([&] { return queue_on(server).empty(); }, 3 * in_the_end));  // the keys expire
    server.command({"CONFIG", "SET", "min-replicas-to-write", "0"});
    EXPECT_TRUE(queue_reaches(server, 4));
    EXPECT_TRUE(holder.release(held));
    EXPECT_TRUE(waiters.are_served_in_order());
}

/// A load balancer leads to the master. It leaves the open connections where they are.
class QueueBehindBalancer : public ::testing::Test {
  protected:
    void switch_master() {
        Replicas::await_sync(servers_[0], 1);
        servers_[1].command({"REPLICAOF", "NO", "ONE"});
        balancer_.lead_to(servers_[1].port());
        servers_[0].command({"REPLICAOF", "127.0.0.1", std::to_string(servers_[1].port())});
    }

    Replicas servers_{1};
    Relay balancer_{servers_[0].port()};
    LockToken held_ = client(balancer_).acquire("k", sleepy);
    Queued<> waiters_{servers_[0]};
};

TEST_F(QueueBehindBalancer, waiters_move_to_the_new_master_in_their_order) {
    for (int i = 0; i < 5; ++i) waiters_.add(client(balancer_), polling);
    const Names before = queue_on(servers_[0]);
    switch_master();
    servers_[1].command({"DEL", "waiters:{lock:k}", "waiters-order:{lock:k}", "waiters-alive:{lock:k}"});
    EXPECT_TRUE(poll_until([&] { return queue_on(servers_[1]) == before; }, in_the_end));
    EXPECT_TRUE(channels_reach(servers_[1], 5));
    EXPECT_TRUE(client(balancer_).release(held_));
    EXPECT_TRUE(waiters_.are_served_in_order());
}

TEST_F(QueueBehindBalancer, order_survives_a_release_before_the_waiters_have_moved) {
    for (int i = 0; i < 5; ++i) waiters_.add(client(balancer_), polling);
    switch_master();
    EXPECT_TRUE(client(balancer_).release(held_));
    EXPECT_TRUE(waiters_.are_served_in_order());
}

}  // namespace kunci::test::hand_off::upkeep
