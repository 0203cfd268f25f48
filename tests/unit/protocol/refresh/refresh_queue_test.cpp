#include <kunci/engine/protocol/refresh/refresh_queue.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <new>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::protocol::refresh_queue_test {

using namespace std::chrono_literals;
using kunci::detail::NodeSet;
using test::LeaseScript;

struct Schedule : Timers<Refreshable> {
    void begin_poll_of(const Refreshable&) {}
    void end_poll(const std::shared_ptr<Refreshable>& lease, std::optional<TimePoint> next) {
        Timers::end_poll(*lease, next);
    }
};
constexpr std::size_t limit = RefreshQueue<Schedule>::max_in_flight;

struct Held : Refreshable {
    explicit Held(std::size_t nodes) : script{{.nodes = nodes}} { script.acquire(); }

    std::optional<Request> next_refresh(TimePoint now, NodeSet busy, std::uint64_t id) override {
        if (std::exchange(throws, false)) throw std::bad_alloc{};
        return script.lease.next_request(now, busy, id);
    }
    void on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome,
                    TimePoint now) noexcept override {
        ++outcomes;
        script.lease.on_outcome(node, id, outcome, now);
    }
    std::optional<TimePoint> next_refresh_at(TimePoint, NodeSet busy) noexcept override {
        if (script.lease.phase() != LeasePhase::held) return std::nullopt;
        return script.lease.wake_at(busy);
    }

    LeaseScript script;
    bool throws = false;
    int outcomes = 0;
};

/// A queue of leases whose first refreshes are all due.
struct Rig {
    Rig(std::size_t nodes, std::size_t count) : queue{schedule, nodes} {
        for (std::size_t i = 0; i < count; ++i)
            (void)schedule.add(leases.emplace_back(std::make_shared<Held>(nodes)), now);
    }

    std::vector<Request> requests() {
        std::vector<Request> all;
        while (auto next = queue.next_request(now)) all.push_back(*std::move(next));
        return all;
    }
    void answer(const Request& request, std::int64_t reply = 20'000) {
        queue.on_outcome(request.node, request.id, LeaseScript::integer(reply), now);
    }
    bool let_go(std::size_t index, bool may_wait) {
        (void)schedule.remove(*leases[index]);
        return queue.let_go(*leases[index], may_wait,
                            [&](NodeIndex node, std::uint64_t id) { withdrawn.emplace_back(node, id); });
    }

    TimePoint now{1h + 12s};
    Schedule schedule;
    RefreshQueue<Schedule> queue;
    std::vector<std::shared_ptr<Held>> leases;
    std::vector<std::pair<NodeIndex, std::uint64_t>> withdrawn;
};

TEST(RefreshQueueTest, gives_each_outcome_to_the_lease_that_asked) {
    Rig rig{1, 2};
    const auto sent = rig.requests();
    ASSERT_EQ(sent.size(), 2U);
    EXPECT_NE(sent[0].id, sent[1].id);
    rig.answer(sent[1]);
    EXPECT_EQ(rig.leases[0]->outcomes, 0);
    EXPECT_GT(rig.leases[1]->script.lease.valid_until(), rig.now + 26s);
    EXPECT_EQ(rig.queue.wake_at(rig.now), rig.leases[1]->script.lease.wake_at());
}

TEST(RefreshQueueTest, forgets_a_lease_that_is_lost) {
    Rig rig{1, 1};
    rig.answer(rig.requests().at(0), -2);  // no such key
    EXPECT_TRUE(rig.schedule.empty());
    EXPECT_EQ(rig.leases[0].use_count(), 1);
}

TEST(RefreshQueueTest, sends_one_more_for_each_outcome_once_it_is_full) {
    Rig rig{1, limit + 2};
    const auto sent = rig.requests();
    EXPECT_EQ(sent.size(), limit);
    EXPECT_EQ(rig.queue.wake_at(rig.now), TimePoint::max());
    rig.answer(sent.at(0));
    EXPECT_LE(rig.queue.wake_at(rig.now), rig.now);
    EXPECT_EQ(rig.requests().size(), 1U);
}

TEST(RefreshQueueTest, goes_on_with_the_other_nodes_while_one_is_busy) {
    Rig rig{3, limit + 10};
    std::vector<std::size_t> count(3);
    while (const auto request = rig.queue.next_request(rig.now)) {
        ++count[request->node];
        if (request->node != 1) rig.answer(*request);
    }
    EXPECT_EQ(count, (std::vector{limit + 10, limit, limit + 10}));
    EXPECT_GT(rig.queue.wake_at(rig.now), rig.now);
    EXPECT_LT(rig.queue.wake_at(rig.now), TimePoint::max());
}

TEST(RefreshQueueTest, pauses_only_the_lease_that_has_thrown) {
    Rig rig{1, 2};
    rig.leases[0]->throws = true;
    EXPECT_THROW(rig.requests(), std::bad_alloc);
    EXPECT_EQ(rig.requests().size(), 1U);
    rig.now += times::pause_after_exception;
    EXPECT_EQ(rig.queue.wake_at(rig.now), rig.now);
    EXPECT_EQ(rig.requests().size(), 1U);
}

TEST(RefreshQueueTest, awaits_the_reply_of_a_single_server_before_it_lets_go) {
    Rig rig{1, 2};
    const auto sent = rig.requests();
    EXPECT_FALSE(rig.let_go(0, true));
    rig.answer(sent.at(0));
    EXPECT_TRUE(rig.let_go(0, true));
    EXPECT_EQ(rig.leases[0]->outcomes, 1);
    EXPECT_TRUE(rig.withdrawn.empty());
}

TEST(RefreshQueueTest, withdraws_the_refreshes_of_several_nodes_or_of_a_caller_that_cannot_wait) {
    for (const std::size_t nodes : {1U, 3U}) {
        Rig rig{nodes, 1};
        const auto sent = rig.requests();
        EXPECT_TRUE(rig.let_go(0, nodes > 1));
        EXPECT_EQ(rig.leases[0].use_count(), 1);
        ASSERT_EQ(rig.withdrawn.size(), nodes);
        for (std::size_t i = 0; i < nodes; ++i) {
            EXPECT_EQ(rig.withdrawn[i], std::pair(sent.at(i).node, sent.at(i).id));
            rig.answer(sent.at(i));
        }
        EXPECT_EQ(rig.leases[0]->outcomes, 0);
    }
}

TEST(RefreshQueueTest, counts_a_withdrawn_refresh_until_its_outcome_comes) {
    Rig rig{1, limit + 1};
    const auto sent = rig.requests();
    ASSERT_TRUE(rig.let_go(0, false));
    EXPECT_TRUE(rig.requests().empty());
    rig.answer(sent.at(0));
    EXPECT_EQ(rig.requests().size(), 1U);
}

}  // namespace kunci::detail::protocol::refresh_queue_test
