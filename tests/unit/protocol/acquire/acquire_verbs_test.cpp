// Which command asks a node for the lock.

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using protocol::LeaseTry;
using protocol::Verb;

const Outcome no_replicas = LeaseScript::error("NOREPLICAS Not enough good replicas to write.");

/// One try on one node. Returns how it has asked.
Verb try_with(LeaseScript& script, const Outcome& outcome) {
    script.lease.begin({.deadline = script.now + 1s});
    const auto request = script.request();
    script.now = outcome.has_reply() ? script.now + 1ms : request.deadline;
    script.answer(request, outcome);
    return request.verb;
}

TEST(AcquireVerbs, stay_with_set_while_the_server_refuses_commands) {
    LeaseScript s;
    EXPECT_EQ(try_with(s, no_replicas), Verb::set);
    EXPECT_EQ(try_with(s, LeaseScript::unreachable()), Verb::set);
    EXPECT_EQ(try_with(s, LeaseScript::taken()), Verb::set);
    EXPECT_EQ(try_with(s, no_replicas), Verb::claim);
    EXPECT_EQ(try_with(s, LeaseScript::ok()), Verb::set);
}

TEST(AcquireVerbs, claim_while_the_key_may_be_ours) {
    LeaseScript s;
    EXPECT_EQ(try_with(s, LeaseScript::maybe_executed()), Verb::set);
    EXPECT_EQ(try_with(s, no_replicas), Verb::claim);
    EXPECT_EQ(try_with(s, no_replicas), Verb::claim);
}

TEST(AcquireVerbs, remember_a_refusing_node_from_round_to_round) {
    LeaseScript s{{.nodes = 3}};
    s.lease.begin({.deadline = s.now + 1s});
    for (const auto& each : s.requests()) s.answer(each, each.node == 1 ? no_replicas : LeaseScript::taken());
    s.lease.restart_with("second");
    s.lease.begin({.deadline = s.now + 1s});
    const auto second = s.requests();
    ASSERT_EQ(second.size(), 3U);
    for (const auto& each : second) EXPECT_EQ(each.verb, each.node == 1 ? Verb::set : Verb::claim);
}

TEST(AcquireVerbs, probe_before_the_first_set_with_a_token_that_holds_nothing) {
    LeaseScript s{{.unprobed = detail::NodeSet::all()}};
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto probe = s.request();
    EXPECT_EQ(probe.command[4], "probe:token");
    EXPECT_FALSE(probe.recall);
    s.answer(probe, LeaseScript::integer(0));
    EXPECT_FALSE(s.lease.unprobed().has(0));
    const auto set = s.request();
    EXPECT_EQ(set.verb, Verb::set);
    s.answer(set, LeaseScript::ok());
    EXPECT_EQ(s.lease.try_state(), LeaseTry::granted);
}

TEST(AcquireVerbs, ask_a_far_node_for_the_lock_once_a_quorum_has_passed_the_probe) {
    LeaseScript s{
        {.nodes = 3, .unprobed = detail::NodeSet::of(0) | detail::NodeSet::of(1) | detail::NodeSet::of(2)}};
    s.lease.begin({.deadline = s.now + 1s});
    for (const Outcome& outcome : {LeaseScript::integer(0), LeaseScript::taken()}) {
        for (const auto& each : s.requests()) {
            if (each.node != 0) s.answer(each, outcome);
        }
    }
    s.wait_for_stragglers();
    s.lease.forget_requests();
    s.lease.restart_with("second");
    s.lease.begin({.deadline = s.now + 1s});
    EXPECT_EQ(s.requests().at(0).verb, Verb::claim);
}

// No Redis answers so, but a user's test double may.
TEST(AcquireVerbs, probe_that_is_answered_with_yes_is_not_repeated) {
    LeaseScript s{{.unprobed = detail::NodeSet::all()}};
    EXPECT_EQ(try_with(s, LeaseScript::integer(1)), Verb::probe);
    EXPECT_EQ(s.request().verb, Verb::set);
}

TEST(AcquireVerbs, probe_without_an_answer_leaves_nothing_to_release) {
    LeaseScript s{{.unprobed = detail::NodeSet::all()}};
    EXPECT_EQ(try_with(s, LeaseScript::maybe_executed()), Verb::probe);
    EXPECT_EQ(s.lease.try_state(), LeaseTry::failed);
    EXPECT_FALSE(s.lease.may_hold_a_key());
    EXPECT_TRUE(s.lease.unprobed().has(0));
}

TEST(AcquireVerbs, probe_that_is_answered_after_the_try_is_followed_by_nothing) {
    LeaseScript s{{.nodes = 3, .unprobed = detail::NodeSet::all()}};
    s.lease.begin({.deadline = s.now + 1s});
    const auto probes = s.requests();
    for (const std::size_t node : {0U, 1U}) s.answer(probes.at(node), LeaseScript::unreachable());
    s.wait_for_stragglers();
    ASSERT_EQ(s.lease.try_state(), LeaseTry::failed);
    s.answer(probes.at(2), LeaseScript::integer(0));
    EXPECT_TRUE(s.idle());
    EXPECT_FALSE(protocol::was_refused_somewhere(s.lease.nodes()));
}

}  // namespace
}  // namespace kunci::test
