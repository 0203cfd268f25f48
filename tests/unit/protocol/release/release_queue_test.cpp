// When the background sends the releases that a node is owed, and how many it keeps.
#include <kunci/engine/protocol/release/follow_up_pace.hpp>
#include <kunci/engine/protocol/release/owed_releases.hpp>

#include "support/background_script.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace kunci::detail::protocol::release_queue_test {

using namespace std::chrono_literals;
using test::LeaseScript;

/// Makes a lease with a given token.
using Kind = std::function<Lease(const std::string& token)>;

/// Granted by the first nodes, and refused by the others.
Kind with_keys(std::size_t keys, std::size_t nodes) {
    return [=](const std::string& token) {
        LeaseScript script{{.nodes = nodes}, token};
        script.lease.begin({});
        for (const Request& request : script.requests())
            script.answer(request, request.node < keys ? LeaseScript::ok() : LeaseScript::taken());
        return script.lease;
    };
}

/// The acquire may still arrive on the first node, so its release has follow-ups. The other nodes have granted it.
Kind in_doubt(std::size_t nodes = 1) {
    return [=](const std::string& token) {
        LeaseScript script{{.nodes = nodes}, token};
        script.lease.begin({});
        for (const Request& request : script.requests()) {
            if (request.node != 0) script.answer(request, LeaseScript::ok());
        }
        return script.lease;
    };
}

/// A token whose release has failed on the first `failed` of three nodes. No node is `confirmed` if the token was
/// rebuilt from its strings.
Kind of_token(NodeSet confirmed, std::size_t failed = 1) {
    return [=](const std::string& token) {
        LeaseScript script{{.nodes = 3}, token};
        script.lease.release_known(script.now, script.now + 1s, {.key_on_nodes = {.confirmed = confirmed}});
        for (const Request& request : script.requests())
            script.answer(request,
                          request.node < failed ? LeaseScript::unreachable() : LeaseScript::integer(1));
        return script.lease;
    };
}

struct Rig : test::BackgroundScript {
    /// The timeout makes the pause of a silent node 100 ms.
    explicit Rig(std::size_t nodes) : BackgroundScript{nodes, 1600ms} {}

    void add(const Kind& kind, std::size_t copies = 1) {
        for (std::size_t i = 0; i < copies; ++i) BackgroundScript::add(kind("t" + std::to_string(++added)));
    }
    /// Returns whether the lock may be free.
    bool answer(const Request& request, const Outcome& outcome = LeaseScript::integer(1)) {
        return BackgroundScript::answer(request, outcome).may_be_free;
    }
    /// Sends all that is due. The other nodes release their keys. Returns how many requests went to the first.
    std::size_t run_while_first_node_says(const Outcome& outcome) {
        std::size_t asked = 0;
        run([&](const Request& request) {
            asked += request.node == 0 ? 1 : 0;
            return request.node == 0 ? outcome : LeaseScript::integer(1);
        });
        return asked;
    }
    std::size_t run_without_first_node() { return run_while_first_node_says(LeaseScript::unreachable()); }

    std::size_t added = 0;
};

bool is_of_token(const Request& request, const std::string& token) {
    return test::line_of(request.command).ends_with(" " + token);
}

// ---- one node's queue ----

TEST(ReleaseQueueTest, has_no_work_once_the_lease_is_released) {
    Rig rig{1};
    rig.add(with_keys(1, 1));
    EXPECT_TRUE(rig.answer(rig.requests().at(0)));
    EXPECT_FALSE(rig.owed.has_work(rig.now));
}

TEST(ReleaseQueueTest, widens_its_window_with_replies_and_narrows_it_without) {
    Rig rig{1};
    rig.add(with_keys(1, 1), 20);
    const auto first = rig.requests();
    ASSERT_EQ(first.size(), 1U);
    EXPECT_EQ(rig.owed.wake_at(), TimePoint::max());
    rig.answer(first[0]);
    const auto second = rig.requests();
    ASSERT_EQ(second.size(), 2U);
    for (const Request& request : second) rig.answer(request, LeaseScript::unreachable());
    EXPECT_EQ(rig.requests().size(), 1U);
}

TEST(ReleaseQueueTest, sends_a_far_node_twice_as_much_with_each_round_trip) {
    constexpr std::size_t least = ReleaseQueue::least_window_in_redlock;
    Rig rig{3};
    rig.add(with_keys(1, 3), 8 * least);
    std::vector<std::size_t> rounds;
    for (auto sent = rig.requests(); rounds.size() < 3; rig.now += 150ms) {
        rounds.push_back(sent.size());
        Rig::Requests next;
        for (const Request& request : sent) {
            rig.answer(request);
            for (Request& more : rig.requests()) next.push_back(std::move(more));
        }
        sent = std::move(next);
    }
    EXPECT_EQ(rounds, (std::vector{least, 2 * least, 4 * least}));
}

TEST(ReleaseQueueTest, asks_a_node_that_is_silent_or_refuses_once_a_pause_and_delays_no_other) {
    for (const Outcome& trouble : {LeaseScript::unreachable(), LeaseScript::error("LOADING the dataset")}) {
        Rig rig{3};
        rig.add(with_keys(3, 3));
        ASSERT_EQ(rig.run_while_first_node_says(trouble), 1U);
        rig.add(with_keys(3, 3), 10);
        EXPECT_EQ(rig.run_while_first_node_says(trouble), 0U);
        EXPECT_EQ(rig.owed.size(), 11U);
        EXPECT_EQ(rig.owed.wake_at(), rig.now + 100ms);
        rig.now += 100ms;
        const auto probes = rig.requests();
        ASSERT_EQ(probes.size(), 1U);
        rig.answer(probes[0]);
        EXPECT_EQ(rig.requests().size(), 10U);
    }
}

TEST(ReleaseQueueTest, sends_the_text_of_a_script_before_the_rest_of_a_backlog) {
    Rig rig{3};
    rig.add(with_keys(1, 3), 200);
    rig.run_without_first_node();
    rig.now += 100ms;
    rig.answer(rig.requests().at(0), LeaseScript::no_script());
    rig.now += 100ms;
    EXPECT_EQ(rig.requests().at(0).command[0], "EVAL");
}

TEST(ReleaseQueueTest, does_not_pause_a_node_for_a_request_that_was_lost_before_it_answered) {
    Rig rig{3};
    rig.add(with_keys(1, 3), 2);
    const auto sent = rig.requests();
    rig.now += 1ms;
    rig.answer(sent.at(1));
    rig.answer(sent.at(0), LeaseScript::unreachable());
    rig.add(with_keys(1, 3), 2);
    EXPECT_EQ(rig.requests().size(), 2U);
}

TEST(ReleaseQueueTest, does_not_pause_a_single_server_of_which_a_part_fails) {
    Rig rig{1};
    rig.add(with_keys(1, 1), 10);
    rig.run([](const Request& request) {
        return is_of_token(request, "t10") ? LeaseScript::integer(1) : LeaseScript::unreachable();
    });
    EXPECT_EQ(rig.owed.size(), 9U);
}

TEST(ReleaseQueueTest, is_not_slowed_down_by_errors_about_some_keys_or_some_masters_of_a_cluster) {
    for (const std::size_t nodes : {1U, 3U}) {
        Rig rig{nodes};
        rig.add(with_keys(1, nodes), 100);
        const char* error = nodes == 1 ? "NOREPLICAS Not enough good replicas" : "NOPERM No permissions";
        EXPECT_EQ(rig.run_while_first_node_says(LeaseScript::error(error)), 100U);
        rig.add(with_keys(1, nodes), 30);
        EXPECT_EQ(rig.requests().size(), 30U);
    }
}

TEST(ReleaseQueueTest, sends_what_is_due_in_that_order_and_sleeps_until_the_next) {
    Rig rig{1};
    rig.owed.hurry();  // no window
    const TimePoint start = rig.now;
    for (int i = 0; i < 2; ++i, rig.now += 10ms) {
        rig.add(with_keys(1, 1));
        rig.run_without_first_node();
    }
    EXPECT_EQ(rig.owed.wake_at(), start + times::shortest_release_pause);
    rig.now += 1s;
    const auto sent = rig.requests();
    ASSERT_EQ(sent.size(), 2U);
    EXPECT_TRUE(is_of_token(sent[0], "t1"));
    EXPECT_EQ(rig.owed.wake_at(), TimePoint::max());
}

TEST(ReleaseQueueTest, sends_first_what_a_caller_has_met_on_a_silent_node) {
    Rig rig{3};
    rig.add(with_keys(1, 3), 200);
    Lease wanted{LockKey{"lock:", "wanted"}, "mine", {.nodes = 3}, 1};
    wanted.begin({});
    static_cast<void>(wanted.next_request(rig.now));
    rig.BackgroundScript::add(wanted);
    rig.run_without_first_node();
    rig.owed.put_first("lock:wanted", NodeSet::of(0), rig.now);
    EXPECT_TRUE(is_of_token(rig.requests().at(0), "mine"));
}

TEST(ReleaseQueueTest, repeats_a_failed_release_at_once_after_a_failover) {
    Rig rig{1};
    rig.add(with_keys(1, 1));
    rig.run_without_first_node();
    ASSERT_GT(rig.owed.wake_at(), rig.now);
    rig.owed.retry_now(rig.now);
    EXPECT_EQ(rig.requests().size(), 1U);
}

TEST(ReleaseQueueTest, is_urgent_until_each_release_has_had_an_answer) {
    Rig rig{1};
    rig.add(in_doubt(), 2);
    for (int i = 0; i < 2; ++i) {
        EXPECT_TRUE(rig.owed.is_urgent());
        rig.answer(rig.requests().at(0), LeaseScript::integer(0));
    }
    EXPECT_FALSE(rig.owed.is_urgent());
    rig.now = rig.owed.wake_at();
    rig.answer(rig.requests().at(0), LeaseScript::unreachable());
    EXPECT_TRUE(rig.owed.is_urgent());
}

TEST(ReleaseQueueTest, is_urgent_only_while_the_keys_leave_others_no_quorum) {
    Rig rig{5};
    rig.add(with_keys(2, 5));
    EXPECT_FALSE(rig.owed.is_urgent());
    rig.run(Rig::always(LeaseScript::integer(1)));
    rig.add(with_keys(3, 5));
    EXPECT_TRUE(rig.owed.is_urgent());
    rig.run_without_first_node();
    EXPECT_FALSE(rig.owed.is_urgent());
}

TEST(ReleaseQueueTest, reports_a_free_lock_at_the_first_reply_and_when_a_follow_up_finds_the_key) {
    Rig rig{1};
    rig.add(in_doubt());
    const auto is_free_after = [&](const Outcome& outcome) {
        rig.now += 1s;
        return rig.answer(rig.requests().at(0), outcome);
    };
    EXPECT_FALSE(is_free_after(LeaseScript::unreachable()));
    EXPECT_TRUE(is_free_after(LeaseScript::integer(0)));
    EXPECT_FALSE(is_free_after(LeaseScript::integer(0)));
    EXPECT_TRUE(is_free_after(LeaseScript::integer(1)));
}

TEST(ReleaseQueueTest, reports_no_free_lock_for_a_failed_round) {
    Rig rig{3};
    rig.add(with_keys(1, 3));
    EXPECT_FALSE(rig.answer(rig.requests().at(0)));
}

TEST(ReleaseQueueTest, pauses_follow_ups_after_a_slow_one_but_no_first_release) {
    Rig rig{1};
    rig.add(in_doubt());
    rig.answer(rig.requests().at(0), LeaseScript::integer(0));
    ASSERT_TRUE(rig.requests().empty());
    rig.now = rig.owed.wake_at();
    const Request follow_up = rig.requests().at(0);
    rig.now += 20ms;
    rig.answer(follow_up, LeaseScript::integer(0));
    const TimePoint end_of_pause = rig.now + 80ms;
    // This lease has its first follow-up release due after 50 ms.
    rig.add(in_doubt());
    rig.answer(rig.requests().at(0), LeaseScript::integer(0));
    EXPECT_EQ(rig.owed.wake_at(), end_of_pause);
    rig.now = end_of_pause - 1ns;
    EXPECT_TRUE(rig.requests().empty());
    rig.now = end_of_pause;
    EXPECT_EQ(rig.requests().size(), 1U);
}

// ---- backlogs ----

constexpr std::size_t stalled_limit = OwedReleases::most_for_stalled_node;
constexpr std::size_t any_limit = ReleaseQueue::most;

TEST(BacklogTest, of_a_node_counts_after_many_releases_and_a_stall_and_until_its_first_answer) {
    for (const Outcome& trouble : {LeaseScript::unreachable(), LeaseScript::error("LOADING the dataset")}) {
        Rig rig{3};
        rig.add(in_doubt(3), stalled_limit - 1);
        rig.run_while_first_node_says(trouble);
        const TimePoint stalled_at = rig.now + times::shortest_stall;
        EXPECT_TRUE(rig.owed.backlogged_nodes(stalled_at).empty());
        rig.add(in_doubt(3));
        rig.run_while_first_node_says(trouble);
        EXPECT_TRUE(rig.owed.backlogged_nodes(stalled_at - 1ns).empty());
        EXPECT_EQ(rig.owed.backlogged_nodes(stalled_at), NodeSet::of(0));
        rig.now = stalled_at;
        rig.answer(rig.requests().at(0), LeaseScript::integer(0));
        EXPECT_TRUE(rig.owed.backlogged_nodes(rig.now).empty());
    }
}

TEST(BacklogTest, of_a_node_that_answers_with_other_errors_counts_only_when_it_is_full) {
    for (const char* error : {"NOPERM No permissions to access a key", "ERR the quota is used up"}) {
        Rig rig{3};
        rig.add(with_keys(1, 3), any_limit - 1);
        rig.run_while_first_node_says(LeaseScript::error(error));
        rig.now += times::shortest_stall;
        EXPECT_TRUE(rig.owed.backlogged_nodes(rig.now).empty()) << error;
        rig.add(with_keys(1, 3));
        EXPECT_EQ(rig.owed.backlogged_nodes(rig.now), NodeSet::of(0)) << error;
    }
}

TEST(BacklogTest, ends_when_its_keys_have_expired) {
    Rig rig{3};
    rig.add(in_doubt(3), stalled_limit);
    rig.run_without_first_node();
    rig.now += 1min;
    EXPECT_EQ(rig.run_without_first_node(), 0U);
    EXPECT_FALSE(rig.owed.has_work(rig.now));
    EXPECT_TRUE(rig.owed.backlogged_nodes(rig.now).empty());
}

TEST(BacklogTest, of_a_node_that_is_only_slow_has_a_limit_too_unless_a_quorum_needs_that_node) {
    Rig rig{3};
    rig.add(with_keys(1, 3), any_limit - 1);
    EXPECT_TRUE(rig.owed.backlogged_nodes(rig.now).empty());
    rig.add(with_keys(2, 3));
    EXPECT_EQ(rig.owed.backlogged_nodes(rig.now), NodeSet::of(0));

    auto sent = rig.requests();
    rig.add(with_keys(1, 3), sent.size());
    std::erase_if(sent, [](const Request& each) { return each.node == 1; });
    rig.now += times::shortest_stall;
    for (const Request& request : sent) rig.answer(request);
    EXPECT_TRUE(rig.owed.backlogged_nodes(rig.now).empty()) << "the second node has stalled";
}

TEST(BacklogTest, has_no_follow_ups_and_those_have_a_limit_unless_their_keys_would_lock_others_out) {
    for (const std::size_t nodes : {1U, 3U}) {
        Rig rig{nodes};
        for (std::size_t i = 0; i < any_limit + 7; ++i) {
            rig.add(in_doubt(nodes));
            rig.run_while_first_node_says(LeaseScript::integer(0));
        }
        EXPECT_EQ(rig.owed.size(), any_limit + (nodes == 1 ? 7 : 0));
        EXPECT_TRUE(rig.owed.backlogged_nodes(rig.now).empty());
    }
}

TEST(BacklogTest, that_is_full_takes_a_likely_key_or_one_that_locks_others_out_but_no_precaution) {
    Rig rig{3};
    rig.add(of_token({}), any_limit + 7);
    EXPECT_EQ(rig.owed.size(), any_limit);
    for (const Kind& kind : {with_keys(3, 3), in_doubt(3), of_token(NodeSet::of(0)), of_token({}, 2)}) {
        const std::size_t before = rig.owed.size();
        rig.add(kind);
        rig.run_without_first_node();
        EXPECT_EQ(rig.owed.size(), before + 1);
    }
}

TEST(BacklogTest, does_not_grow_by_a_lease_whose_acquire_was_withheld) {
    LeaseScript script{{.nodes = 3}};
    script.lease.withhold_acquires_from(NodeSet::of(0));
    script.acquire();
    EXPECT_EQ(test::BackgroundScript{script}.asked_nodes(), (std::vector<NodeIndex>{1, 2}));
}

TEST(BacklogTest, of_two_nodes_costs_one_request_a_pause_for_each_and_delays_no_other_node) {
    Rig rig{5};
    const auto without_two = [](const Request& request) {
        return request.node < 2 ? LeaseScript::unreachable() : LeaseScript::integer(1);
    };
    rig.add(with_keys(2, 5), 2 * stalled_limit);
    rig.run(without_two);
    rig.now += 100ms;
    rig.add(with_keys(5, 5), 200);
    EXPECT_EQ(rig.run(without_two), 2 + 3 * 200U);
    EXPECT_FALSE(rig.owed.is_urgent());
    EXPECT_EQ(rig.owed.wake_at(), rig.now + 100ms);
}

// ---- the end of a client ----

TEST(LastRoundTest, gives_every_release_one_try_regardless_of_window_and_pauses) {
    for (const std::size_t nodes : {1U, 3U}) {
        Rig rig{nodes};
        rig.add(with_keys(nodes, nodes), 100);
        rig.run_without_first_node();
        rig.owed.stop(rig.now, Deadline::max(), rig.now);
        rig.add(with_keys(1, nodes));
        const auto sent = rig.requests();
        ASSERT_EQ(sent.size(), 101U);
        EXPECT_FALSE(rig.answer(sent[0])) << "nobody is left to be told";
        for (std::size_t i = 1; i < sent.size(); ++i) rig.answer(sent[i], LeaseScript::unreachable());
        EXPECT_FALSE(rig.owed.has_work(rig.now));
    }
}

TEST(LastRoundTest, has_one_more_follow_up_and_sends_the_text_of_a_script) {
    Rig rig{1};
    rig.add(in_doubt());
    rig.run_while_first_node_says(LeaseScript::integer(0));
    rig.owed.stop(rig.now, Deadline::max(), rig.now);
    rig.answer(rig.requests().at(0), LeaseScript::no_script());
    EXPECT_EQ(rig.run_while_first_node_says(LeaseScript::integer(0)), 1U);
    EXPECT_FALSE(rig.owed.has_work(rig.now));
}

TEST(LastRoundTest, asks_the_nodes_by_turns) {
    Rig rig{3};
    rig.add(with_keys(1, 3), 100);
    rig.add(with_keys(3, 3));
    rig.owed.stop(rig.now, Deadline::max(), rig.now);
    NodeSet asked;
    for (int i = 0; i < 3; ++i) asked.add(rig.owed.next_request(rig.now).value().node);
    EXPECT_EQ(asked.size(), 3U);
}

TEST(LastRoundTest, ends_soon_unless_a_lease_may_lock_others_out) {
    for (const std::size_t keys : {1U, 2U}) {
        Rig rig{3};
        rig.add(with_keys(keys, 3));
        rig.owed.stop(rig.now, Deadline::max(), rig.now);
        ASSERT_FALSE(rig.requests().empty());
        const TimePoint end = rig.now + (keys == 1 ? times::shortest_last_round : 1600ms);
        EXPECT_EQ(rig.owed.wake_at(), end);
        EXPECT_TRUE(rig.owed.has_work(end - 1ns));
        EXPECT_FALSE(rig.owed.has_work(end));
    }
}

TEST(LastRoundTest, ends_by_a_given_time_but_always_has_some) {
    for (const Duration left : {-1000ms, 300ms}) {
        Rig rig{3};
        rig.add(with_keys(2, 3));
        rig.owed.stop(rig.now, rig.now + left, rig.now);
        const TimePoint end = rig.now + std::max(left, times::shortest_last_round);
        EXPECT_EQ(rig.requests().at(0).deadline, end);
        EXPECT_EQ(rig.owed.wake_at(), end);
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
