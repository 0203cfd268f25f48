#include <kunci/engine/protocol/release/follow_up_pace.hpp>
#include <kunci/engine/protocol/release/release_queue.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::protocol::release_queue_test {

using namespace std::chrono_literals;
using test::LeaseScript;

/// A lease that was granted by the first nodes, and refused by the others.
Lease with_keys(std::size_t keys, std::size_t nodes) {
    LeaseScript script{{.nodes = nodes}};
    script.lease.begin({});
    for (const Request& request : script.requests())
        script.answer(request, request.node < keys ? LeaseScript::ok() : LeaseScript::taken());
    return script.lease;
}

/// A lease whose acquire may still arrive on the first node, so that its release has follow-ups. The other nodes have
/// granted it.
Lease in_doubt(std::size_t nodes = 1) {
    LeaseScript script{{.nodes = nodes}};
    script.lease.begin({});
    for (const Request& request : script.requests()) {
        if (request.node != 0) script.answer(request, LeaseScript::ok());
    }
    script.lease.forget_requests();
    return script.lease;
}

/// A lease on three nodes that releases a token. No node is `confirmed` if the token was rebuilt from its strings.
Lease of_token(kunci::detail::NodeSet confirmed) {
    LeaseScript script{{.nodes = 3}};
    script.lease.release_known(script.now, script.now + 1s, {.key_on_nodes = {.confirmed = confirmed}});
    return script.lease;
}

struct Rig {
    /// The timeout makes the longest pause 100 ms.
    explicit Rig(std::size_t nodes) : queue{nodes, 1600ms} {}

    void add(Lease lease, std::size_t copies = 1) {
        lease.release(now, now + 30s, true);
        ReleaseQueue::Leases leases;
        for (std::size_t i = 0; i < copies; ++i) leases.try_emplace({++added}, lease);
        EXPECT_TRUE(queue.begin_batch(std::move(leases), now));
    }
    std::vector<Request> batch() {
        std::vector<Request> all;
        if (!queue.begin_batch({}, now)) return all;
        while (auto next = queue.next_request(now)) all.push_back(*std::move(next));
        return all;
    }
    const LockKey* answer(const Request& request, const Outcome& outcome = LeaseScript::integer(1)) {
        const ReleaseQueue::Progress progress = queue.on_outcome(request.node, request.id, outcome, now);
        return progress.may_be_free ? &progress.lease->key() : nullptr;
    }
    /// Sends all that is due. No release finds its key, so only follow-ups remain of the leases in doubt.
    void run_finding_no_key() {
        for (auto sent = batch(); !sent.empty(); sent = batch()) {
            for (const Request& request : sent) answer(request, LeaseScript::integer(0));
        }
    }
    /// Sends all that is due while node 0 is down. Returns how many requests went to that node.
    std::size_t run_without_first_node() {
        std::size_t failed = 0;
        for (auto sent = batch(); !sent.empty(); sent = batch()) {
            for (const Request& request : sent) {
                failed += request.node == 0 ? 1 : 0;
                answer(request, request.node == 0 ? LeaseScript::unreachable() : LeaseScript::integer(1));
            }
        }
        return failed;
    }
    /// The same, and again after a pause, when all leases are due.
    void run_twice_without_first_node() {
        run_without_first_node();
        now += 100ms;
        run_without_first_node();
    }

    TimePoint now{1h};
    std::uint64_t added = 0;
    ReleaseQueue queue;
};

TEST(ReleaseQueueTest, hands_back_a_released_lease_and_then_has_no_work) {
    Rig rig{1};
    rig.add(with_keys(1, 1));
    const LockKey* key = rig.answer(rig.batch().at(0));
    ASSERT_NE(key, nullptr);
    EXPECT_EQ(key->view(), "lock:k");
    EXPECT_EQ(rig.queue.take_finished().size(), 1U);
    EXPECT_FALSE(rig.queue.begin_batch({}, rig.now));
}

TEST(ReleaseQueueTest, widens_its_window_with_replies_and_narrows_it_without) {
    Rig rig{1};
    rig.add(with_keys(1, 1), 20);
    const auto first = rig.batch();
    ASSERT_EQ(first.size(), 1U);
    EXPECT_EQ(rig.queue.wake_at(), TimePoint::max());
    rig.answer(first[0]);
    const auto second = rig.batch();
    ASSERT_EQ(second.size(), 2U);
    for (const Request& request : second) rig.answer(request, LeaseScript::unreachable());
    EXPECT_EQ(rig.batch().size(), 1U);
}

TEST(ReleaseQueueTest, ends_a_batch_at_its_limit_and_lets_a_new_lease_go_first) {
    Rig rig{3};
    rig.add(with_keys(3, 3), 200);
    std::size_t sent = 0;
    for (; const auto request = rig.queue.next_request(rig.now); ++sent) rig.answer(*request);
    EXPECT_EQ(sent, ReleaseQueue::max_batch);
    EXPECT_LE(rig.queue.wake_at(), rig.now);
    Lease other{LockKey{"lock:", "k"}, "other", {.nodes = 3}, 1};
    other.begin({});
    (void)other.next_request(rig.now);
    other.forget_requests();
    rig.add(other);
    EXPECT_TRUE(test::line_of(rig.batch().at(0).command).ends_with(" other"));
}

TEST(ReleaseQueueTest, asks_a_silent_node_once_a_pause_and_delays_no_other) {
    Rig rig{3};
    rig.add(with_keys(3, 3));
    ASSERT_EQ(rig.run_without_first_node(), 1U);
    rig.add(with_keys(3, 3), 10);
    const auto sent = rig.batch();
    EXPECT_EQ(sent.size(), 20U);
    for (const Request& request : sent) rig.answer(request);
    EXPECT_EQ(rig.queue.rest(), rig.now + 100ms);
    rig.now += 100ms;
    const auto probes = rig.batch();
    ASSERT_EQ(probes.size(), 1U);
    rig.answer(probes[0]);
    EXPECT_EQ(rig.batch().size(), 10U);
}

TEST(ReleaseQueueTest, sends_what_is_due_in_that_order_and_sleeps_until_the_next) {
    Rig rig{1};
    rig.queue.hurry();  // no window
    const TimePoint start = rig.now;
    for (const char* token : {"early", "late"}) {
        LeaseScript script{{}, token};
        script.acquire();
        rig.add(script.lease);
        rig.answer(rig.batch().at(0), LeaseScript::unreachable());
        rig.now += 10ms;
    }
    EXPECT_EQ(rig.queue.wake_at(), start + ReleaseBackoff::shortest);
    rig.now += 1s;
    const auto sent = rig.batch();
    ASSERT_EQ(sent.size(), 2U);
    EXPECT_TRUE(test::line_of(sent[0].command).ends_with(" early"));
    EXPECT_EQ(rig.queue.wake_at(), TimePoint::max());
}

TEST(ReleaseQueueTest, is_urgent_until_each_release_has_had_an_answer) {
    Rig rig{1};
    rig.add(in_doubt(), 2);
    for (int i = 0; i < 2; ++i) {
        EXPECT_TRUE(rig.queue.is_urgent());
        rig.answer(rig.batch().at(0), LeaseScript::integer(0));
    }
    EXPECT_FALSE(rig.queue.is_urgent());
    rig.now = rig.queue.wake_at();
    rig.answer(rig.batch().at(0), LeaseScript::unreachable());
    EXPECT_TRUE(rig.queue.is_urgent());
}

TEST(ReleaseQueueTest, drops_the_excess_of_leases_whose_keys_on_silent_nodes_are_only_assumed) {
    Rig rig{3};
    rig.add(of_token({}), ReleaseQueue::most_for_silent_nodes + 7);
    rig.add(with_keys(3, 3), 5);  // these do not count
    rig.run_twice_without_first_node();
    const ReleaseQueue::Leases dropped = rig.queue.take_finished();
    EXPECT_EQ(dropped.size(), 7U);
    for (const auto& [position, lease] : dropped)
        EXPECT_LT(position.number, 200U) << "it is not among the oldest";
}

TEST(ReleaseQueueTest, drops_no_lease_that_may_lock_others_out) {
    Rig rig{1};
    rig.add(with_keys(1, 1), ReleaseQueue::most_for_silent_nodes + 7);
    rig.run_twice_without_first_node();
    EXPECT_TRUE(rig.queue.take_finished().empty());
}

TEST(ReleaseQueueTest, drops_no_lease_that_a_silent_node_has_granted_or_may_still_grant) {
    for (const Lease& lease :
         {with_keys(3, 3), in_doubt(3), of_token(with_keys(3, 3).key_on_nodes().confirmed)}) {
        Rig rig{3};
        rig.add(lease, ReleaseQueue::most_for_silent_nodes + 7);
        rig.run_twice_without_first_node();
        EXPECT_TRUE(rig.queue.take_finished().empty());
    }
}

TEST(ReleaseQueueTest, drops_the_excess_of_follow_ups_for_a_node_that_has_fallen_silent) {
    Rig rig{3};
    rig.add(in_doubt(3), ReleaseQueue::most_for_silent_nodes + 7);
    rig.run_finding_no_key();
    rig.now += 1s;
    rig.answer(rig.queue.next_request(rig.now).value(), LeaseScript::unreachable());
    EXPECT_TRUE(rig.batch().empty());
    EXPECT_EQ(rig.queue.take_finished().size(), 6U) << "the release that has failed is no follow-up any more";
}

TEST(ReleaseQueueTest, drops_nothing_on_a_silent_node_for_the_follow_ups_of_another) {
    Rig rig{3};
    rig.add(in_doubt(3), ReleaseQueue::most_for_silent_nodes + 7);
    rig.run_finding_no_key();
    rig.add(of_token({}));
    for (int round = 0; round < 2; ++round, rig.now += 100ms) {
        for (const Request& request : rig.batch())
            rig.answer(request, request.node == 1 ? LeaseScript::unreachable() : LeaseScript::integer(0));
    }
    EXPECT_TRUE(rig.queue.take_finished().empty());
}

TEST(ReleaseQueueTest, calls_a_node_backlogged_after_many_releases_and_a_stall_and_until_its_first_reply) {
    Rig rig{3};
    rig.add(in_doubt(3), ReleaseQueue::most_for_silent_nodes - 1);
    rig.run_without_first_node();
    const TimePoint stalled_at = rig.now + ReleaseQueue::shortest_stall;
    EXPECT_TRUE(rig.queue.backlogged_nodes(stalled_at).empty());
    rig.add(in_doubt(3), 2);  // so that the limit is still reached after one reply
    rig.run_without_first_node();
    EXPECT_TRUE(rig.queue.backlogged_nodes(stalled_at - 1ns).empty());
    EXPECT_EQ(rig.queue.backlogged_nodes(stalled_at), kunci::detail::NodeSet::of(0));
    rig.now = stalled_at;
    rig.answer(rig.batch().at(0), LeaseScript::integer(0));
    EXPECT_TRUE(rig.queue.backlogged_nodes(rig.now).empty());
}

TEST(ReleaseQueueTest, calls_no_node_backlogged_once_its_keys_have_expired) {
    Rig rig{3};
    rig.add(in_doubt(3), ReleaseQueue::most_for_silent_nodes);
    rig.run_without_first_node();
    rig.now += 1min;
    rig.run_without_first_node();
    EXPECT_EQ(rig.queue.take_finished().size(), ReleaseQueue::most_for_silent_nodes);
    EXPECT_TRUE(rig.queue.backlogged_nodes(rig.now).empty());
}

/// The first node is silent, and has so long a backlog that its leases skip one pause.
class LongBacklog : public ::testing::Test {
  protected:
    static constexpr std::size_t leases = ReleaseQueue::most_per_pause + 300;

    LongBacklog() {
        rig_.add(with_keys(1, 3), leases);
        rig_.run_without_first_node();
        rig_.now += 200ms;
        probes_ = rig_.batch();
    }

    Rig rig_{3};
    std::vector<Request> probes_;
};

TEST_F(LongBacklog, skips_a_pause_but_not_once_the_node_replies) {
    ASSERT_EQ(probes_.size(), 1U);
    EXPECT_EQ(rig_.queue.wake_at(), rig_.now + 200ms);
    rig_.answer(probes_[0]);
    EXPECT_EQ(rig_.batch().size(), SilentNodes::most_without_answer);
}

TEST_F(LongBacklog, delays_no_release_on_the_other_nodes) {
    constexpr std::size_t burst = 3 * SilentNodes::most_without_answer;
    rig_.add(with_keys(3, 3), burst);
    ASSERT_TRUE(rig_.queue.is_urgent());
    rig_.run_without_first_node();
    EXPECT_FALSE(rig_.queue.is_urgent());
}

TEST(ReleaseQueueTest, reports_a_free_lock_at_the_first_reply_and_when_a_follow_up_finds_the_key) {
    Rig rig{1};
    rig.add(in_doubt());
    const auto is_free_after = [&](const Outcome& outcome) {
        rig.now += 1s;
        return rig.answer(rig.batch().at(0), outcome) != nullptr;
    };
    EXPECT_FALSE(is_free_after(LeaseScript::unreachable()));
    EXPECT_TRUE(is_free_after(LeaseScript::integer(0)));
    EXPECT_FALSE(is_free_after(LeaseScript::integer(0)));
    EXPECT_TRUE(is_free_after(LeaseScript::integer(1)));
}

TEST(ReleaseQueueTest, reports_no_free_lock_for_a_failed_round) {
    Rig rig{3};
    rig.add(with_keys(1, 3));
    const auto sent = rig.batch();
    ASSERT_FALSE(sent.empty());
    for (const Request& request : sent) EXPECT_EQ(rig.answer(request), nullptr);
}

TEST(ReleaseQueueTest, pauses_follow_ups_after_a_slow_one_but_no_first_release) {
    Rig rig{1};
    rig.add(in_doubt());
    rig.answer(rig.batch().at(0), LeaseScript::integer(0));
    ASSERT_TRUE(rig.batch().empty());
    rig.now = rig.queue.wake_at();
    const Request follow_up = rig.batch().at(0);
    rig.now += 20ms;
    rig.answer(follow_up, LeaseScript::integer(0));
    const TimePoint end_of_pause = rig.now + 80ms;
    // This lease has its first follow-up release due after 50 ms.
    rig.add(in_doubt());
    rig.answer(rig.batch().at(0), LeaseScript::integer(0));
    EXPECT_EQ(rig.queue.wake_at(), end_of_pause);
    rig.now = end_of_pause - 1ns;
    EXPECT_TRUE(rig.batch().empty());
    rig.now = end_of_pause;
    EXPECT_EQ(rig.batch().size(), 1U);
}

TEST(ReleaseQueueTest, gives_every_lease_one_last_try_regardless_of_window_and_pauses) {
    for (const std::size_t nodes : {1U, 3U}) {
        Rig rig{nodes};
        rig.add(with_keys(nodes, nodes), 5);
        rig.run_without_first_node();
        rig.queue.stop(rig.now);
        const auto sent = rig.batch();
        ASSERT_EQ(sent.size(), 5U);
        EXPECT_EQ(rig.answer(sent[0]), nullptr);  // nobody is left to be told
        for (std::size_t i = 1; i < sent.size(); ++i) rig.answer(sent[i], LeaseScript::unreachable());
        EXPECT_EQ(rig.queue.rest(), std::nullopt);
        EXPECT_FALSE(rig.queue.begin_batch({}, rig.now));
    }
}

TEST(ReleaseQueueTest, ends_the_last_round_soon_unless_a_lease_may_lock_others_out) {
    for (const std::size_t keys : {1U, 2U}) {
        Rig rig{3};
        rig.add(with_keys(keys, 3));
        rig.queue.stop(rig.now);
        ASSERT_FALSE(rig.batch().empty());
        const TimePoint end = rig.now + (keys == 1 ? ReleaseQueue::shortest_last_round : 1600ms);
        EXPECT_EQ(rig.queue.wake_at(), end);
        EXPECT_TRUE(rig.queue.awaits_outcomes(end - 1ns));
        EXPECT_FALSE(rig.queue.awaits_outcomes(end));
    }
}

TEST(ReleaseQueueTest, ends_the_last_round_by_a_given_time_but_always_leaves_it_some) {
    for (const Duration left : {-1000ms, 300ms}) {
        Rig rig{3};
        rig.add(with_keys(2, 3));
        rig.queue.stop(rig.now, rig.now + left);
        ASSERT_FALSE(rig.batch().empty());
        EXPECT_EQ(rig.queue.wake_at(), rig.now + std::max(left, ReleaseQueue::shortest_last_round));
    }
}

TEST(FollowUpPaceTest, pauses_four_times_as_long_as_follow_ups_took_up_to_a_limit) {
    const TimePoint sent{1h};
    FollowUpPace pace{100ms};
    pace.note_follow_up(sent, sent + 10ms);
    EXPECT_EQ(pace.pauses_until(), sent + 50ms);
    pace.note_follow_up(sent, sent + 11ms);  // it overlaps with the first but for 1 ms
    EXPECT_EQ(pace.pauses_until(), sent + 54ms);
    pace.note_follow_up(sent + 1s, sent + 2s);
    EXPECT_EQ(pace.pauses_until(), sent + 2100ms);
}

}  // namespace kunci::detail::protocol::release_queue_test
