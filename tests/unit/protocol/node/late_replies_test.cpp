// What the release of a Redlock costs if the acquire on its third node was not awaited.
#include <kunci/engine/protocol/tokens.hpp>

#include "support/background_script.hpp"
#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <functional>
#include <utility>
#include <vector>

namespace kunci::detail::protocol::late_replies_test {

using namespace std::chrono_literals;
using test::LeaseScript;

constexpr NodeIndex far_node = 2;
constexpr LeaseTerms three_nodes{.nodes = 3, .ttl = 30s};

/// The near nodes decide the try. Returns the acquire of the far node, which the lease has forgotten.
Request try_without_far_node(LeaseScript& s, const Outcome& near) {
    s.lease.begin({.deadline = s.now + 1s});
    std::vector<Request> requests = s.requests();
    for (NodeIndex node = 0; node < far_node; ++node) s.answer(requests.at(node), near);
    if (s.lease.try_state() == LeaseTry::pending) s.wait_for_stragglers();
    s.lease.forget_requests();
    return std::move(requests.at(far_node));
}

void reply_late(const Request& acquire, const Outcome& outcome) {
    ASSERT_NE(annotations_of(acquire.command).late_reply, nullptr);
    annotations_of(acquire.command).late_reply->note(outcome.reply());
}

/// Releases as the background does, and returns the number of requests. None finds a key. `in_flight` is called with
/// the number of each request, before its reply.
std::size_t releases_of(const LeaseScript& s, const std::function<void(std::size_t)>& in_flight = nullptr) {
    std::size_t count = 0;
    test::BackgroundScript{s}.run_to_the_end([&](const Request&) {
        ++count;
        if (in_flight) in_flight(count);
        return LeaseScript::integer(0);
    });
    return count;
}

/// A follow-up release comes each second.
constexpr std::size_t for_a_ttl = 30;

TEST(LateRepliesTest, without_one_the_release_gets_follow_ups_for_a_ttl) {
    LeaseScript s{three_nodes};
    try_without_far_node(s, LeaseScript::taken());
    EXPECT_GT(releases_of(s), for_a_ttl);
}

TEST(LateRepliesTest, a_refusal_leaves_one_release_and_none_where_the_try_was_refused_in_time) {
    for (const Outcome& late : {LeaseScript::taken(), LeaseScript::claim_refused(9), LeaseScript::no_script(),
                                LeaseScript::error("OOM command not allowed"),
                                LeaseScript::error("MISCONF Errors writing to the AOF file")}) {
        LeaseScript s{three_nodes};
        const Request acquire = try_without_far_node(s, LeaseScript::taken());
        EXPECT_EQ(releases_of(s, [&](std::size_t) { reply_late(acquire, late); }), 1U);
    }
}

TEST(LateRepliesTest, a_grant_needs_a_release_that_is_sent_after_it) {
    for (const std::size_t overtaking : {1U, 3U}) {
        LeaseScript s{three_nodes};
        const Request acquire = try_without_far_node(s, LeaseScript::taken());
        const auto grant = [&](std::size_t number) {
            if (number == overtaking) reply_late(acquire, LeaseScript::ok());
        };
        EXPECT_EQ(releases_of(s, grant), overtaking + 1);
    }
}

TEST(LateRepliesTest, after_a_grant_the_release_is_repeated_until_it_is_answered) {
    LeaseScript s{three_nodes};
    reply_late(try_without_far_node(s, LeaseScript::taken()), LeaseScript::ok());
    s.lease.release(s.now, s.now + 1s);
    s.answer(s.request(), LeaseScript::unreachable());
    ASSERT_TRUE(s.lease.owes_a_release(HolderIs::unaware));
    EXPECT_EQ(releases_of(s), 1U);
}

TEST(LateRepliesTest, an_error_or_a_reply_that_redis_never_gives_proves_nothing) {
    for (const Outcome& late : {LeaseScript::error("MOVED 1 host:1"),
                                LeaseScript::error("ERR Connection timed out"), LeaseScript::integer(0)}) {
        LeaseScript s{three_nodes};
        reply_late(try_without_far_node(s, LeaseScript::taken()), late);
        EXPECT_GT(releases_of(s), for_a_ttl);
    }
}

TEST(LateRepliesTest, each_acquire_of_the_token_needs_its_reply) {
    for (const std::size_t replies : {2U, 3U}) {
        LeaseScript s{three_nodes};
        std::vector<Request> acquires{try_without_far_node(s, LeaseScript::taken())};
        while (acquires.size() < 3)
            acquires.push_back(try_without_far_node(s, LeaseScript::claim_refused(9)));
        for (std::size_t i = 1; i <= replies; ++i) reply_late(acquires[3 - i], LeaseScript::claim_refused(9));
        EXPECT_EQ(releases_of(s) > for_a_ttl, replies < acquires.size());
    }
}

TEST(LateRepliesTest, are_no_longer_expected_from_a_node_that_hangs) {
    LeaseScript s{three_nodes};
    try_without_far_node(s, LeaseScript::taken());
    for (int i = 0; i < 100; ++i) {
        const Request acquire = try_without_far_node(s, LeaseScript::claim_refused(9));
        if (annotations_of(acquire.command).late_reply) reply_late(acquire, LeaseScript::claim_refused(9));
    }
    EXPECT_TRUE(s.lease.key_on_nodes().late_replies.empty());
    EXPECT_GT(releases_of(s), for_a_ttl) << "the first acquire may still come";
}

TEST(LateRepliesTest, are_no_votes) {
    LeaseScript s{three_nodes};
    reply_late(try_without_far_node(s, LeaseScript::ok()), LeaseScript::ok());
    s.now = s.lease.wake_at();
    s.answer(s.request(), LeaseScript::unreachable());
    EXPECT_EQ(s.lease.certain_until(far_node), TimePoint::min());
}

TEST(LateRepliesTest, reach_the_release_of_a_token) {
    LeaseScript holder{three_nodes};
    const Request acquire = try_without_far_node(holder, LeaseScript::ok());
    const KnownToken known = known_token_of(holder.lease);
    reply_late(acquire, LeaseScript::taken());
    LeaseScript s{three_nodes};
    s.lease.release_known(s.now, s.now + 1s, known);
    for (const Request& each : s.requests())
        s.answer(each, LeaseScript::integer(each.node == far_node ? 0 : 1));
    EXPECT_EQ(s.lease.release_state(), LeaseRelease::released);
    EXPECT_FALSE(s.lease.owes_a_release(HolderIs::there));
}

TEST(LateRepliesTest, cost_a_single_server_nothing) {
    LeaseScript s;
    s.lease.begin({});
    EXPECT_EQ(annotations_of(s.request().command).late_reply, nullptr);
}

}  // namespace kunci::detail::protocol::late_replies_test
