// A `BatchMutex` on each deployment, under faults.
#include <kunci/batch_mutex.hpp>

#include "support/batch_crowd.hpp"
#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/repeat_if_stalled.hpp"
#include "support/sentinel_group.hpp"
#include "support/server_faults.hpp"
#include "three_nodes.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <future>
#include <mutex>
#include <stop_token>
#include <thread>
#include <vector>

namespace kunci::test::batches {

using namespace std::chrono_literals;

class Batches : public ::testing::Test {
  protected:
    std::atomic<std::size_t> entries_{0};
};

TEST_F(Batches, of_two_clients_go_on_through_cut_links_lost_replies_and_a_pause_beyond_the_ttl) {
    RedisServer server;
    Relay relay{server.port()};
    Locks one = client(relay, {.operation_timeout = 200ms});
    Locks other = client(server, {.operation_timeout = 200ms});
    const BatchCrowd first{one, entries_, 600ms};
    const BatchCrowd second{other, entries_, 600ms};
    const auto both_go_on = [&] { return first.goes_on() && second.goes_on(); };
    ASSERT_TRUE(both_go_on());
    relay.cut();
    ASSERT_TRUE(both_go_on());
    relay.drop_replies(3);
    ASSERT_TRUE(both_go_on());
    forget_scripts(server);
    ASSERT_TRUE(both_go_on());
    server.pause();
    let_pass(700ms);
    server.resume();
    EXPECT_TRUE(both_go_on());
}

TEST_F(Batches, on_a_redlock_go_on_without_the_server_of_the_queue) {
    const hand_off::ThreeNodes nodes;
    auto one = nodes.client();
    auto other = nodes.client();
    const BatchCrowd first{one, entries_, 3s};
    const BatchCrowd second{other, entries_, 3s};
    ASSERT_TRUE(first.goes_on() && second.goes_on());
    nodes[0].kill();
    EXPECT_TRUE(first.goes_on() && second.goes_on());
}

// One client each, because a failover may lose a lock, and so allow a second holder.
TEST_F(Batches, go_on_after_a_failover_by_sentinel) {
    SentinelGroup group;
    Locks locks = client(group.url());
    const BatchCrowd crowd{locks, entries_, 3s};
    ASSERT_TRUE(crowd.goes_on());
    group.master().kill();
    EXPECT_TRUE(crowd.goes_on());
}

TEST_F(Batches, go_on_while_their_slot_moves) {
    Cluster cluster;
    Locks locks = client(cluster.url());
    const BatchCrowd crowd{locks, entries_, 3s};
    ASSERT_TRUE(crowd.goes_on());
    const int slot = kunci::detail::hash_slot_of("lock:k");
    cluster.open_slot(slot, cluster.master_beside(cluster.master_of_slot(slot)));
    cluster.close_slot(slot);
    EXPECT_TRUE(crowd.goes_on());
}

TEST_F(Batches, of_one_client_leave_gaps_for_a_plain_set) {
    const RedisServer server;
    Locks locks = client(server);
    const BatchCrowd crowd{locks, entries_};
    for (int round = 0; round < 2; ++round) {
        ASSERT_TRUE(crowd.goes_on());
        const auto gets_in = [&] {
            return server.command({"SET", "lock:k", "other", "NX", "PX", "20"}).text() == "OK";
        };
        EXPECT_TRUE(poll_until(gets_in, 3s + slack, 50ms)) << repeat_if_stalled(10ms);
    }
}

TEST_F(Batches, tell_each_waiter_that_the_server_is_dead) {
    RedisServer server;
    Locks locks = client(server);
    BatchMutex mutex{locks, "k", {.wait_timeout = 200ms}};
    server.kill();
    std::vector<std::future<void>> waits(8);
    for (auto& each : waits) each = std::async(std::launch::async, [&] { mutex.lock(); });
    for (auto& each : waits) EXPECT_THROW(each.get(), ConnectionError);
}

/// A rival holds the lock "k". The client under test reaches the server through a relay, which can delay its replies.
class BatchesBehindRelay : public ::testing::Test {
  protected:
    const RedisServer server_;
    Relay relay_{server_.port()};
    Locks rival_ = client(server_);
    const LockToken held_ = rival_.acquire("k", {.ttl = 1h});
};

TEST_F(BatchesBehindRelay, give_a_far_server_the_time_to_say_that_the_lock_is_busy) {
    Locks locks = client(relay_);
    warm_up(locks);
    relay_.delay(Relay::Way::to_client, 400ms, 400ms);
    std::stop_source cancel;
    BatchMutex mutex{locks, "k", {.cancel = cancel.get_token()}};
    const std::jthread patient{[&] { EXPECT_THROW(mutex.lock(), WaitCancelled); }};
    EXPECT_TRUE(poll_until([&] { return rival_.holders("k").waiters == 1U; }, 20s));
    EXPECT_NO_THROW(EXPECT_FALSE(mutex.try_lock_for(50ms))) << repeat_if_stalled(1s);
    cancel.request_stop();
}

TEST_F(BatchesBehindRelay, get_an_answer_from_a_far_server_though_all_waits_are_shorter_than_a_round_trip) {
    relay_.delay(Relay::Way::to_client, 400ms, 400ms);
    Locks locks = client(relay_, {.operation_timeout = 10s});
    ASSERT_TRUE(locks.try_lock("other").was_free());
    BatchMutex mutex{locks, "k"};
    std::atomic<bool> has_answer = false;
    std::vector<std::jthread> requests(4);
    for (std::jthread& each : requests) {
        each = std::jthread{[&](const std::stop_token& stop) {
            while (!stop.stop_requested()) {
                try {
                    EXPECT_FALSE(mutex.try_lock_for(100ms));
                    has_answer = true;
                } catch (const ConnectionError&) {
                    continue;  // this thread has asked for all, and its limit was too short for the answer
                }
            }
        }};
    }
    EXPECT_TRUE(poll_until([&] { return has_answer.load(); }, 40s));
}

TEST_F(BatchesBehindRelay, do_not_take_a_server_for_far_because_of_one_slow_refusal) {
    Locks locks = client(relay_, {.operation_timeout = 30s});
    warm_up(locks);
    std::stop_source cancel;
    BatchMutex mutex{locks, "k", {.cancel = cancel.get_token()}};
    const std::jthread patient{[&] { EXPECT_THROW(mutex.lock(), WaitCancelled); }};
    EXPECT_TRUE(poll_until([&] { return rival_.holders("k").waiters == 1U; }, 20s));
    const LockToken other = rival_.acquire("other", {.ttl = 1h});
    relay_.delay(Relay::Way::to_client, 2s, 2s);
    EXPECT_FALSE(locks.try_lock("other").was_free());
    // The same delay now looks like a server that hangs.
    EXPECT_THROW(static_cast<void>(mutex.try_lock_for(200ms)), ConnectionError) << repeat_if_stalled(1s);
    cancel.request_stop();
}

TEST_F(BatchesBehindRelay, do_not_take_a_server_for_far_because_of_a_slow_first_grant) {
    Locks locks = client(relay_, {.operation_timeout = 30s});
    relay_.delay(Relay::Way::to_client, 2s, 2s);
    const LockToken slow = locks.acquire("slow", {.ttl = 1h});
    relay_.heal();
    const LockToken quick = locks.acquire("quick", {.ttl = 1h});
    // The same delay now looks like a server that hangs.
    relay_.delay(Relay::Way::to_client, 2s, 2s);
    const std::size_t requests = relay_.requests();
    std::stop_source cancel;
    BatchMutex mutex{locks, "k", {.cancel = cancel.get_token()}};
    const std::jthread patient{[&] { EXPECT_THROW(mutex.lock(), WaitCancelled); }};
    EXPECT_TRUE(poll_until([&] { return relay_.requests() > requests; }, 20s));
    EXPECT_THROW(static_cast<void>(mutex.try_lock_for(200ms)), ConnectionError) << repeat_if_stalled(400ms);
    cancel.request_stop();
}

TEST_F(Batches, let_threads_take_two_mutexes_by_a_scoped_lock) {
    const RedisServer server;
    Locks locks = client(server);
    BatchMutex a{locks, "a"};
    BatchMutex b{locks, "b"};
    int transfers = 0;
    const auto transfer = [&](BatchMutex& from, BatchMutex& to) {
        for (int i = 0; i < 10; ++i) {
            const std::scoped_lock both{from, to};
            ++transfers;
        }
    };
    {
        const std::jthread one_way{[&] { transfer(a, b); }};
        const std::jthread same_way{[&] { transfer(a, b); }};
        transfer(b, a);
    }
    EXPECT_EQ(transfers, 30);
}

}  // namespace kunci::test::batches
