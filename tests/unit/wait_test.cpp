#include <kunci/engine/protocol/wait.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kunci::protocol::wait_test {

using namespace std::chrono_literals;
using test::LeaseScript;

/// A waiter, and a client that records what the waiter asks of it.
struct Rig final : Wait::Owner {
    explicit Rig(Duration wait_timeout, std::size_t nodes = 1)
        : lease{LockKey{"lock:", "k"}, "token", {.nodes = nodes}, 1},
          acquisition{lease, {now, wait_timeout}, 2},
          wait{*this, acquisition, lease} {}

    std::vector<Lease> unfinished_releases() override { return unfinished; }
    void give_back(Lease& round) override { given_back.push_back(round); }
    void join_line_behind_others() override { in_line = true; }
    bool is_in_line() const override { return in_line; }
    void share(const PollResult&) override {
        ++shared;
        in_line = true;
    }
    void call_first_in_line() override { ++calls; }
    QueueNews queue_news(std::string_view) override { return {}; }
    void report(const QueueTrouble&) override {}
    void leave_queue(const QueueEntry::Trace&) noexcept override {}
    std::string why_no_quorum() override { return no_quorum; }
    kunci::detail::RandomToken new_token() override { return kunci::detail::RandomToken{}; }

    void add_unfinished(std::string_view token) {
        Lease& added = unfinished.emplace_back(LockKey{"lock:", "k"}, token, lease.terms(), 1);
        added.begin(TimePoint::max(), false);
        const auto id = added.next_request(now).value().id;
        added.on_outcome(0, id, LeaseScript::ok(), now);
    }

    /// Runs the next poll, with one reply for each node. Returns what `end_poll` returns.
    Lease* poll(const std::vector<Outcome>& replies) {
        now = std::max(now, acquisition.wake_at());
        std::vector<Request> sent;
        while (auto next = acquisition.next_request(now)) sent.push_back(*std::move(next));
        for (const Request& each : sent)
            acquisition.on_outcome(each.node, each.id, replies.at(each.node), now);
        EXPECT_TRUE(acquisition.take_end_of_poll());
        return wait.end_poll(now);
    }

    /// Runs the release of `due`. Returns what `end_release` returns.
    Lease* release(Lease* due, const Outcome& outcome = LeaseScript::integer(1)) {
        if (due == nullptr) throw std::logic_error{"no release is due"};
        while (const auto request = due->next_request(now)) {
            EXPECT_EQ(request->verb, Verb::release);
            deadline = request->deadline;
            due->on_outcome(request->node, request->id, outcome, now);
        }
        return wait.end_release(now);
    }

    TimePoint now{1h};
    Lease lease;
    Acquisition acquisition;
    Wait wait;
    std::vector<Lease> unfinished;
    std::vector<Lease> given_back;
    std::string no_quorum;
    Deadline deadline;  // of the last release
    bool in_line = false;
    int shared = 0;
    int calls = 0;
};

TEST(WaitTest, joins_the_line_at_once_only_if_it_has_time_and_cannot_be_in_its_own_way) {
    Rig patient{10s};
    Rig hasty{100ms};
    Rig blocked{10s};
    blocked.add_unfinished("old");
    for (Rig* rig : {&patient, &hasty, &blocked}) rig->wait.begin();
    EXPECT_TRUE(patient.in_line);
    EXPECT_FALSE(hasty.in_line);
    EXPECT_FALSE(blocked.in_line);
}

TEST(WaitTest, shares_a_poll_only_if_it_waits_or_is_in_line) {
    const auto shares = [](Duration wait_timeout, const Outcome& reply, bool in_line) {
        Rig rig{wait_timeout};
        rig.in_line = in_line;
        rig.poll({reply});
        return rig.shared == 1;
    };
    EXPECT_TRUE(shares(10s, LeaseScript::taken(), false));
    EXPECT_TRUE(shares(10s, LeaseScript::ok(), true));
    EXPECT_FALSE(shares(10s, LeaseScript::ok(), false));
    EXPECT_FALSE(shares(0s, LeaseScript::taken(), false));
}

TEST(WaitTest, announces_the_start_of_waiting_once) {
    Rig rig{10s};
    EXPECT_FALSE(rig.wait.take_start_of_waiting());
    rig.poll({LeaseScript::taken()});
    EXPECT_TRUE(rig.wait.take_start_of_waiting());
    EXPECT_FALSE(rig.wait.take_start_of_waiting());
}

TEST(WaitTest, releases_each_unfinished_lease_after_a_first_refusal_and_asks_once_more) {
    Rig rig{0s};
    rig.add_unfinished("finished meanwhile");
    rig.add_unfinished("still there");
    rig.wait.begin();
    rig.unfinished.erase(rig.unfinished.begin());
    rig.add_unfinished("new");
    std::vector<std::string> tokens;
    for (Lease* due = rig.poll({LeaseScript::taken()}); due != nullptr; due = rig.release(due))
        tokens.emplace_back(due->token());
    EXPECT_EQ(tokens, (std::vector<std::string>{"finished meanwhile", "still there", "new"}));
    ASSERT_TRUE(rig.wait.goes_on());
    EXPECT_EQ(rig.poll({LeaseScript::claim_refused(1000)}), nullptr);
    EXPECT_FALSE(rig.wait.goes_on());
}

TEST(WaitTest, does_not_ask_again_if_no_server_has_confirmed_a_release) {
    Rig rig{0s};
    rig.add_unfinished("old");
    Lease* due = rig.poll({LeaseScript::taken()});
    EXPECT_EQ(rig.release(due, LeaseScript::unreachable()), nullptr);
    EXPECT_FALSE(rig.wait.goes_on());
    EXPECT_EQ(rig.calls, 0);
}

TEST(WaitTest, asks_again_if_any_release_was_confirmed) {
    Rig rig{0s};
    for (const char* token : {"first", "second"}) rig.add_unfinished(token);
    Lease* second = rig.release(rig.poll({LeaseScript::taken()}));
    EXPECT_EQ(rig.release(second, LeaseScript::unreachable()), nullptr);
    EXPECT_TRUE(rig.acquisition.is_polling());
}

TEST(WaitTest, in_line_calls_the_first_waiter_instead_of_asking_again) {
    Rig rig{10s};
    rig.add_unfinished("old");
    Lease* due = rig.poll({LeaseScript::taken()});
    EXPECT_EQ(rig.release(due), nullptr);
    EXPECT_EQ(rig.calls, 1);
    EXPECT_FALSE(rig.acquisition.is_polling());
}

TEST(WaitTest, spends_one_timeout_on_all_unfinished_leases_and_no_more_than_the_wait) {
    for (const auto& [wait_timeout, limit] : {std::pair{10'000ms, 1000ms}, std::pair{300ms, 300ms}}) {
        Rig rig{wait_timeout};
        for (const char* token : {"first", "second", "third"}) rig.add_unfinished(token);
        const TimePoint end = rig.now + limit;
        Lease* due = rig.poll({LeaseScript::taken()});
        rig.now += 100ms;
        ASSERT_NE(rig.release(due), nullptr);
        EXPECT_EQ(rig.deadline, end);
        rig.now = end;
        EXPECT_EQ(rig.wait.end_release(rig.now), nullptr);
    }
}

TEST(WaitTest, releases_a_split_round_itself_before_the_next_gets_a_new_token) {
    Rig rig{10s, 3};
    Lease* round = rig.poll({LeaseScript::ok(), LeaseScript::taken(), LeaseScript::unreachable()});
    ASSERT_NE(round, nullptr);
    EXPECT_EQ(round->token(), "token");
    EXPECT_TRUE(rig.given_back.empty());
    EXPECT_EQ(rig.release(round), nullptr);
    EXPECT_EQ(rig.deadline, rig.now + 1s);
    EXPECT_FALSE(rig.given_back.at(0).may_hold_a_key());
    EXPECT_NE(rig.lease.token(), "token");
}

TEST(WaitTest, does_not_release_a_split_round_for_longer_than_the_wait) {
    Rig rig{300ms, 3};
    const TimePoint end = rig.now + 300ms;
    Lease* round = rig.poll({LeaseScript::ok(), LeaseScript::taken(), LeaseScript::unreachable()});
    EXPECT_EQ(rig.release(round, LeaseScript::unreachable()), nullptr);
    EXPECT_EQ(rig.deadline, end);
    EXPECT_TRUE(rig.given_back.at(0).may_hold_a_key());
}

TEST(WaitTest, leaves_a_round_to_the_background_if_the_vote_was_not_split) {
    Rig rig{10s, 3};
    EXPECT_EQ(rig.poll({LeaseScript::ok(), LeaseScript::unreachable(), LeaseScript::unreachable()}), nullptr);
    EXPECT_EQ(rig.given_back.at(0).token(), "token");
    EXPECT_TRUE(rig.given_back.at(0).may_hold_a_key());
    EXPECT_NE(rig.lease.token(), "token");
    EXPECT_FALSE(rig.lease.may_hold_a_key());
}

TEST(WaitTest, gives_nothing_back_for_a_round_without_keys) {
    Rig rig{10s, 3};
    EXPECT_EQ(rig.poll({3, LeaseScript::taken()}), nullptr);
    EXPECT_TRUE(rig.given_back.empty());
    EXPECT_NE(rig.lease.token(), "token");
}

TEST(WaitTest, ends_if_the_nodes_cannot_form_a_quorum_and_leaves_its_round_to_the_background) {
    Rig rig{10s, 3};
    rig.no_quorum = "twins";
    EXPECT_EQ(rig.poll({LeaseScript::ok(), LeaseScript::taken(), LeaseScript::unreachable()}), nullptr);
    EXPECT_FALSE(rig.wait.goes_on());
    EXPECT_EQ(rig.wait.why_no_quorum().str(), "twins");
    EXPECT_EQ(rig.given_back.size(), 1U);
}

TEST(WaitTest, keeps_a_granted_round_but_reports_why_there_is_no_quorum) {
    Rig rig{10s, 3};
    rig.no_quorum = "twins";
    EXPECT_EQ(rig.poll({3, LeaseScript::ok()}), nullptr);
    EXPECT_EQ(rig.lease.token(), "token");
    EXPECT_TRUE(rig.given_back.empty());
    EXPECT_EQ(rig.wait.why_no_quorum().str(), "twins");
}

}  // namespace kunci::protocol::wait_test
