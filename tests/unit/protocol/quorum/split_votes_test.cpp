// How a lease tells a split vote from keys that stay.
#include <kunci/engine/protocol/quorum/split_votes.hpp>

#include "support/lease_script.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace kunci::detail::protocol::split_votes_test {

using namespace std::chrono_literals;
using test::LeaseScript;

constexpr std::int64_t granted = 0;

/// Plays a round in which the first nodes name these holders, and the others are silent. Returns how long it has taken.
std::chrono::milliseconds play_round(LeaseScript& s, const std::vector<std::int64_t>& holders) {
    s.now += 1ms;
    const TimePoint began_at = s.now;
    s.lease.restart_with("another");
    s.lease.begin({.deadline = s.now + 1s, .is_last = true});
    const auto requests = s.requests();
    for (std::size_t i = 0; i < holders.size(); ++i) {
        s.answer(requests[i], holders[i] == granted ? LeaseScript::claimed()
                                                    : LeaseScript::claim_refused(1000, holders[i]));
    }
    if (s.lease.try_state() == LeaseTry::pending) s.wait_for_stragglers();
    EXPECT_EQ(s.lease.try_state(), LeaseTry::refused);
    return std::chrono::floor<std::chrono::milliseconds>(s.now - began_at);
}

TEST(KeysThatRefuseAgain, split_no_vote_once_they_outlast_a_round_and_a_silent_node_has_had_its_time) {
    const std::vector<std::int64_t> of_three{granted, 7};
    const std::vector<std::int64_t> of_five{granted, granted, 7, 8};
    for (const auto& holders : {of_three, of_five}) {
        LeaseScript s{{.nodes = holders.size() + 1, .ttl = 10s}};
        EXPECT_EQ(play_round(s, holders), 1ms);
        s.now += 130ms;
        EXPECT_EQ(play_round(s, holders), 2ms);
        EXPECT_TRUE(s.lease.vote_was_split()) << "it may be a rival that waits for votes";
        s.now += 20ms;
        EXPECT_EQ(play_round(s, holders), 128ms);
        EXPECT_FALSE(s.lease.vote_was_split());
    }
}

TEST(KeysThatRefuseAgain, still_split_the_vote_beside_a_new_key) {
    LeaseScript s{{.nodes = 3, .ttl = 10s}};
    for (std::int64_t rival = 10; rival < 20; ++rival) {
        play_round(s, {granted, 7, rival});
        EXPECT_TRUE(s.lease.vote_was_split());
        s.now += 200ms;
    }
    play_round(s, {granted, 7, 19});
    EXPECT_FALSE(s.lease.vote_was_split());
}

TEST(NewKeysInEachRound, split_each_vote_and_double_the_wait_for_a_silent_node) {
    LeaseScript s{{.nodes = 3, .ttl = 10s}};
    std::int64_t rival = 10;
    for (const auto wait : {1ms, 2ms, 4ms, 8ms, 16ms, 32ms, 64ms, 128ms, 128ms}) {
        EXPECT_EQ(play_round(s, {granted, ++rival}), wait);
        EXPECT_TRUE(s.lease.vote_was_split());
    }
}

}  // namespace kunci::detail::protocol::split_votes_test
