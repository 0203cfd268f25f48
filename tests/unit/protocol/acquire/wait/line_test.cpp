// Several callers in one line: which of them takes a step, and what the others learn of it.
#include <kunci/engine/protocol/acquire/wait/line.hpp>

#include "support/scripted_waiter.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>

namespace kunci::detail::protocol::line_test {

using namespace std::chrono_literals;
using test::LeaseScript;
using test::queued;
using test::scripted::Waiter;
using test::scripted::Words;

constexpr LeaseTerms semaphore{.hand_off = true, .limit = 50};
constexpr LeaseTerms readers{.hand_off = true, .limit = kunci::detail::no_limit};

Outcome claimed_leaving(std::int64_t permits) {
    return Reply::array({Reply::integer(1), Reply::integer(-2), Reply::integer(permits)});
}

class LineTest : public ::testing::Test {
  protected:
    /// The first one joins the queue. All sleep afterwards.
    void line_up(std::size_t count, const LeaseTerms& terms = Waiter::one_node) {
        all_.emplace_back(client_, terms).queue_up(queued(5, 1234));
        all_[0].advance();
        while (all_.size() < count) arrive(terms);
    }

    Waiter& arrive(const LeaseTerms& terms = Waiter::one_node, Duration wait_timeout = 1h) {
        Waiter& waiter = all_.emplace_back(client_, terms, wait_timeout);
        waiter.enter();
        waiter.advance();
        return waiter;
    }

    /// Wakes all. Returns a letter for each: it claims, polls or stands, or has ended.
    std::string states() {
        std::string letters;
        for (Waiter& each : all_) {
            each.advance();
            if (each.caller.is_over()) each.leave();
            const Caller::State state = each.caller.state();
            letters += each.caller.is_over()              ? '-'
                       : state == Caller::State::standing ? 's'
                       : state == Caller::State::polling  ? 'p'
                                                          : 'c';
        }
        return letters;
    }

    test::LineScript client_;
    std::deque<Waiter> all_;
};

// ---- the entry ---------------------------------------------------------------------------------------------

TEST_F(LineTest, keeps_its_entry_when_a_caller_gives_up_and_lends_the_token_to_the_next) {
    line_up(2);
    const std::string name = all_[0].name_sent();
    all_[0].leave();
    EXPECT_GE(all_[1].pause(), 500ms);
    EXPECT_EQ(all_[1].poll({queued(5, 1234)}), Words{"queue_up"});
    EXPECT_EQ(all_[1].name_sent(), name);
    client_.tell("turn");
    EXPECT_EQ(all_[1].poll({LeaseScript::claimed()}), Words{"claim"});
    EXPECT_EQ(all_[1].name_of_token(), name);
    EXPECT_TRUE(client_.left.empty());
}

TEST_F(LineTest, a_caller_that_has_polled_for_the_turn_of_another_expects_no_plan_of_gaps_at_its_release) {
    line_up(2);
    client_.line->step_aside(all_[0].member, client_.now);
    ASSERT_EQ(all_[1].poll({queued(0, 1234)}), Words{"queue_up"});
    client_.line->step_back(all_[0].member);
    client_.tell("turn");
    all_[0].poll({LeaseScript::claimed()});
    EXPECT_TRUE(all_[0].lease.terms().was_queued);
    all_[0].leave();

    client_.line->note_release(false, client_.now);
    EXPECT_EQ(all_[1].poll({LeaseScript::ok()}), Words{"SET"});
    ASSERT_TRUE(all_[1].is_granted());
    EXPECT_FALSE(all_[1].lease.terms().was_queued);
}

TEST_F(LineTest, a_caller_that_backs_off_from_an_unknown_error_holds_up_no_other) {
    client_.server_has_worked = true;
    Waiter& standby = all_.emplace_back(client_, Waiter::one_node, Duration::max());
    standby.poll({LeaseScript::error("ERR quota")});
    EXPECT_GE(standby.pause(), 500ms);
    Waiter& limited = arrive(Waiter::one_node, 3s);
    EXPECT_EQ(limited.pause(), 0s);
    limited.poll({LeaseScript::error("ERR quota")});
    EXPECT_TRUE(limited.caller.is_over());
    EXPECT_FALSE(standby.caller.is_over());
}

TEST_F(LineTest, renews_its_entry_in_time_for_a_caller_that_waits_for_longer_than_the_others) {
    all_.emplace_back(client_, Waiter::one_node, 300ms).queue_up(queued(9));
    EXPECT_EQ(all_[0].sent.at(0).command[11], "299");
    arrive(Waiter::one_node, 10s);
    EXPECT_EQ(all_[0].pause(), 150ms);
    all_[0].poll({queued(9)});
    EXPECT_EQ(all_[0].sent.at(0).command[11], "9849");
}

TEST_F(LineTest, replaces_its_entry_if_the_next_caller_needs_a_token_with_another_sign) {
    line_up(1);
    arrive({.max_hold = 1h, .hand_off = true});
    all_[0].leave();
    EXPECT_EQ(all_[1].pause(), 0s);
    all_[1].poll({queued(5, 1234)});
    EXPECT_EQ(client_.left, Words{all_[0].name_sent()});
    EXPECT_EQ(all_[1].ticket_sent(), "1234");
}

TEST_F(LineTest, never_lends_a_token_again_whose_claim_may_still_succeed) {
    line_up(2);
    const std::string name = all_[0].name_sent();
    client_.tell("turn");
    all_[0].poll({LeaseScript::maybe_executed()}, 1s);
    EXPECT_EQ(states(), "cs");
    all_[0].leave();
    EXPECT_EQ(client_.left, Words{name});
    all_[1].poll({queued(0, 1234)});
    EXPECT_NE(all_[1].name_sent(), name);
    EXPECT_EQ(all_[1].ticket_sent(), "1234");
}

TEST_F(LineTest, takes_the_token_from_a_caller_that_was_refused) {
    line_up(2);
    const std::string name = all_[0].name_sent();
    client_.tell("turn");
    all_[0].poll({LeaseScript::claim_refused(9000)});
    EXPECT_NE(all_[0].name_of_token(), name);
    EXPECT_EQ(states(), "ps");
}

TEST_F(LineTest, goes_to_the_end_of_the_queue_after_its_turn) {
    line_up(2);
    client_.tell("turn");
    all_[0].poll({LeaseScript::claimed()});
    EXPECT_EQ(states(), "-s");
    EXPECT_EQ(all_[1].poll({queued(5)}), Words{"queue_up"});
    EXPECT_EQ(all_[1].ticket_sent(), "0");
}

TEST_F(LineTest, polls_after_a_release_of_its_client_only_if_that_has_not_handed_over) {
    line_up(2);
    client_.line->note_release(true, client_.now);
    EXPECT_EQ(states(), "ss");
    client_.line->note_release(false, client_.now);
    EXPECT_EQ(states(), "ps");
}

TEST_F(LineTest, without_an_entry_tries_after_a_release_and_joins_the_queue_after_a_hand_over) {
    line_up(3);
    client_.tell("turn");
    all_[0].poll({LeaseScript::claimed()});
    client_.line->note_release(false, client_.now);
    EXPECT_EQ(all_[1].poll({LeaseScript::ok()}), Words{"SET"});
    client_.line->note_release(true, client_.now);
    EXPECT_EQ(states(), "--p");
}

// ---- gaps of its own ---------------------------------------------------------------------------------------

class BusyLineTest : public LineTest {
  protected:
    /// The first caller gets the lock, and its release finds no queue. The second one then holds the lock.
    void SetUp() override {
        line_up(3);
        client_.tell("turn");
        all_[0].poll({LeaseScript::claimed()});
        all_[0].leave();
        release_after(1min);
        EXPECT_EQ(all_[1].pause(), 0s) << "the first release only starts the clock";
        all_[1].poll({LeaseScript::ok()});
        all_[1].leave();
    }

    void release_after(Duration tenure) {
        client_.now += tenure;
        client_.line->note_release(false, client_.now);
    }
};

TEST_F(BusyLineTest, passes_the_lock_on_at_once_within_a_period) {
    release_after(969ms);
    EXPECT_EQ(all_[2].pause(), 0s);
    EXPECT_EQ(all_[2].reason, Reason::free_permit);
}

TEST_F(BusyLineTest, spends_no_gap_on_a_release_in_the_background) {
    client_.now += 970ms;
    client_.line->note_background_release(client_.now);
    EXPECT_EQ(client_.line->own_gaps().ends_at(), TimePoint::min());
    release_after(10ms);
    EXPECT_EQ(all_[2].pause(), 57ms);
}

TEST_F(BusyLineTest, leaves_a_gap_after_a_period) {
    release_after(970ms);
    EXPECT_EQ(all_[2].pause(), 57ms);
    EXPECT_EQ(all_[2].poll({LeaseScript::ok()}), Words{"SET"});
    EXPECT_EQ(all_[2].reason, Reason::own_gap_ends);
    Waiter& next = arrive();
    all_[2].leave();
    release_after(1ms);
    EXPECT_EQ(next.pause(), 0s);
    EXPECT_EQ(next.reason, Reason::free_permit);
}

// ---- a caller in the observer ------------------------------------------------------------------------------

TEST_F(LineTest, keeps_its_turn_for_a_caller_that_steps_aside_for_a_moment) {
    line_up(2);
    client_.line->step_aside(all_[0].member, client_.now);
    client_.tell("turn");
    EXPECT_EQ(all_[1].pause(), 50ms);
    client_.line->step_back(all_[0].member);
    EXPECT_EQ(states(), "cs");
}

TEST_F(LineTest, goes_on_without_a_caller_that_stays_away_and_keeps_its_position) {
    line_up(3);
    client_.line->step_aside(all_[0].member, client_.now);
    client_.tell("turn");
    EXPECT_EQ(all_[1].poll({LeaseScript::claimed()}), Words{"claim"});
    EXPECT_EQ(all_[1].reason, Reason::caller_is_away);
    client_.line->step_back(all_[0].member);
    client_.line->note_release(false, client_.now);
    EXPECT_EQ(states(), "c-s");
}

// ---- permits -----------------------------------------------------------------------------------------------

TEST_F(LineTest, lets_as_many_claim_as_permits_are_free) {
    line_up(7, semaphore);
    client_.tell("turn");
    EXPECT_EQ(states(), "cssssss");
    all_[0].poll({claimed_leaving(3)});
    EXPECT_EQ(states(), "-cccsss");
    all_[1].poll({claimed_leaving(2)});
    EXPECT_EQ(states(), "--ccsss") << "those two places are being claimed";
    client_.line->note_release(false, client_.now);
    EXPECT_EQ(states(), "--cccss");
}

TEST_F(LineTest, does_not_take_back_the_places_of_its_client_while_others_want_them) {
    line_up(3, semaphore);
    client_.tell("turn");
    all_[0].poll({claimed_leaving(1)});
    client_.line->note_release(true, client_.now);
    client_.line->note_release(false, client_.now);
    EXPECT_EQ(states(), "-cs");
}

TEST_F(LineTest, believes_the_least_room_of_claims_that_overlap) {
    line_up(6, semaphore);
    client_.tell("turn");
    all_[0].poll({claimed_leaving(3)}, 30ms);
    EXPECT_EQ(states(), "-cccss");
    all_[3].poll({claimed_leaving(0)}, 30ms);
    all_[2].poll({claimed_leaving(1)});
    all_[1].poll({claimed_leaving(2)});
    EXPECT_EQ(states(), "----ps");
}

TEST_F(LineTest,
       begins_a_turn_with_its_share_if_its_releases_have_served_others_and_then_takes_what_is_left) {
    line_up(9, semaphore);
    for (int i = 0; i < 3; ++i) client_.line->note_release(true, client_.now);
    for (int i = 0; i < 4; ++i) client_.line->note_release(false, client_.now);
    all_[0].poll({test::reserved(), claimed_leaving(6)}, 30ms);
    EXPECT_EQ(states(), "-ccssssss");
    all_[1].poll({claimed_leaving(5)}, 30ms);
    EXPECT_EQ(states(), "--cccccss");
}

TEST_F(LineTest, does_not_take_its_own_entry_for_a_rival) {
    line_up(8, semaphore);
    client_.line->note_release(true, client_.now);
    client_.tell("turn");
    all_[0].poll({claimed_leaving(6)});
    EXPECT_EQ(states(), "-ccccccs");
}

TEST_F(LineTest, puts_refused_callers_back_in_their_order_and_then_joins_the_queue) {
    line_up(4, semaphore);
    client_.tell("turn");
    all_[0].poll({claimed_leaving(2)});
    EXPECT_EQ(states(), "-ccs");
    all_[1].poll({LeaseScript::claim_refused(9000)});
    EXPECT_EQ(states(), "-scs");
    all_[2].poll({LeaseScript::claim_refused(9000)});
    EXPECT_EQ(states(), "-pss");
}

TEST_F(LineTest, lets_its_readers_use_one_turn_but_no_later_reader) {
    line_up(3, readers);
    client_.tell("turn");
    all_[0].poll({LeaseScript::claimed()});
    EXPECT_EQ(states(), "-cc");
    all_[1].poll({LeaseScript::claimed()});
    EXPECT_EQ(all_[1].sent.at(0).command[2], "1") << "it names no key of the queue";
    arrive(readers).poll({LeaseScript::claim_refused(9000)});
    EXPECT_EQ(all_[3].sent.at(0).command[2], "4");
    all_[2].poll({LeaseScript::claimed()});
    EXPECT_EQ(states(), "---p");
}

TEST_F(LineTest, wakes_each_of_a_thousand_readers_once) {
    line_up(1000, readers);
    client_.tell("turn");
    for (Waiter& each : all_) {
        each.poll({LeaseScript::claimed()});
        each.leave();
    }
    EXPECT_TRUE(
        std::ranges::all_of(all_, [](const Waiter& each) { return each.is_granted() && each.wakes == 1; }));
}

// ---- time --------------------------------------------------------------------------------------------------

TEST_F(LineTest, gives_its_turn_to_the_first_caller_with_time_for_a_claim) {
    all_.emplace_back(client_, Waiter::one_node, 1s).poll({LeaseScript::taken()}, 30ms);
    all_[0].poll({queued(5)}, 30ms);
    arrive();
    client_.now += 920ms;
    client_.tell("turn");
    EXPECT_EQ(states(), "sc");
    client_.now += 20ms;
    EXPECT_EQ(states(), "-c");
    EXPECT_TRUE(all_[0].caller.is_refused());
}

TEST_F(LineTest, lets_a_caller_try_alone_shortly_before_its_end_if_it_has_no_result) {
    line_up(1);
    client_.now += 1s;
    EXPECT_EQ(states(), "p");  // and that poll hangs
    Waiter& late = arrive(Waiter::one_node, 500ms);
    EXPECT_EQ(late.pause(), 400ms);
    EXPECT_EQ(late.poll({LeaseScript::unreachable()}), Words{"SET"});
    client_.now += 100ms;
    EXPECT_EQ(states(), "p-");
    EXPECT_EQ(late.caller.report().verdict().code, Errc::unreachable)
        << "the refusal is older than this wait";
}

TEST_F(LineTest, leaves_that_try_enough_time_on_a_slow_link) {
    all_.emplace_back(client_).poll({LeaseScript::taken()}, 150ms);
    all_[0].poll({queued(9)}, 150ms);
    EXPECT_EQ(arrive(Waiter::one_node, 400ms).pause(), 99ms);
}

TEST_F(LineTest, serves_its_callers_in_order_again_when_two_slow_replies_prove_to_be_stalls) {
    all_.emplace_back(client_, Waiter::one_node, 3500ms).queue_up(queued(0));
    for (int i = 0; i < 2; ++i) arrive(Waiter::one_node, 3500ms);
    for (int i = 0; i < 2; ++i) all_[0].poll({queued(0)}, 900ms);
    client_.now += 50ms;
    EXPECT_EQ(states(), "ssc") << "only the last one risks a step";
    all_[2].poll({LeaseScript::claim_refused(9000)});
    client_.tell("turn");
    EXPECT_EQ(states(), "css");
}

TEST(StepTime, hopes_for_its_fastest_step_until_one_is_cut_off) {
    wait::StepTime time;
    TimePoint now{};
    for (const Duration each : {5ms, 600ms, 600ms}) {
        time.note(each, now, now + each);
        now += each;
    }
    EXPECT_EQ(time.typical(), 600ms);
    EXPECT_EQ(time.fastest(), 5ms);
    time.note_cut_off(200ms, now);
    EXPECT_EQ(time.fastest(), 600ms);
}

TEST_F(LineTest, does_not_take_a_quick_failure_for_a_quick_link) {
    all_.emplace_back(client_, LeaseTerms{}, 1s).poll({LeaseScript::taken()}, 30ms);
    for (int i = 0; i < 2; ++i) all_[0].poll({LeaseScript::unreachable()});
    arrive({});
    client_.now = all_[0].caller.retry_policy().ends_at() - 50ms;
    EXPECT_EQ(states(), "sc");
}

TEST_F(LineTest, polls_once_more_before_a_wait_ends_in_a_quiet_pause) {
    const Outcome quiet = queued(0, 77, 9000, true, QueueReply::holder_notifies);
    all_.emplace_back(client_, Waiter::one_node, 700ms).queue_up(quiet);
    EXPECT_GT(all_[0].pause(), 650ms);
    EXPECT_EQ(all_[0].poll({quiet}), Words{"queue_up"});
    EXPECT_EQ(all_[0].poll({}), Words{});
    EXPECT_TRUE(all_[0].caller.is_refused());
}

TEST_F(LineTest, passes_over_the_callers_that_timers_are_about_to_cancel_but_only_for_a_while) {
    line_up(1);
    for (int i = 0; i < 7; ++i) {
        client_.now += 5ms;
        arrive();
    }
    client_.tell("turn");
    EXPECT_EQ(states(), "csssssss");
    all_[0].caller.cancel();
    EXPECT_EQ(states(), "-pssssss");
    all_[1].caller.cancel();
    EXPECT_EQ(states(), "--sspsss");
    all_[4].poll({test::reserved(), LeaseScript::claimed()});
    client_.line->note_release(false, client_.now);
    all_[5].poll({LeaseScript::ok()});
    client_.line->note_release(false, client_.now);
    EXPECT_EQ(states(), "--cs--ss");
}

TEST_F(LineTest, tells_nobody_of_a_step_that_the_end_of_a_wait_has_cut_off) {
    all_.emplace_back(client_, Waiter::one_node, 500ms).queue_up(queued(0));
    arrive();
    all_[0].poll({LeaseScript::maybe_executed()}, 500ms);
    EXPECT_EQ(states(), "-p");
    EXPECT_TRUE(all_[1].caller.report().refused());
}

TEST_F(LineTest, is_not_held_up_by_a_caller_whose_ttl_is_too_short_for_the_link) {
    line_up(1, {.ttl = 10ms, .hand_off = true});
    arrive();
    client_.tell("turn");
    all_[0].poll({LeaseScript::claimed()}, 20ms);
    EXPECT_EQ(states(), "cp");
}

// ---- the client's own keys ---------------------------------------------------------------------------------

TEST_F(LineTest, is_not_needed_by_a_single_try_which_follows_earlier_releases_and_asks_once_more) {
    for (const bool succeed : {false, true}) {
        Waiter single{client_, Waiter::one_node, 0s, kunci::detail::NodeSet::of(0)};
        single.releases_succeed = succeed;
        single.poll({LeaseScript::taken()});
        EXPECT_EQ(single.caller.state(), Caller::State::following);
        EXPECT_EQ(single.caller.wake_at(), client_.now + 1s);
        EXPECT_EQ(single.poll({LeaseScript::claim_refused(9000)}).size(), succeed ? 1U : 0U);
        EXPECT_TRUE(single.caller.is_refused());
        EXPECT_FALSE(client_.line);
    }
}

TEST_F(LineTest, follows_the_release_of_a_split_round_but_not_beyond_the_wait) {
    Waiter waiter{client_, Waiter::three_nodes, 300ms};
    waiter.poll({LeaseScript::ok(), LeaseScript::taken(), LeaseScript::unreachable()});
    EXPECT_EQ(waiter.caller.state(), Caller::State::following);
    EXPECT_EQ(waiter.caller.wake_at(), client_.now + 300ms);
    EXPECT_TRUE(client_.given_back.at(0).may_hold_a_key());
    EXPECT_NE(client_.given_back.at(0).token(), waiter.lease.token());
}

TEST_F(LineTest, follows_no_other_round_and_gives_back_only_one_with_keys) {
    Waiter waiter{client_, {.nodes = 3}};
    waiter.poll({3, LeaseScript::taken()});
    EXPECT_TRUE(client_.given_back.empty());
    waiter.poll({LeaseScript::claimed(), LeaseScript::unreachable(), LeaseScript::unreachable()});
    EXPECT_EQ(waiter.caller.state(), Caller::State::standing);
    EXPECT_EQ(client_.given_back.size(), 1U);
}

}  // namespace kunci::detail::protocol::line_test
