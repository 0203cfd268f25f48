// Heartbeats and early claims: the requests of a held lease between its regular refreshes.
#include <kunci/engine/protocol/tenure.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

namespace kunci::detail::protocol::extra_requests_test {

using namespace std::chrono_literals;
using test::LeaseScript;

[[nodiscard]] Outcome extended() {
    return LeaseScript::integer(1000);
}
[[nodiscard]] Outcome missing() {
    return LeaseScript::integer(no_key);
}

class LeaseHeartbeat : public ::testing::Test {
  protected:
    LeaseHeartbeat() {
        s_.acquire();
        regular_at_ = s_.lease.wake_at();
        s_.now += 1s;
    }

    Request heartbeat() {
        EXPECT_TRUE(s_.lease.send_heartbeat_if_older(0, s_.now, s_.now));
        return s_.request();
    }

    LeaseScript s_;
    TimePoint regular_at_;
};

TEST_F(LeaseHeartbeat, extends_the_lease_silently_and_leaves_the_schedule_alone) {
    const TimePoint end = s_.lease.valid_until();
    EXPECT_EQ(s_.answer(heartbeat(), extended()), nullptr);
    EXPECT_EQ(s_.lease.valid_until(), end + 1s);
    EXPECT_EQ(s_.lease.wake_at(), regular_at_);
    EXPECT_TRUE(s_.lease.compact());
    s_.now = regular_at_;
    EXPECT_NE(s_.answer(s_.request(), extended()), nullptr);
}

TEST_F(LeaseHeartbeat, is_the_regular_refresh_if_that_is_about_due) {
    s_.now = regular_at_ - 1ms;
    EXPECT_NE(s_.answer(heartbeat(), extended()), nullptr);
    EXPECT_GE(s_.lease.wake_at(), s_.now + 9s);
}

TEST_F(LeaseHeartbeat, that_fails_changes_nothing) {
    EXPECT_EQ(s_.answer(heartbeat(), LeaseScript::unreachable()), nullptr);
    EXPECT_EQ(s_.lease.wake_at(), regular_at_);
}

TEST_F(LeaseHeartbeat, stays_one_through_a_second_attempt) {
    EXPECT_EQ(s_.answer(heartbeat(), LeaseScript::no_script()), nullptr);
    EXPECT_EQ(s_.answer(s_.request(), LeaseScript::maybe_executed()), nullptr);
    EXPECT_EQ(s_.answer(s_.request(), extended()), nullptr);
    EXPECT_EQ(s_.lease.wake_at(), regular_at_);
}

TEST_F(LeaseHeartbeat, that_finds_no_key_is_reported_and_ends_the_lease) {
    EXPECT_NE(s_.answer(heartbeat(), missing()), nullptr);
    EXPECT_EQ(s_.lease.phase(), LeasePhase::lost);
}

TEST_F(LeaseHeartbeat, is_left_out_beside_another_request) {
    EXPECT_FALSE(s_.lease.send_heartbeat_if_older(0, s_.now - 1s, s_.now)) << "the acquire is new enough";
    s_.now = regular_at_;
    EXPECT_FALSE(s_.lease.send_heartbeat_if_older(0, s_.now, s_.now));
    static_cast<void>(s_.request());
    s_.now += 1ms;
    EXPECT_FALSE(s_.lease.send_heartbeat_if_older(0, s_.now, s_.now));
}

TEST_F(LeaseHeartbeat, follows_at_once_if_the_request_beside_which_it_was_due_gets_no_answer) {
    for (const bool is_answered : {true, false}) {
        const Request slow = heartbeat();
        s_.now = slow.deadline;
        EXPECT_FALSE(s_.lease.send_heartbeat_if_older(0, s_.now, s_.now));
        EXPECT_EQ(s_.answer(slow, is_answered ? extended() : LeaseScript::maybe_executed()), nullptr);
        EXPECT_EQ(s_.lease.wake_at(), is_answered ? regular_at_ : s_.now);
    }
    EXPECT_EQ(s_.answer(s_.request(), LeaseScript::unreachable()), nullptr);
    EXPECT_EQ(s_.lease.wake_at(), regular_at_) << "only once";
}

TEST(TenureHeartbeat, goes_on_until_max_hold_though_no_regular_refresh_is_planned) {
    LeaseScript s{{.max_hold = 2s}};
    s.acquire();
    Tenure tenure{std::move(s.lease)};
    s.now += 1s;
    ASSERT_TRUE(tenure.send_heartbeat_if_older(0, s.now, s.now));
    const Request request = tenure.next_request(s.now).value();
    EXPECT_EQ(tenure.on_outcome(0, request.id, extended(), s.now), nullptr);
    tenure.compact();
    EXPECT_EQ(tenure.wake_at(), tenure.valid_until());
    s.now += 1s;
    EXPECT_FALSE(tenure.send_heartbeat_if_older(0, s.now, s.now));
}

class EarlyClaim : public ::testing::Test {
  protected:
    /// The first two nodes grant the lock. Returns the request to the third.
    Request acquire_bare_quorum() {
        s_.lease.begin({});
        std::vector<Request> requests = s_.requests();
        s_.answer(requests[0], LeaseScript::ok());
        s_.answer(requests[1], LeaseScript::ok());
        granted_at_ = s_.now;
        return std::move(requests[2]);
    }

    Request next() {
        s_.now = s_.lease.wake_at();
        return s_.request();
    }

    LeaseScript s_{{.nodes = 3}};
    TimePoint granted_at_;
};

TEST_F(EarlyClaim, is_not_needed_if_a_refresh_finds_the_key_of_the_acquire) {
    static_cast<void>(acquire_bare_quorum());
    s_.lease.forget_requests();
    s_.answer(next(), LeaseScript::no_script());
    EXPECT_EQ(s_.now, granted_at_ + 50ms);
    const Request refresh = s_.request();
    EXPECT_EQ(refresh.node, 2U);
    EXPECT_EQ(refresh.verb, Verb::refresh);
    EXPECT_EQ(s_.answer(refresh, extended()), nullptr) << "it is no news";
    EXPECT_EQ(s_.lease.wake_at(), granted_at_ + 1500ms)
        << "the observer hears of that node when it always did";
    EXPECT_FALSE(test::may_revive(s_.lease));
    ASSERT_TRUE(s_.lease.send_heartbeat_if_older(0, s_.now, s_.now));
    s_.answer(s_.request(), missing());
    EXPECT_EQ(s_.lease.phase(), LeasePhase::held);
}

TEST_F(EarlyClaim, leaves_no_follow_up_if_the_release_overtakes_that_refresh) {
    static_cast<void>(acquire_bare_quorum());
    s_.lease.forget_requests();
    static_cast<void>(next());
    s_.lease.forget_requests();
    s_.lease.release(s_.now, s_.now + 1s);
    for (const Request& each : s_.requests()) s_.answer(each, LeaseScript::integer(1));
    EXPECT_FALSE(s_.lease.owes_a_release(HolderIs::gone));
}

TEST_F(EarlyClaim, follows_if_that_refresh_finds_no_key_and_is_then_confirmed_by_the_others) {
    static_cast<void>(acquire_bare_quorum());
    s_.lease.forget_requests();
    EXPECT_EQ(s_.answer(next(), missing()), nullptr) << "no key has gone";
    const Request claim = next();
    EXPECT_EQ(s_.now, granted_at_ + 60ms);
    EXPECT_EQ(claim.verb, Verb::claim);
    EXPECT_EQ(s_.answer(claim, LeaseScript::claimed()), nullptr);
    const std::vector<Request> confirmations = s_.requests();
    ASSERT_EQ(confirmations.size(), 2U);
    for (const Request& each : confirmations) EXPECT_EQ(s_.answer(each, extended()), nullptr);
    EXPECT_EQ(s_.lease.wake_at(), granted_at_ + 1500ms);
}

TEST_F(EarlyClaim, repeats_a_confirmation_that_has_failed_after_a_second) {
    s_.answer(acquire_bare_quorum(), LeaseScript::taken());
    s_.answer(next(), LeaseScript::claimed());
    for (const Request& each : s_.requests())
        s_.answer(each, each.node == 0 ? extended() : LeaseScript::unreachable());
    EXPECT_EQ(next().node, 1U);
    EXPECT_EQ(s_.now, granted_at_ + 1050ms);
}

TEST_F(EarlyClaim, is_withheld_from_a_backlogged_node_and_follows_soon_after_the_backlog) {
    s_.answer(acquire_bare_quorum(), LeaseScript::unreachable());
    Tenure tenure{std::move(s_.lease)};
    const TimePoint first_claim_at = tenure.wake_at();
    EXPECT_FALSE(tenure.next_request(first_claim_at, {}, {}, {}, kunci::detail::NodeSet::of(2)));
    ASSERT_LE(tenure.wake_at(), first_claim_at + 100ms);
    EXPECT_EQ(tenure.next_request(tenure.wake_at()).value().verb, Verb::claim);
}

TEST_F(EarlyClaim, is_withheld_for_only_a_refresh_interval_so_the_guard_outlasts_another_node) {
    s_.answer(acquire_bare_quorum(), LeaseScript::taken());
    s_.lease.withhold_acquires_from(kunci::detail::NodeSet::of(2));
    const LeaseTerms& terms = s_.lease.terms();
    TimePoint claimed_at = TimePoint::max();
    while (s_.lease.phase() == LeasePhase::held && s_.now < granted_at_ + 2 * terms.ttl) {
        s_.now = s_.lease.wake_at();
        for (const Request& each : s_.requests()) {
            if (each.verb == Verb::claim) {
                claimed_at = s_.now;
                s_.answer(each, LeaseScript::claimed());
            } else {
                s_.answer(each, each.node == 0 ? LeaseScript::unreachable() : extended());
            }
        }
    }
    EXPECT_EQ(s_.lease.phase(), LeasePhase::held);
    EXPECT_GE(claimed_at, granted_at_ + terms.refresh_interval());
    EXPECT_LE(claimed_at, granted_at_ + terms.refresh_interval() + 1s);
}

TEST_F(EarlyClaim, does_not_hide_that_the_quorum_had_gone_before_it) {
    s_.answer(acquire_bare_quorum(), LeaseScript::taken());
    s_.answer(next(), LeaseScript::claimed());
    const std::vector<Request> confirmations = s_.requests();
    ASSERT_EQ(confirmations.size(), 2U);
    s_.answer(confirmations[0], extended());
    s_.answer(confirmations[1], missing());
    EXPECT_EQ(s_.lease.phase(), LeasePhase::lost) << "a rival may have had the last two nodes meanwhile";
    s_.lease.release(s_.now, s_.now + 1s);
    for (const Request& each : s_.requests()) s_.answer(each, LeaseScript::integer(each.node == 1 ? 0 : 1));
    EXPECT_EQ(s_.lease.release_state(), LeaseRelease::not_ours);
}

TEST_F(EarlyClaim, counts_once_the_others_have_confirmed_after_it) {
    s_.answer(acquire_bare_quorum(), LeaseScript::taken());
    s_.answer(next(), LeaseScript::claimed());
    for (const Request& each : s_.requests()) s_.answer(each, extended());
    s_.now += 1ms;
    ASSERT_TRUE(s_.lease.send_heartbeat_if_older(1, s_.now, s_.now));
    s_.answer(s_.request(), missing());
    EXPECT_EQ(s_.lease.phase(), LeasePhase::held);
}

TEST_F(EarlyClaim, goes_to_a_node_whose_request_was_withdrawn) {
    s_.answer(acquire_bare_quorum(), Fault::not_sent(Errc::not_sent_in_time, "not needed any more"));
    EXPECT_EQ(next().node, 2U);
    EXPECT_EQ(s_.now, granted_at_ + 50ms);
}

TEST_F(EarlyClaim, goes_to_a_node_that_fails_at_least_once_a_second) {
    s_.answer(acquire_bare_quorum(), LeaseScript::unreachable());
    for (const auto at : {50ms, 1050ms, 1500ms, 2500ms, 3000ms, 4000ms, 5000ms}) {
        s_.answer(next(), LeaseScript::unreachable());
        EXPECT_EQ(s_.now, granted_at_ + at);
    }
}

TEST_F(EarlyClaim, backs_off_slowly_after_refusals_and_only_the_regular_retry_is_reported) {
    s_.answer(acquire_bare_quorum(), LeaseScript::taken());
    while (s_.lease.wake_at() < granted_at_ + 1500ms) {
        ASSERT_EQ(s_.answer(next(), LeaseScript::claim_refused(1000)), nullptr);
        const Duration pause = std::max<Duration>(10ms, (s_.now - granted_at_ - 50ms) / 16);
        ASSERT_EQ(s_.lease.wake_at(), std::min(s_.now + pause, granted_at_ + 1500ms));
    }
    EXPECT_NE(s_.answer(next(), LeaseScript::claim_refused(1000)), nullptr);
}

TEST_F(EarlyClaim, restores_a_key_as_soon_as_a_quorum_has_confirmed_the_lock) {
    s_.acquire();
    s_.now += 1s;
    for (const NodeIndex node : {0U, 1U, 2U})
        ASSERT_TRUE(s_.lease.send_heartbeat_if_older(node, s_.now, s_.now));
    const std::vector<Request> heartbeats = s_.requests();
    ASSERT_EQ(heartbeats.size(), 3U);
    EXPECT_NE(s_.answer(heartbeats[0], missing()), nullptr);
    s_.answer(heartbeats[1], extended());
    EXPECT_TRUE(s_.idle()) << "the token may have been released on the third node, too";
    s_.answer(heartbeats[2], extended());
    s_.answer(s_.request(), LeaseScript::claim_refused(1000));
    EXPECT_EQ(s_.lease.wake_at(), s_.now + 10ms) << "a rival's failed round may be in the way";
    EXPECT_NE(s_.answer(next(), LeaseScript::claimed()), nullptr);
}

TEST_F(EarlyClaim, restores_no_key_on_the_word_of_older_requests) {
    s_.acquire();
    s_.now += 1ms;
    ASSERT_TRUE(s_.lease.send_heartbeat_if_older(0, s_.now, s_.now));
    s_.answer(s_.request(), missing());
    const std::vector<Request> questions = s_.requests();
    ASSERT_EQ(questions.size(), 2U);
    for (const Request& each : questions) EXPECT_EQ(each.verb, Verb::refresh);
    s_.answer(questions[0], missing());
    EXPECT_EQ(s_.lease.phase(), LeasePhase::lost);
}

/// Of five nodes, the first answers nothing until a test says so.
class RestoredKey : public ::testing::Test {
  protected:
    /// `node` is found without the key, and gets it back. Returns the requests that ask the others after that.
    std::vector<Request> restore(NodeIndex node) {
        find_missing(node);
        confirm(s_.requests());
        s_.now += 1ms;
        s_.answer(s_.request(), LeaseScript::claimed());
        return s_.requests();
    }

    void find_missing(NodeIndex node) {
        s_.now += 1s;
        EXPECT_TRUE(s_.lease.send_heartbeat_if_older(node, s_.now, s_.now));
        s_.answer(s_.request(), missing());
    }

    void confirm(const std::vector<Request>& requests) {
        for (const Request& each : requests)
            s_.answer(each, each.node == 0 ? LeaseScript::unreachable() : extended());
    }

    LeaseScript s_{{.nodes = 5}};
};

TEST_F(RestoredKey, counts_like_an_old_one_once_a_quorum_has_confirmed_after_it) {
    s_.acquire();
    confirm(restore(1));
    confirm(restore(2));
    find_missing(0);
    EXPECT_EQ(s_.lease.phase(), LeasePhase::held) << "three nodes have had the key at each moment";
}

TEST(LateKeys, do_not_vouch_for_each_other) {
    LeaseScript s{{.nodes = 5}};
    s.lease.begin({});
    for (const Request& each : s.requests())
        s.answer(each, each.node < 3 ? LeaseScript::ok() : LeaseScript::taken());
    s.now = s.lease.wake_at();
    for (const Request& claim : s.requests()) {
        s.now += 1ms;
        s.answer(claim, LeaseScript::claimed());
    }
    s.now += 1ms;
    const std::vector<Request> confirmations = s.requests();
    ASSERT_EQ(confirmations.size(), 5U);
    for (const NodeIndex node : {1U, 2U, 3U}) s.answer(confirmations[node], extended());
    s.answer(confirmations[0], missing());
    EXPECT_EQ(s.lease.phase(), LeasePhase::lost) << "a rival may have had the first node and the last two";
    EXPECT_EQ(s.lease.verdict().answer, Verdict::Answer::no) << "the last node's reply could change nothing";
}

TEST(QuorumHeartbeat, draws_no_regular_refresh_forward) {
    LeaseScript s{{.nodes = 3}};
    s.acquire();
    s.now += 8900ms;
    ASSERT_TRUE(s.lease.send_heartbeat_if_older(0, s.now, s.now));
    EXPECT_EQ(s.requests().size(), 1U);
}

}  // namespace kunci::detail::protocol::extra_requests_test
