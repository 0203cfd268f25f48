// Readers on a Redlock. The node of the queue has a veto on them, or they would win the other nodes for ever.
#include <kunci/distributed_mutex.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>

#include "shared_bench.hpp"
#include "support/mentions.hpp"
#include "support/recording_observer.hpp"
#include "support/server_faults.hpp"
#include "support/thrown_by.hpp"
#include "three_nodes.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>
#include <memory>
#include <stdexcept>
#include <system_error>

namespace kunci::test::hand_off::readers_on_three {

class SharedRedlock : public ::testing::Test {
  protected:
    void start_regulars(const LockOptions& options, const Names& urls) {
        for (int i = 0; i < 3; ++i) regulars_.add(std::make_shared<Quorum>(nodes_.client(urls)), options);
        ASSERT_TRUE(regulars_.take_more_turns());
    }

    /// The client gets the lock twice, alone, and the regulars get it in between.
    void expect_turns(LockOperations& locks, const LockOptions& options) {
        for (int i = 0; i < 2; ++i) {
            ASSERT_TRUE(succeeds_by_polling([&] {
                std::error_code error;
                const auto guard = locks.try_lock("k", options, error);
                EXPECT_TRUE(guard ? regulars_.inside() == 0 : options.wait_timeout == TimeSpan{});
                return guard.has_value();
            }));
            ASSERT_TRUE(regulars_.take_more_turns());
        }
    }

    [[nodiscard]] Names relayed_urls() {
        for (std::size_t i = 0; i < 3; ++i) links_.emplace_back(nodes_[i].port());
        return {links_[0].url(), links_[1].url(), links_[2].url()};
    }
    /// Which node has the queue for a client with those URLs.
    [[nodiscard]] std::size_t link_of_queue() const {
        const auto lowest =
            std::ranges::min_element(links_, {}, [](const Relay& each) { return each.url(); });
        return static_cast<std::size_t>(lowest - links_.begin());
    }
    /// On that node, a release then takes two slow round trips, and the claim of a reader one. The other nodes
    /// need one fast round trip: a try does not wait for their votes once that node has refused.
    void let_claims_overtake_releases(std::chrono::milliseconds round_trip) {
        forget_scripts(nodes_[link_of_queue()]);
        for (std::size_t i = 0; i < 3; ++i)
            nodes_[i].command({"SCRIPT", "LOAD", kunci::detail::scripts::shared_claim.text});
        links_[link_of_queue()].delay(Relay::Way::to_client, round_trip, round_trip);
    }

    ThreeNodes nodes_;
    Quorum locks_ = nodes_.client();
    std::deque<Relay> links_;
    Regulars regulars_;
};

TEST_F(SharedRedlock, refuses_what_is_unsafe_before_anything_is_sent) {
    const auto refusal = [&](const LockOptions& options) {
        return thrown_by<std::invalid_argument>([&] { static_cast<void>(locks_.try_lock("k", options)); });
    };
    EXPECT_TRUE(mentions(refusal(one_of(2)).what(), "limit above 1"));
    EXPECT_TRUE(mentions(refusal(reading(one_of(2))).what(), "limit above 1"));
    EXPECT_TRUE(mentions(refusal(reading({.fencing = true})).what(), "no fencing token for a shared lock"));
    EXPECT_THROW(DistributedMutex(locks_, "k", one_of(2)), std::invalid_argument);
    DistributedMutex fenced{locks_, "k", {.fencing = true}};
    EXPECT_THROW(fenced.lock_shared(), std::invalid_argument);
    EXPECT_TRUE(nodes_.all([](const RedisServer& each) { return each.executed("zrange") == 0; }));
    EXPECT_TRUE(locks_.lock("k", reading(one_of(1, {.fencing = true}))).fencing_token());
}

TEST_F(SharedRedlock, serves_a_writer_between_the_readers_before_and_after_it) {
    LockGuard first = locks_.lock("k", reading());
    ASSERT_TRUE(nodes_.all_get_key());
    Queued<Quorum> waiters{nodes_[0]};
    waiters.add(nodes_.client(), polling);
    EXPECT_FALSE(locks_.try_lock("k", reading()).was_free())
        << repeat_if_stalled(100ms) << "the other nodes have room";
    for (int i = 0; i < 2; ++i) waiters.add(nodes_.client(), reading(polling));
    EXPECT_TRUE(first.release());
    ASSERT_TRUE(waiters[0].gets_it()) << repeat_if_stalled(100ms);
    waiters[0].let_go();
    EXPECT_TRUE(waiters[1].gets_it() && waiters[2].gets_it());
    EXPECT_TRUE(waiters.are_served());
    EXPECT_TRUE(nodes_.all(becomes_empty));
}

TEST_F(SharedRedlock, lets_in_a_writer_that_waits_and_one_that_only_tries) {
    start_regulars(reading(polling), nodes_.urls());
    expect_turns(locks_, patient);
    expect_turns(locks_, at_once);
}

TEST_F(SharedRedlock, lets_in_a_writer_without_hand_off) {
    start_regulars(reading(polling), nodes_.urls());
    Quorum locks{nodes_.urls(), {.operation_timeout = 10s, .hand_off = false}};
    expect_turns(locks, patient);
}

TEST_F(SharedRedlock, lets_in_a_reader_beside_writers) {
    start_regulars(polling, nodes_.urls());
    expect_turns(locks_, reading(patient));
}

TEST_F(SharedRedlock, lets_in_a_writer_though_the_node_of_the_queue_answers_last) {
    const Names urls = relayed_urls();
    Quorum locks = nodes_.client(urls);
    start_regulars(reading(polling), urls);
    links_[link_of_queue()].delay(Relay::Way::to_client, 30ms, 30ms);
    expect_turns(locks, patient);
}

TEST_F(SharedRedlock, lets_in_a_reader_that_overtakes_the_release_of_its_own_client) {
    RecordingObserver observer;
    Quorum locks = nodes_.client(relayed_urls(), {.operation_timeout = 10s, .observer = &observer});
    const LockToken writer = acquire_everywhere(locks, "k", {.ttl = 5min}, nodes_.servers());
    let_claims_overtake_releases(200ms);  // a reader awaits a veto for 250 ms
    ASSERT_TRUE(locks.release(writer));
    ASSERT_TRUE(locks.try_lock("k", reading()).was_free());
    // A refused reader would get in too: it awaits the release, and tries again.
    std::size_t attempts = 0;
    for (const auto& each : observer.seen()) {
        if (each.event.kind == Event::Kind::acquired) attempts = each.event.attempts;
    }
    EXPECT_EQ(attempts, 1U) << repeat_if_stalled(100ms);
}

TEST_F(SharedRedlock, lets_in_a_reader_right_after_a_writer_of_its_own_client_has_given_up) {
    Quorum locks = nodes_.client(relayed_urls());
    const LockGuard stays = locks_.lock("k", reading({.ttl = 5min}));
    ASSERT_TRUE(nodes_.all_get_key());
    {
        const Contender writer{locks, sleepy};
        ASSERT_TRUE(queue_reaches(nodes_[link_of_queue()], 1));
        let_claims_overtake_releases(50ms);
    }
    EXPECT_TRUE(locks.try_lock("k", reading()).was_free());
}

TEST_F(SharedRedlock, turn_replaces_its_reservation_on_a_slow_node_that_lacks_the_script) {
    const Names urls = relayed_urls();
    Quorum first = nodes_.client(urls);
    Quorum second = nodes_.client(urls);
    const RedisServer& node = nodes_[link_of_queue()];
    LockGuard holder = first.lock("k", {.ttl = 5min});
    ASSERT_TRUE(nodes_.all_get_key());
    const Contender writer{second};
    ASSERT_TRUE(queue_reaches(node, 1));
    forget_scripts(node);
    links_[link_of_queue()].delay(Relay::Way::to_client, 50ms, 50ms);
    ASSERT_TRUE(holder.release());
    ASSERT_TRUE(writer.gets_it());
    const auto is_reserved = [&] {
        return node.cli({"GET", "lock:k"}).ends_with(kunci::detail::scripts::waiter_suffix);
    };
    ASSERT_TRUE(poll_until([&] { return !is_reserved(); }, in_the_end));
    EXPECT_EQ(node.cli({"EXISTS", "lock:k"}), "1")
        << repeat_if_stalled(100ms) << "the reservation has expired";
}

TEST_F(SharedRedlock, lets_in_a_writer_though_the_node_of_the_queue_hangs) {
    start_regulars(reading(polling), nodes_.urls());
    nodes_[0].pause();
    expect_turns(locks_, patient);
    nodes_[0].resume();
}

TEST_F(SharedRedlock, lets_in_a_writer_though_the_node_of_the_queue_is_dead) {
    start_regulars(reading(polling), nodes_.urls());
    nodes_[0].kill();
    expect_turns(locks_, patient);
}

TEST_F(SharedRedlock, refuses_no_reader_for_a_node_of_the_queue_that_hangs_or_is_dead) {
    const LockGuard stays = locks_.lock("k", reading());
    auto other = nodes_.client();
    nodes_[0].pause();
    EXPECT_TRUE(locks_.try_lock("k", reading()).was_free());
    nodes_[0].kill();
    EXPECT_TRUE(other.try_lock("k", reading()).was_free());
}

TEST_F(SharedRedlock, lets_in_a_reader_though_a_leftover_is_on_the_node_of_the_queue) {
    nodes_[0].command({"SET", "lock:k", "leftover", "PX", "300000"});
    EXPECT_TRUE(locks_.try_lock("k", reading({.wait_timeout = in_the_end})).was_free());
    nodes_[0].command({"HSET", "lock:other", "no", "lock"});
    EXPECT_TRUE(locks_.try_lock("other", reading({.wait_timeout = in_the_end})).was_free());
}

}  // namespace kunci::test::hand_off::readers_on_three
