// The same machine on several nodes: what an independent quorum rests on.
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/queries/ttl_query.hpp>

#include "support/background_script.hpp"
#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace {

namespace protocol = kunci::detail::protocol;
using namespace std::chrono_literals;
using kunci::Duration;
using kunci::TimePoint;
using kunci::detail::protocol::Lease;
using kunci::detail::protocol::LeaseTerms;
using kunci::detail::protocol::Request;
using kunci::detail::protocol::Verb;
using kunci::test::LeaseScript;
using Phase = Lease::Phase;
using Try = Lease::Try;

constexpr LeaseTerms five_nodes{.nodes = 5, .ttl = 10s};
constexpr Duration ten_second_validity = 10s - 1s - 2ms;

TEST(LeaseOnFiveNodes, asks_all_at_once) {
    LeaseScript s{five_nodes};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    ASSERT_EQ(requests.size(), 5U);
    for (std::size_t i = 0; i < 5; ++i) EXPECT_EQ(requests[i].node, i);
}

TEST(LeaseOnFiveNodes, is_held_as_soon_as_three_have_granted) {
    LeaseScript s{five_nodes};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    s.answer(requests[4], LeaseScript::ok());
    s.answer(requests[0], LeaseScript::ok());
    EXPECT_EQ(s.lease.phase(), Phase::acquiring);
    s.answer(requests[2], LeaseScript::ok());
    EXPECT_EQ(s.lease.phase(), Phase::held);
}

TEST(LeaseOnFiveNodes, waits_a_little_for_older_servers_if_its_quorum_has_a_young_one) {
    for (const bool another_grants : {true, false}) {
        LeaseScript s{five_nodes};
        s.lease.begin({.deadline = s.now + 1s, .is_last = true});
        const TimePoint start = s.now;
        const auto requests = s.requests();
        s.answer(requests[0], {kunci::Reply::status("OK"), 1, 1400ms});
        s.answer(requests[1], {kunci::Reply::status("OK"), 2, 900ms});
        s.answer(requests[2], LeaseScript::ok());
        s.answer(requests[3], LeaseScript::ok());
        EXPECT_EQ(s.lease.try_state(), Try::pending);
        another_grants ? static_cast<void>(s.answer(requests[4], LeaseScript::ok()))
                       : s.wait_for_stragglers();
        EXPECT_EQ(s.lease.try_state(), Try::granted);
        EXPECT_EQ(s.lease.grace_ends_at(), another_grants ? TimePoint::min() : start + 900ms);
    }
}

TEST(LeaseOnFiveNodes, is_refused_as_soon_as_no_quorum_is_left) {
    LeaseScript s{five_nodes};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    s.answer(requests[0], LeaseScript::ok());
    s.answer(requests[1], LeaseScript::taken());
    s.answer(requests[2], LeaseScript::taken());
    EXPECT_EQ(s.lease.try_state(), Try::pending);
    s.answer(requests[3], LeaseScript::taken());
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.try_state(), Try::refused);
    EXPECT_TRUE(s.lease.may_hold_a_key());
}

TEST(LeaseOnFiveNodes, fails_rather_than_being_refused_when_too_many_could_not_be_asked) {
    LeaseScript s{five_nodes};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    s.answer(requests[0], LeaseScript::taken());
    s.answer(requests[1], LeaseScript::unreachable());
    s.answer(requests[2], LeaseScript::unreachable());
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.try_state(), Try::failed);
    EXPECT_EQ(s.lease.verdict().code, kunci::Errc::unreachable);
}

TEST(LeaseOnFiveNodes, counts_the_quorum_over_all_nodes_not_over_the_reachable_ones) {
    LeaseScript s{five_nodes};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    for (const int dead : {0, 1, 2})
        s.answer(requests[static_cast<std::size_t>(dead)], LeaseScript::unreachable());
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.try_state(), Try::failed);
    s.answer(requests[3], LeaseScript::ok());
    s.answer(requests[4], LeaseScript::ok());
    EXPECT_NE(s.lease.phase(), Phase::held);
}

TEST(LeaseOnFiveNodes, is_valid_as_long_as_the_third_longest_of_its_nodes) {
    LeaseScript s{five_nodes};
    s.acquire();
    const TimePoint acquired = s.now;
    EXPECT_EQ(s.lease.valid_until(), acquired + ten_second_validity);
    s.now = s.lease.wake_at();
    // Refresh two nodes: the third longest is still an old one.
    std::size_t refreshed = 0;
    TimePoint last;
    while (refreshed < 2) {
        if (const auto request = s.lease.next_request(s.now)) {
            last = s.now;
            s.answer(*request, LeaseScript::integer(1000));
            ++refreshed;
        } else {
            s.now = s.lease.wake_at();
        }
    }
    EXPECT_EQ(s.lease.valid_until(), acquired + ten_second_validity);
    while (refreshed < 3) {
        if (const auto request = s.lease.next_request(s.now)) {
            s.answer(*request, LeaseScript::integer(1000));
            ++refreshed;
        } else {
            s.now = s.lease.wake_at();
        }
    }
    EXPECT_GT(s.lease.valid_until(), acquired + ten_second_validity);
    EXPECT_LE(s.lease.valid_until(), last + ten_second_validity);
}

TEST(LeaseOnFiveNodes, survives_two_nodes_that_lost_it_and_not_three) {
    LeaseScript s{five_nodes};
    s.acquire();
    std::size_t gone = 0;
    while (gone < 3) {
        s.now = s.lease.wake_at();
        while (const auto request = s.lease.next_request(s.now)) {
            const bool lost = request->node < 3;
            s.answer(*request, LeaseScript::integer(lost ? -2 : 1000));
            if (lost) ++gone;
            if (gone == 3) break;
            EXPECT_EQ(s.lease.phase(), Phase::held);
        }
    }
    EXPECT_EQ(s.lease.phase(), Phase::lost);
}

TEST(LeaseOnFiveNodes, asks_every_node_that_was_ever_asked_for_the_release) {
    LeaseScript s{five_nodes};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    s.answer(requests[0], LeaseScript::ok());
    for (const std::size_t i : {1U, 2U, 3U}) s.answer(requests[i], LeaseScript::taken());
    s.lease.release(s.now, s.now + 10s);
    EXPECT_EQ(s.requests().size(), 4U);  // node 4 has not answered yet
    s.answer(requests[4], LeaseScript::ok());
    const auto late = s.requests();
    ASSERT_EQ(late.size(), 1U);
    EXPECT_EQ(late[0].node, 4U);
    EXPECT_EQ(late[0].verb, Verb::release);
}

/// Asks all five, and has so many of them grant it.
std::vector<Request> begin_with_grants(LeaseScript& s, std::size_t grants) {
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    std::vector<Request> requests = s.requests();
    for (std::size_t i = 0; i < grants; ++i) s.answer(requests[i], LeaseScript::ok());
    return requests;
}

TEST(LeaseOnFiveNodes, waits_a_moment_for_the_rest_when_it_is_refused_and_no_longer) {
    LeaseScript s{five_nodes};
    const auto requests = begin_with_grants(s, 1);
    for (const std::size_t taken : {1U, 2U, 3U}) s.answer(requests[taken], LeaseScript::taken());
    EXPECT_EQ(s.lease.try_state(), Try::pending) << "what the fifth says in time need not be cleaned up";
    EXPECT_LE(s.lease.wake_at(), s.now + 1ms);
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.try_state(), Try::refused);

    LeaseScript prompt{five_nodes};
    const auto answered = begin_with_grants(prompt, 2);
    for (const std::size_t taken : {2U, 3U, 4U}) prompt.answer(answered[taken], LeaseScript::taken());
    EXPECT_EQ(prompt.lease.try_state(), Try::refused) << "there is nobody to wait for";
}

TEST(LeaseOnFiveNodes, waits_a_moment_for_the_rest_when_it_is_granted_after_a_refusal) {
    LeaseScript s{five_nodes};
    s.lease.restart_with("another");
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    for (const Request& each : s.requests()) {
        if (each.node < 3) s.answer(each, LeaseScript::claimed());
    }
    EXPECT_EQ(s.lease.try_state(), Try::pending) << "others ask, too: the rest may have refused";
    EXPECT_LE(s.lease.wake_at(), s.now + 1ms);
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.try_state(), Try::granted);
}

TEST(LeaseOnFiveNodes, gives_the_rest_some_time_when_nobody_knows_them_yet) {
    for (const Duration ttl : {Duration{10s}, Duration{100ms}}) {
        LeaseTerms terms = five_nodes;
        terms.ttl = ttl;
        terms.first_contact = true;
        LeaseScript s{terms};
        begin_with_grants(s, 3);
        EXPECT_EQ(s.lease.try_state(), Try::pending) << "the rest may be servers that have voted already";
        EXPECT_GE(s.lease.wake_at(), s.now + std::min<Duration>(ttl / 10, 50ms))
            << "a busy machine needs that";
        EXPECT_LE(s.lease.wake_at(), s.now + ttl / 5) << "it costs a part of the lease";
        s.wait_for_stragglers();
        EXPECT_EQ(s.lease.try_state(), Try::granted);
    }
}

TEST(LeaseOnFiveNodes, waits_only_once_for_who_the_rest_are) {
    LeaseTerms terms = five_nodes;
    terms.first_contact = true;
    LeaseScript s{terms};
    s.lease.begin({.deadline = s.now + 1s});
    const auto first = s.requests();
    for (const std::size_t i : {0U, 1U, 2U}) s.answer(first[i], LeaseScript::taken());
    s.wait_for_stragglers();
    ASSERT_EQ(s.lease.try_state(), Try::refused);
    s.lease.restart_with("another token");
    s.lease.begin({.deadline = s.now + 1s});
    const auto second = s.requests();
    for (const std::size_t i : {0U, 1U, 2U}) s.answer(second[i], LeaseScript::claimed());
    EXPECT_LT(s.lease.wake_at(), s.now + 10ms);
}

TEST(LeaseOnFiveNodes, counts_a_late_grant_and_does_not_mind_a_late_refusal) {
    LeaseScript s{five_nodes};
    const auto requests = begin_with_grants(s, 3);
    s.answer(requests[3], LeaseScript::ok());
    s.answer(requests[4], LeaseScript::taken());
    EXPECT_EQ(s.lease.phase(), Phase::held);
    const auto refreshes = (s.now = s.lease.wake_at(), s.requests());
    for (const Request& each : refreshes) {
        EXPECT_EQ(each.verb, each.node == 4 ? Verb::claim : Verb::refresh) << each.node;
    }
}

TEST(LeaseOnFiveNodes, refreshes_all_nodes_together) {
    LeaseScript s{five_nodes};
    s.acquire();
    s.now = s.lease.wake_at();
    EXPECT_EQ(s.requests().size(), 5U);
}

TEST(LeaseOnFiveNodes, gives_the_key_back_to_a_node_that_lost_it) {
    LeaseScript s{five_nodes};
    s.acquire();
    s.now = s.lease.wake_at();
    for (const Request& each : s.requests()) s.answer(each, LeaseScript::integer(each.node == 2 ? -2 : 1000));
    s.now = s.lease.wake_at();
    const Request healing = s.request();
    EXPECT_EQ(healing.node, 2U);
    EXPECT_EQ(healing.verb, Verb::claim);
    s.answer(healing, LeaseScript::claimed());
    s.now = s.lease.wake_at();
    for (const Request& each : s.requests()) EXPECT_EQ(each.verb, Verb::refresh) << each.node;
}

TEST(LeaseOnFiveNodes, gives_no_key_back_when_it_is_lost) {
    LeaseScript s{five_nodes};
    s.acquire();
    s.now = s.lease.valid_until();
    EXPECT_TRUE(s.idle());
    EXPECT_EQ(s.lease.phase(), Phase::lost);
}

TEST(LeaseOnFiveNodes, is_released_when_three_have_said_so_and_leaves_the_rest_to_the_background) {
    LeaseScript s{five_nodes};
    s.acquire();
    s.lease.release(s.now, s.now + 1s);
    const auto releases = s.requests();
    ASSERT_EQ(releases.size(), 5U);
    for (const std::size_t i : {0U, 1U, 2U}) s.answer(releases[i], LeaseScript::integer(1));
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.release_state(), Lease::Release::released);
    EXPECT_TRUE(s.lease.owes_a_release(protocol::HolderIs::there));
    EXPECT_EQ(kunci::test::BackgroundScript(s, protocol::HolderIs::there).asked_nodes(),
              (std::vector<std::size_t>{3, 4}))
        << "only those that have not said so";
}

TEST(LeaseOnFiveNodes, does_not_wait_to_release_where_it_never_was) {
    LeaseScript s{five_nodes};
    const auto requests = begin_with_grants(s, 3);
    s.answer(requests[3], LeaseScript::unreachable());
    const auto key_on_nodes = s.lease.key_on_nodes();
    LeaseScript later{five_nodes};
    later.lease.release_known(later.now, later.now + 1s,
                              {.valid_until = later.now + 9s, .key_on_nodes = key_on_nodes});
    for (const Request& each : later.requests()) {
        if (each.node < 3) later.answer(each, LeaseScript::integer(1));
    }
    EXPECT_LE(later.lease.wake_at(), later.now + 1ms);
    later.wait_for_stragglers();
    EXPECT_EQ(later.lease.release_state(), Lease::Release::released);
}

TEST(LeaseOnFiveNodes, is_released_though_a_node_of_its_quorum_says_nothing_any_more) {
    LeaseScript s{five_nodes};
    const auto requests = begin_with_grants(s, 3);
    for (const std::size_t i : {3U, 4U}) s.answer(requests[i], LeaseScript::taken());
    ASSERT_EQ(s.lease.phase(), Phase::held);
    s.lease.release(s.now, s.now + 1s);
    for (const Request& each : s.requests()) {
        if (each.node != 0) s.answer(each, LeaseScript::integer(each.node < 3 ? 1 : 0));
    }
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.release_state(), Lease::Release::released) << "four are free, and the fifth had it";
}

// The driver would spin if the lease asked to be woken at an instant in the past.
TEST(LeaseOnFiveNodes, waits_for_all_if_a_late_answer_makes_its_release_uncertain_again) {
    LeaseScript s{five_nodes};
    s.answer(begin_with_grants(s, 4)[4], LeaseScript::taken());
    s.lease.release(s.now, s.now + 1s);
    const auto releases = s.requests();
    for (const std::size_t i : {0U, 1U}) s.answer(releases[i], LeaseScript::integer(1));
    s.answer(releases[2], LeaseScript::integer(0));
    ASSERT_LE(s.lease.wake_at(), s.now + 51ms) << "the fourth had it, so it would be a release by three";
    s.answer(releases[3], LeaseScript::integer(0));
    s.now += 51ms;
    s.lease.on_time(s.now);
    EXPECT_EQ(s.lease.release_state(), Lease::Release::pending);
    EXPECT_GT(s.lease.wake_at(), s.now);
    s.answer(releases[4], LeaseScript::integer(0));
    EXPECT_EQ(s.lease.release_state(), Lease::Release::not_ours);
}

TEST(LeaseOnFiveNodes, was_not_ours_any_more_if_too_many_had_lost_it) {
    LeaseScript s{five_nodes};
    s.acquire();
    s.lease.release(s.now, s.now + 1s);
    for (const Request& each : s.requests()) {
        if (each.node != 0) s.answer(each, LeaseScript::integer(each.node == 1 ? 1 : 0));
    }
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.release_state(), Lease::Release::not_ours);
}

TEST(LeaseOnFiveNodes, is_not_sure_of_a_release_without_a_quorum) {
    LeaseScript s{five_nodes};
    s.acquire();
    s.lease.release(s.now, s.now + 1s);
    const auto releases = s.requests();
    for (const std::size_t i : {0U, 1U}) s.answer(releases[i], LeaseScript::integer(1));
    for (const std::size_t i : {2U, 3U, 4U}) s.answer(releases[i], LeaseScript::unreachable());
    EXPECT_EQ(s.lease.release_state(), Lease::Release::unknown);
}

TEST(LeaseOnFiveNodes, begins_a_new_round_with_a_new_token) {
    LeaseScript s{five_nodes};
    const auto requests = begin_with_grants(s, 2);
    for (const std::size_t i : {2U, 3U, 4U}) s.answer(requests[i], LeaseScript::taken());
    ASSERT_EQ(s.lease.try_state(), Try::refused);
    s.lease.restart_with("another");
    EXPECT_FALSE(s.lease.may_hold_a_key());
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    for (const Request& each : s.requests()) {
        EXPECT_EQ(each.verb, Verb::claim);
        EXPECT_EQ(each.command[4], "another");
    }
}

TEST(LeaseOnFiveNodes, remembers_where_its_key_may_be) {
    LeaseScript s{five_nodes};
    const auto requests = begin_with_grants(s, 3);
    s.answer(requests[3], LeaseScript::taken());
    const auto key_on_nodes = s.lease.key_on_nodes();
    EXPECT_TRUE(key_on_nodes.in_doubt.has(4));
    EXPECT_FALSE(key_on_nodes.in_doubt.has(0));
    EXPECT_TRUE(key_on_nodes.absent.has(3));
    EXPECT_FALSE(key_on_nodes.absent.has(0));

    LeaseScript later{five_nodes};
    later.lease.release_known(later.now, later.now + 1s, {.key_on_nodes = key_on_nodes});
    for (const Request& each : later.requests()) EXPECT_EQ(each.verb, Verb::release);
}

// A release that finds the key of one of them has not ended what the other may yet make.
TEST(LeaseOnFiveNodes, remembers_where_it_was_asked_for_twice) {
    LeaseScript s{five_nodes};
    const auto requests = begin_with_grants(s, 2);
    s.answer(requests[2], LeaseScript::maybe_executed());
    ASSERT_EQ(s.request().node, 2U) << "asked again at once";
    for (const std::size_t i : {3U, 4U}) s.answer(requests[i], LeaseScript::ok());
    s.wait_for_stragglers();
    ASSERT_EQ(s.lease.phase(), Phase::held);

    LeaseScript later{five_nodes};
    later.lease.release_known(later.now, later.now + 1s,
                              {.valid_until = later.now + 9s, .key_on_nodes = s.lease.key_on_nodes()});
    for (const Request& each : later.requests()) later.answer(each, LeaseScript::integer(1));
    EXPECT_EQ(later.lease.release_state(), Lease::Release::released);
    EXPECT_TRUE(later.lease.owes_a_release(protocol::HolderIs::there));
}

TEST(LeaseOnFiveNodes, leaves_nothing_behind_if_only_refreshes_had_no_answer) {
    LeaseScript s{five_nodes};
    s.acquire();
    s.now = s.lease.wake_at();
    ASSERT_EQ(s.requests().size(), 5U);

    LeaseScript later{five_nodes};
    later.lease.release_known(later.now, later.now + 1s,
                              {.valid_until = later.now + 9s, .key_on_nodes = s.lease.key_on_nodes()});
    for (const Request& each : later.requests()) later.answer(each, LeaseScript::integer(1));
    EXPECT_FALSE(later.lease.owes_a_release(protocol::HolderIs::there))
        << "there is nothing any more that they could prolong";
}

TEST(LeaseOnFiveNodes, tells_a_split_vote_from_a_holder) {
    const auto after_claims = [](const std::array<std::int64_t, 5>& holders) {
        LeaseScript s{five_nodes};
        s.lease.restart_with("another");
        s.lease.begin({.deadline = s.now + 1s, .is_last = true});
        for (const Request& each : s.requests()) {
            const std::int64_t holder = holders.at(each.node);
            s.answer(each, holder == 0 ? LeaseScript::claimed() : LeaseScript::claim_refused(1000, holder));
        }
        EXPECT_EQ(s.lease.try_state(), Try::refused);
        return s.lease.vote_was_split();
    };
    EXPECT_TRUE(after_claims({0, 0, 7, 7, 8}));
    EXPECT_TRUE(after_claims({6, 6, 7, 7, 8}));
    EXPECT_FALSE(after_claims({0, 0, 7, 7, 7}));
    EXPECT_FALSE(after_claims({7, 7, 7, 7, 7}));
}

TEST(LeaseOnFiveNodes, tells_what_each_node_said_and_what_most_of_them_did) {
    LeaseScript s{five_nodes};
    const auto requests = begin_with_grants(s, 1);
    s.answer(requests[1], LeaseScript::unreachable());
    s.answer(requests[2], LeaseScript::error("LOADING Redis is loading the dataset in memory"));
    s.answer(requests[3], LeaseScript::error("LOADING Redis is loading the dataset in memory"));
    s.wait_for_stragglers();
    ASSERT_EQ(s.lease.try_state(), Try::failed);
    const auto& verdict = s.lease.verdict();
    EXPECT_EQ(verdict.code, kunci::Errc::loading);
    EXPECT_EQ(verdict.code_word, "LOADING");
    EXPECT_FALSE(verdict.permanent);
    ASSERT_EQ(verdict.nodes->size(), 5U);
    EXPECT_EQ(verdict.nodes->at(1).code, kunci::Errc::unreachable);
    EXPECT_EQ(verdict.nodes->at(4).detail, "no answer yet");
}

TEST(LeaseOnFiveNodes, gives_up_at_once_only_if_a_quorum_is_hopeless) {
    const auto denied = LeaseScript::error("NOPERM this user has no permissions to run the 'set' command");
    for (const std::size_t hopeless : {2U, 3U}) {
        LeaseScript s{five_nodes};
        s.lease.begin({.deadline = s.now + 1s, .is_last = true});
        const auto requests = s.requests();
        for (const Request& each : requests) {
            s.answer(each, each.node < hopeless ? denied : LeaseScript::unreachable());
        }
        EXPECT_EQ(s.lease.verdict().permanent, hopeless == 3) << hopeless;
    }
}

TEST(LeaseOnThreeNodes, waits_for_no_dead_node_when_another_has_voted_for_somebody_else) {
    LeaseScript s{{.nodes = 3, .ttl = 10s}};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    s.answer(requests[0], LeaseScript::ok());
    s.answer(requests[1], LeaseScript::taken());
    EXPECT_LE(s.lease.wake_at(), s.now + 20ms);
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.try_state(), Try::refused);
    EXPECT_TRUE(s.lease.vote_was_split());

    LeaseScript far{{.nodes = 3, .ttl = 10s}};
    for (int round = 0; round < 7; ++round) {
        far.lease.restart_with("another");
        far.lease.begin({.deadline = far.now + 1s, .is_last = true});
        const auto asked = far.requests();
        far.answer(asked[0], LeaseScript::claimed());
        far.answer(asked[1], LeaseScript::claim_refused(1000));
        far.wait_for_stragglers();
        ASSERT_EQ(far.lease.try_state(), Try::refused);
    }
    far.lease.restart_with("another");
    far.lease.begin({.deadline = far.now + 1s, .is_last = true});
    const auto again = far.requests();
    far.answer(again[0], LeaseScript::claimed());
    far.answer(again[1], LeaseScript::claim_refused(1000));
    far.now += 70ms;
    far.answer(again[2], LeaseScript::claimed());
    EXPECT_EQ(far.lease.try_state(), Try::granted) << "it may only be further away";
}

TEST(LeaseOnThreeNodes, releases_on_a_refusing_node_only_if_its_server_has_granted_under_another_address) {
    const auto from_server = [](std::uint64_t server, kunci::Outcome outcome) {
        outcome.set_origin(server);
        return outcome;
    };
    for (const bool is_one_server : {false, true}) {
        LeaseScript s{{.nodes = 3, .ttl = 10s}};
        s.lease.begin({.deadline = s.now + 1s, .is_last = true});
        const auto requests = s.requests();
        s.answer(requests[1], from_server(11, LeaseScript::taken()));
        s.answer(requests[2], from_server(is_one_server ? 11 : 12, LeaseScript::ok()));
        s.answer(requests[0], from_server(10, LeaseScript::taken()));
        ASSERT_EQ(s.lease.try_state(), Try::refused);

        const auto asked = kunci::test::BackgroundScript{s}.asked_nodes();
        EXPECT_EQ(asked, (is_one_server ? std::vector<std::size_t>{1, 2} : std::vector<std::size_t>{2}));
    }
}

TEST(LeaseOnThreeNodes, gives_a_missing_key_back_only_after_a_quorum_has_confirmed_the_lease) {
    LeaseScript s{{.nodes = 3, .ttl = 30s}};
    s.acquire();
    // Node 0 has lost the key. Returns whether it is given the key again by `end`.
    const auto heals = [&](const kunci::Outcome& of_the_others, kunci::TimePoint end) {
        while (s.lease.phase() == Phase::held && s.lease.wake_at() < end) {
            s.now = s.lease.wake_at();
            for (const Request& each : s.requests()) {
                if (each.verb == Verb::claim) return true;
                s.answer(each, each.node == 0 ? LeaseScript::integer(-2) : of_the_others);
            }
        }
        return false;
    };
    ASSERT_FALSE(heals(LeaseScript::unreachable(), s.now + 20s)) << "it may have been released everywhere";
    EXPECT_TRUE(heals(LeaseScript::integer(1000), s.now + 20s));
}

TEST(LeaseOnThreeNodes, does_not_come_back_to_life_when_its_token_was_released_by_somebody_else) {
    LeaseScript s{{.nodes = 3, .ttl = 30s}};
    s.acquire();
    // The nodes are asked at different times from now on, since two of them could not be reached for a while.
    for (int i = 0; i < 40; ++i) {
        s.now = s.lease.wake_at();
        for (const Request& each : s.requests()) {
            const bool reachable = i > static_cast<int>(each.node) * 3;
            s.answer(each, reachable ? LeaseScript::integer(1000) : LeaseScript::unreachable());
        }
        ASSERT_EQ(s.lease.phase(), Phase::held);
    }
    std::array<bool, 3> has_key{};  // released everywhere
    const TimePoint released = s.now;
    while (s.lease.phase() == Phase::held && s.now < released + 120s) {
        s.now = s.lease.wake_at();
        for (const Request& each : s.requests()) {
            if (each.verb == Verb::claim) {
                s.answer(each, LeaseScript::claimed());
                has_key.at(each.node) = true;
            } else {
                s.answer(each, LeaseScript::integer(has_key.at(each.node) ? 1000 : -2));
            }
        }
    }
    EXPECT_EQ(s.lease.phase(), Phase::lost);
    EXPECT_LE(s.now, released + 10s) << "at the next refresh";
}

TEST(LeaseOnThreeNodes, was_lost_though_a_node_that_never_had_it_says_so_late) {
    LeaseScript s{{.nodes = 3, .ttl = 10s}};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    s.answer(requests[0], LeaseScript::ok());
    s.answer(requests[1], LeaseScript::ok());
    s.answer(requests[2], LeaseScript::taken());
    ASSERT_EQ(s.lease.phase(), Phase::held);
    s.lease.release(s.now, s.now + 1s);
    const auto releases = s.requests();
    s.answer(releases[2], LeaseScript::maybe_executed());
    s.answer(s.request(), LeaseScript::integer(0));
    s.answer(releases[1], LeaseScript::integer(0));
    s.answer(releases[0], LeaseScript::integer(1));
    EXPECT_EQ(s.lease.release_state(), Lease::Release::not_ours);
}

/// A try of one second, whose first node has a backlog.
class BackloggedNode : public ::testing::Test {
  protected:
    BackloggedNode() {
        s_.lease.withhold_acquires_from(kunci::detail::NodeSet::of(0));
        s_.lease.begin({.deadline = s_.now + 1s});
        others_ = s_.requests();
    }

    LeaseScript s_{{.nodes = 3}};
    std::vector<Request> others_;
};

TEST_F(BackloggedNode, neither_counts_as_free_nor_is_owed_a_release_if_the_others_grant_the_lock) {
    ASSERT_EQ(others_.size(), 2U);
    for (const Request& each : others_) s_.answer(each, LeaseScript::ok());
    ASSERT_EQ(s_.lease.phase(), Phase::held);
    s_.lease.release(s_.now, s_.now + 1s);
    const auto releases = s_.requests();
    s_.answer(releases.at(1), LeaseScript::integer(1));
    EXPECT_EQ(s_.lease.wake_at(), TimePoint::max()) << "one free node is no quorum";
    s_.answer(releases.at(2), LeaseScript::integer(1));
    s_.wait_for_stragglers();
    EXPECT_EQ(s_.lease.release_state(), Lease::Release::released);
    EXPECT_FALSE(s_.lease.owes_a_release(protocol::HolderIs::gone));
}

TEST_F(BackloggedNode, is_not_asked_to_decide_a_split_vote) {
    s_.answer(others_.at(0), LeaseScript::ok());
    s_.answer(others_.at(1), LeaseScript::taken());
    s_.wait_for_stragglers();
    EXPECT_EQ(s_.lease.try_state(), Try::refused);
    EXPECT_TRUE(s_.idle());
}

TEST_F(BackloggedNode, is_asked_at_once_when_another_node_fails) {
    s_.answer(others_.at(0), LeaseScript::ok());
    s_.answer(others_.at(1), LeaseScript::unreachable());
    s_.answer(s_.request(), LeaseScript::claimed());
    EXPECT_EQ(s_.lease.phase(), Phase::held);
}

TEST_F(BackloggedNode, is_not_asked_for_a_slow_node_but_soon_after_its_backlog_has_ended) {
    s_.answer(others_.at(0), LeaseScript::ok());
    s_.now += 900ms;
    EXPECT_TRUE(s_.idle());
    s_.lease.withhold_acquires_from({});
    ASSERT_EQ(s_.lease.wake_at(), s_.now + 10ms);
    s_.now += 10ms;
    s_.answer(s_.request(), LeaseScript::claimed());
    EXPECT_EQ(s_.lease.phase(), Phase::held);
}

TEST_F(BackloggedNode, keeps_no_try_waiting_beyond_its_deadline) {
    s_.now += 1s;
    EXPECT_EQ(s_.request().deadline, s_.now);
}

TEST(LeaseOnThreeNodes, withholds_nothing_if_the_nodes_without_a_backlog_are_no_quorum) {
    LeaseScript s{{.nodes = 3}};
    s.lease.withhold_acquires_from(kunci::detail::NodeSet::of(0) | kunci::detail::NodeSet::of(2));
    s.lease.begin({});
    EXPECT_EQ(s.requests().size(), 3U);
}

TEST(LeaseOnThreeNodes, expects_no_key_of_an_unanswered_refresh_where_its_token_had_none) {
    LeaseScript s{{.nodes = 3}};
    s.lease.resume(s.now + 1s, {.key_on_nodes = {.absent = kunci::detail::NodeSet::of(2)}});
    for (const Request& each : s.requests()) {
        if (each.node != 2) s.answer(each, LeaseScript::integer(1000));
    }
    ASSERT_EQ(s.lease.phase(), Phase::held);
    EXPECT_TRUE(s.lease.key_on_nodes().in_doubt.empty());
}

TEST(LeaseOnThreeNodes, still_refreshes_its_key_on_a_backlogged_node) {
    LeaseScript s{{.nodes = 3}};
    s.acquire();
    s.lease.withhold_acquires_from(kunci::detail::NodeSet::of(0));
    s.now += s.lease.terms().refresh_interval();
    EXPECT_EQ(s.requests().size(), 3U);
}

TEST(TtlQuery, is_known_when_a_quorum_has_told) {
    protocol::TtlQuery question{"lock:k", 3, TimePoint{1s}};
    std::vector<Request> requests;
    while (auto next = question.next_request(TimePoint{})) requests.push_back(*std::move(next));
    ASSERT_EQ(requests.size(), 3U);
    question.on_outcome(0, requests[0].id, LeaseScript::integer(500), TimePoint{});
    question.on_outcome(1, requests[1].id, LeaseScript::unreachable(), TimePoint{});
    EXPECT_TRUE(question.awaits_outcomes());
    EXPECT_FALSE(question.answer());
    question.on_outcome(2, requests[2].id, LeaseScript::integer(700), TimePoint{});
    EXPECT_FALSE(question.awaits_outcomes());
    EXPECT_EQ(question.answer(), 500ms);
}

}  // namespace
