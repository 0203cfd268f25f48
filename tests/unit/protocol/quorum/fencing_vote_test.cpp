// How a lease comes to a fencing token. That the tokens rise whatever the network does is proved by
// stress/simulation/fencing_search.cpp.
#include <kunci/detail/companion_key.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/fencing_gate.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::FencingGate;
using kunci::FencingToken;
using kunci::Outcome;
using kunci::Reply;
using kunci::detail::protocol::LeaseTerms;
using kunci::detail::protocol::Request;
using kunci::detail::protocol::Verb;
using kunci::test::LeaseScript;
using Phase = kunci::detail::protocol::Lease::Phase;
using Try = kunci::detail::protocol::Lease::Try;

constexpr LeaseTerms one_node{.ttl = 10s, .fencing = true};
constexpr LeaseTerms five_with_fencing{.nodes = 5, .ttl = 10s, .fencing = true, .time_of_day = 5h};

Outcome granted(std::int64_t number, std::int64_t ttl_before = -2,
                std::chrono::microseconds time_of_day = 6h) {
    return Reply::array({Reply::integer(1), Reply::integer(ttl_before), Reply::integer(number),
                         Reply::integer(time_of_day.count())});
}

/// The arguments of a fenced claim behind its keys: token, ttl, least number, and how far that may be off.
std::vector<std::string> arguments_of(const Request& request) {
    std::vector<std::string> arguments;
    for (std::size_t i = 5; i < request.command.size(); ++i) arguments.emplace_back(request.command[i]);
    return arguments;
}

TEST(FencingOnOneNode, takes_one_command_that_follows_the_servers_clock) {
    LeaseScript s{one_node};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const Request request = s.request();
    EXPECT_EQ(request.verb, Verb::claim);
    EXPECT_EQ(request.command[3], "lock:k");
    EXPECT_EQ(request.command[4], "fence:{lock:k}");
    EXPECT_EQ(arguments_of(request).back(), "0");  // not at all
    s.answer(request, granted(1'700'000'000'000'000));
    EXPECT_EQ(s.lease.phase(), Phase::held);
    EXPECT_EQ(s.lease.fencing_token(), FencingToken{1'700'000'000'000'000});
}

TEST(FencingOnOneNode, refresh_asks_for_no_number) {
    LeaseScript s{one_node};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    s.answer(s.request(), granted(7));
    s.now = s.lease.wake_at();
    const Request refresh = s.request();
    EXPECT_EQ(refresh.verb, Verb::refresh);
    s.answer(refresh, LeaseScript::integer(5000));
    EXPECT_EQ(s.lease.fencing_token(), FencingToken{7});
}

TEST(FencingOnOneNode, lock_without_the_option_has_an_empty_token) {
    LeaseScript s{{.ttl = 10s}};
    s.acquire();
    EXPECT_FALSE(s.lease.fencing_token());
}

TEST(FencingOnOneNode, number_that_no_server_gives_is_no_grant) {
    for (const std::int64_t number : {std::int64_t{0}, std::int64_t{-5}, std::int64_t{1} << 53}) {
        LeaseScript s{one_node};
        s.lease.begin({.deadline = s.now + 1s, .is_last = true});
        s.answer(s.request(), granted(number));
        EXPECT_EQ(s.lease.try_state(), Try::failed) << number;
        EXPECT_TRUE(s.lease.may_hold_a_key());
    }
}

TEST(Fencing, grant_without_a_number_is_no_grant) {
    for (const LeaseTerms& terms : {one_node, five_with_fencing}) {
        LeaseScript s{terms};
        s.lease.begin({.deadline = s.now + 1s, .is_last = true});
        for (const Request& each : s.requests()) s.answer(each, LeaseScript::claimed());
        EXPECT_EQ(s.lease.try_state(), Try::failed) << terms.nodes;
        EXPECT_EQ(s.lease.verdict().code, kunci::Errc::misconfigured);
        EXPECT_TRUE(s.lease.may_hold_a_key());
    }
}

TEST(FencingOnOneNode, bad_counter_is_told_at_once_and_leaves_nothing_to_clean_up) {
    LeaseScript s{one_node};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    s.answer(s.request(), LeaseScript::error("ERR kunci: the fencing counter is no number"));
    EXPECT_EQ(s.lease.try_state(), Try::failed);
    EXPECT_EQ(s.lease.verdict().code, kunci::Errc::misconfigured);
    EXPECT_TRUE(s.lease.verdict().permanent);
    EXPECT_EQ(s.lease.verdict().detail, "the fencing counter is no number");
    EXPECT_FALSE(s.lease.may_hold_a_key());
}

/// Begins a try, in which the first nodes grant the lock with these numbers. Returns what all were asked.
std::vector<Request> begin_with_numbers(LeaseScript& s, const std::vector<std::int64_t>& numbers,
                                        kunci::TimePoint deadline) {
    s.lease.begin({.deadline = deadline, .is_last = true});
    std::vector<Request> requests = s.requests();
    for (std::size_t i = 0; i < numbers.size(); ++i) s.answer(requests[i], granted(numbers[i]));
    return requests;
}
std::vector<Request> begin_with_numbers(LeaseScript& s, const std::vector<std::int64_t>& numbers) {
    return begin_with_numbers(s, numbers, s.now + 1s);
}

// Its release finds the key that the first claim has made, and the second may be executed after that.
TEST(FencingOnFiveNodes, token_knows_of_a_second_claim_that_has_no_answer) {
    LeaseScript s{five_with_fencing};
    begin_with_numbers(s, {3, 8, 8, 3});
    const std::vector<Request> again = s.requests();
    ASSERT_EQ(again.size(), 2U);
    s.answer(again[1], granted(8, 9000));
    s.wait_for_stragglers();
    ASSERT_EQ(s.lease.phase(), Phase::held);

    LeaseScript later{{.nodes = 5, .ttl = 10s}};
    later.lease.release_known(later.now, later.now + 1s,
                              {.valid_until = later.now + 9s, .key_on_nodes = s.lease.key_on_nodes()});
    for (const Request& each : later.requests()) {
        later.answer(each, LeaseScript::integer(each.node < 4 ? 1 : 0));
    }
    EXPECT_EQ(later.lease.release_state(), kunci::detail::protocol::LeaseRelease::released);
    EXPECT_TRUE(later.lease.key_on_nodes().in_doubt.has(again[0].node));
}

TEST(FencingOnFiveNodes, all_are_proposed_the_same_time_of_day) {
    LeaseScript s{five_with_fencing};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    std::vector<Request> requests;
    while (auto next = s.lease.next_request(s.now)) {
        requests.push_back(*std::move(next));
        s.now += 1ms;  // time passes between two of them
    }
    ASSERT_EQ(requests.size(), 5U);
    const std::vector<std::string> expected{"token", "10000", std::to_string((6h).count() * 3'600'000'000),
                                            "500000"};
    for (const Request& each : requests) EXPECT_EQ(arguments_of(each), expected);
}

TEST(FencingOnFiveNodes, next_proposal_goes_by_the_clock_of_the_nodes) {
    LeaseScript s{five_with_fencing};  // takes it for six o'clock
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    for (const Request& each : s.requests()) s.answer(each, granted(1, -2, 20h));
    EXPECT_EQ(s.lease.time_of_day(), 19h);
    LeaseScript next{{.nodes = 5, .ttl = 10s, .fencing = true, .time_of_day = s.lease.time_of_day()}};
    next.now += 1s;
    next.lease.begin({.deadline = next.now + 1s, .is_last = true});
    EXPECT_EQ(arguments_of(next.requests().front())[2], std::to_string((20h + 1s) / 1us));
}

TEST(FencingOnFiveNodes, three_that_agree_are_enough) {
    LeaseScript s{five_with_fencing};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    s.answer(requests[4], granted(20));
    s.answer(requests[0], granted(20));
    EXPECT_EQ(s.lease.phase(), Phase::acquiring);
    s.answer(requests[2], granted(20));
    EXPECT_EQ(s.lease.phase(), Phase::held);
    EXPECT_EQ(s.lease.fencing_token(), FencingToken{20});
    s.answer(requests[1], granted(30));
    EXPECT_EQ(s.lease.fencing_token(), FencingToken{20});
}

TEST(FencingOnFiveNodes, those_with_a_lower_number_are_asked_to_accept_the_largest) {
    LeaseScript s{five_with_fencing};
    begin_with_numbers(s, {20, 22, 21});
    EXPECT_EQ(s.lease.phase(), Phase::acquiring);
    const auto second_round = s.requests();
    ASSERT_EQ(second_round.size(), 2U);
    for (const Request& each : second_round) {
        EXPECT_NE(each.node, 1U);
        EXPECT_EQ(arguments_of(each), (std::vector<std::string>{"token", "10000", "22"}));
    }
    s.answer(second_round[0], granted(22, 9999));
    EXPECT_EQ(s.lease.phase(), Phase::acquiring);
    s.answer(second_round[1], granted(22, 9999));
    EXPECT_EQ(s.lease.phase(), Phase::held);
    EXPECT_EQ(s.lease.fencing_token(), FencingToken{22});
}

TEST(FencingOnFiveNodes, second_round_waits_for_its_answers_only) {
    LeaseScript s{five_with_fencing};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    s.answer(requests[0], LeaseScript::claim_refused(1000));
    s.answer(requests[1], granted(20));
    s.answer(requests[2], granted(21));  // somebody else asks, too: the rest has a moment to decide
    EXPECT_LT(s.lease.wake_at(), s.now + 10ms);
    s.answer(requests[3], granted(22));
    EXPECT_EQ(s.requests().size(), 2U);
    s.now += 20ms;
    s.lease.on_time(s.now);
    EXPECT_EQ(s.lease.try_state(), Try::pending);
    EXPECT_GT(s.lease.wake_at(), s.now) << "or the driver would not sleep";
}

TEST(FencingOnFiveNodes, late_node_helps_where_another_one_hangs_in_the_second_round) {
    LeaseScript s{five_with_fencing};
    const auto requests = begin_with_numbers(s, {22, 22, 21});
    EXPECT_EQ(s.requests().size(), 1U);  // and no answer
    s.answer(requests[3], granted(20));
    const auto asked = s.requests();
    ASSERT_EQ(asked.size(), 1U);
    EXPECT_EQ(asked[0].node, 3U);
    s.answer(asked[0], granted(22, 9999));
    EXPECT_LT(s.lease.wake_at(), s.now + 10ms) << "it has a moment, so that its claim need not be cleaned up";
    s.wait_for_stragglers();
    EXPECT_EQ(s.lease.fencing_token(), FencingToken{22});
    EXPECT_EQ(s.lease.phase(), Phase::held);
}

TEST(FencingOnFiveNodes, node_that_has_a_larger_number_meanwhile_leads_to_one_more_round) {
    LeaseScript s{{.nodes = 3, .ttl = 10s, .fencing = true}};
    begin_with_numbers(s, {20, 22});
    s.answer(s.request(), granted(25, 9999));  // a late claim of the same tenure was executed in between
    const Request last = s.request();
    EXPECT_EQ(last.node, 1U);
    EXPECT_EQ(arguments_of(last).back(), "25");
    s.answer(last, granted(25, 9999));
    EXPECT_EQ(s.lease.fencing_token(), FencingToken{25});
}

TEST(FencingOnFiveNodes, lock_is_not_granted_if_the_second_round_outlasts_the_lease) {
    LeaseScript s{five_with_fencing};
    begin_with_numbers(s, {20, 22, 22}, kunci::TimePoint::max());
    const Request second = s.request();
    s.now += 10s;
    s.answer(second, granted(22, 1));
    EXPECT_NE(s.lease.phase(), Phase::held);
    EXPECT_EQ(s.lease.try_state(), Try::failed);
    EXPECT_EQ(s.lease.verdict().code, kunci::Errc::lease_lost);
}

TEST(FencingOnFiveNodes, node_that_has_lost_the_lock_gets_the_token_with_it) {
    LeaseScript s{{.nodes = 3, .ttl = 10s, .fencing = true}};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    for (const Request& each : s.requests()) s.answer(each, granted(20));
    bool healed = false;
    while (!healed) {
        s.now = s.lease.wake_at();
        for (const Request& each : s.requests()) {
            healed |= each.verb == Verb::claim;
            if (each.verb == Verb::claim) {
                EXPECT_EQ(arguments_of(each), (std::vector<std::string>{"token", "10000", "20"}));
            }
            s.answer(each, LeaseScript::integer(each.node == 0 ? -2 : 5000));
        }
        ASSERT_EQ(s.lease.phase(), Phase::held);
    }
}

TEST(FencingToken, is_compared_and_printed_as_its_number) {
    const FencingToken older{9'007'199'254'740'990};
    const FencingToken newer{9'007'199'254'740'991};
    EXPECT_LT(older, newer);
    EXPECT_LT(FencingToken{}, FencingToken{1});
    EXPECT_FALSE(FencingToken{});
    std::ostringstream text;
    text << newer;
    EXPECT_EQ(text.str(), "9007199254740991");
}

TEST(FencingGate, admits_the_newest_again_and_again_and_nobody_older) {
    FencingGate gate;
    EXPECT_FALSE(gate.admit({}));
    EXPECT_TRUE(gate.admit(FencingToken{10}));
    EXPECT_TRUE(gate.admit(FencingToken{10}));
    EXPECT_FALSE(gate.admit(FencingToken{9}));
    EXPECT_TRUE(gate.admit(FencingToken{11}));
    EXPECT_FALSE(gate.admit(FencingToken{10}));
    EXPECT_EQ(gate.newest(), FencingToken{11});
    EXPECT_FALSE(FencingGate{FencingToken{12}}.admit(FencingToken{11}));
}

TEST(FencingGate, never_lets_two_threads_pass_in_the_wrong_order) {
    FencingGate gate;
    constexpr std::uint64_t most = 100'000;
    const auto pass = [&gate](std::uint64_t first) {
        for (std::uint64_t i = first; i <= most; i += 2) {
            const bool admitted = gate.admit(FencingToken{i});
            const FencingToken newest = gate.newest();
            ASSERT_GE(newest, FencingToken{i}) << "admitted or not, nothing older is the newest afterwards";
            ASSERT_TRUE(admitted || newest > FencingToken{i});
        }
    };
    std::jthread odd{pass, 1};
    pass(2);
    odd.join();
    EXPECT_EQ(gate.newest(), FencingToken{most});
}

constexpr std::array<std::string_view, 14> odd_keys{
    "lock:a", "a",  "{a}",   "{{a}", "lock:{user:7}:cart", "lock:{}x", "{", "}",
    "a}b",    "}{", "{}{a}", "{a",   "a{b{c}d}",           "{10}a"};

TEST(CompanionKey, is_in_the_slot_of_the_key) {
    using kunci::detail::crc16;
    using kunci::detail::hash_tag_of;
    static_assert(crc16("123456789") == 0x31C3);  // the example of the cluster specification
    const auto slot_of = [](std::string_view key) {
        return crc16(hash_tag_of(key).empty() ? key : hash_tag_of(key)) % kunci::detail::hash_slots;
    };
    for (const std::string_view key : odd_keys) {
        const auto companion = kunci::detail::companion_key("fence:", key);
        EXPECT_EQ(slot_of(companion.view()), slot_of(key)) << companion.view();
    }
}

TEST(CompanionKey, is_another_one_for_every_key) {
    std::set<std::string> companions;
    for (const std::string_view key : odd_keys) {
        companions.emplace(kunci::detail::companion_key("fence:", key).view());
    }
    EXPECT_EQ(companions.size(), odd_keys.size());
}

}  // namespace
