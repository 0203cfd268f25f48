// The machines together: a wait in the server's queue, and the release that hands over.
#include <kunci/engine/protocol/client/client_state.hpp>
#include <kunci/engine/protocol/shortcuts.hpp>

#include "support/scripted_waiter.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::detail::protocol::hand_off_test {

using namespace std::chrono_literals;
using test::LeaseScript;
using test::queued;
using test::reserved;
using test::scripted::name_of;
using test::scripted::Waiter;
using test::scripted::Words;
using Process = test::LineScript;

constexpr TimePoint origin{1h};

class HandOffTest : public ::testing::Test {
  protected:
    Process process_;
    Waiter waiter_{process_};
};

// ---- one waiter ------------------------------------------------------------------------------------------

TEST_F(HandOffTest, claims_at_once_in_its_turn_and_counts_the_lease_from_that_claim) {
    waiter_.queue_up(queued(5));
    EXPECT_GE(waiter_.pause(), 500ms);
    process_.now += 300ms;
    const TimePoint told_at = process_.now;
    process_.tell("turn");
    EXPECT_EQ(waiter_.poll({LeaseScript::claimed()}, 1ms), Words{"claim"});
    EXPECT_TRUE(waiter_.is_granted());
    EXPECT_EQ(waiter_.lease.valid_until(), told_at + waiter_.lease.terms().validity());
    waiter_.leave();
    EXPECT_TRUE(process_.left.empty());
}

TEST_F(HandOffTest, claims_within_the_poll_that_finds_its_turn) {
    waiter_.queue_up(queued(0));
    EXPECT_EQ(waiter_.poll({reserved(), LeaseScript::claimed()}), (Words{"queue_up", "claim"}));
    EXPECT_TRUE(waiter_.is_granted());
}

TEST_F(HandOffTest, returns_to_its_place_at_once_after_a_turn_that_has_run_out) {
    waiter_.queue_up(queued(0, 1234));
    process_.tell("turn");
    waiter_.poll({LeaseScript::claim_refused(9000)});
    EXPECT_EQ(waiter_.pause(), 0s);
    EXPECT_EQ(waiter_.poll({queued(0)}), Words{"queue_up"});
    EXPECT_EQ(waiter_.ticket_sent(), "1234");
}

TEST_F(HandOffTest, learns_when_the_lock_expires_soon_after_it_has_become_the_first) {
    waiter_.queue_up(queued(5));
    process_.tell("first");
    EXPECT_LE(waiter_.pause(), 50ms);
    waiter_.poll({queued(0, 77, 7)});
    EXPECT_EQ(waiter_.pause(), 8ms);
}

TEST_F(HandOffTest, starts_in_the_queue_if_it_expects_others_and_never_sends_set_to_its_reservation) {
    waiter_.enter(RecentQueue{});
    EXPECT_EQ(waiter_.poll({reserved(), LeaseScript::claimed()}), (Words{"queue_up", "claim"}));

    Process other;
    Waiter unsubscribed{other};
    unsubscribed.client.subscribe(0);
    unsubscribed.enter(RecentQueue{});
    EXPECT_EQ(unsubscribed.poll({queued(-1, 0), LeaseScript::ok()}), (Words{"queue_up", "SET"}));
}

TEST_F(HandOffTest, asks_for_a_place_at_its_second_poll_if_the_subscription_is_late) {
    waiter_.client.subscribe(0);
    waiter_.poll({LeaseScript::taken()});
    EXPECT_GE(waiter_.pause(), 25ms);
    EXPECT_EQ(waiter_.poll({queued(1000)}), Words{"queue_up"});
    EXPECT_GE(waiter_.pause(), 250ms);
}

TEST_F(HandOffTest, goes_on_with_tries_when_the_queue_fails_even_for_good) {
    waiter_.queue_up(queued(5));
    EXPECT_EQ(waiter_.poll({LeaseScript::error("NOPERM no"), LeaseScript::claim_refused(9000)}),
              (Words{"queue_up", "claim"}));
    EXPECT_EQ(process_.troubles.size(), 1U);
    EXPECT_TRUE(waiter_.caller.report().refused());
    EXPECT_TRUE(waiter_.pause() >= 25ms && waiter_.pause() <= 50ms);
    EXPECT_EQ(waiter_.poll({LeaseScript::claimed()}), Words{"claim"});
    waiter_.leave();
    EXPECT_EQ(process_.left.size(), 1U);
}

TEST_F(HandOffTest, keeps_its_place_by_polling_when_its_client_has_lost_the_subscription) {
    waiter_.queue_up(queued(5));
    waiter_.client.subscribe(0);
    EXPECT_EQ(waiter_.pause(), 0s);
    EXPECT_EQ(waiter_.poll({queued(5)}), Words{"queue_up"});
    EXPECT_EQ(waiter_.sent.at(0).command[12], "polls");
    EXPECT_LE(waiter_.pause(), 50ms);
}

TEST_F(HandOffTest, returns_to_its_place_on_a_new_master_and_does_not_try_the_lock_there) {
    for (const Outcome& failure : {LeaseScript::error("READONLY replica"), LeaseScript::unreachable()}) {
        Process process;
        Waiter waiter{process};
        waiter.queue_up(queued(5, 1234));
        EXPECT_EQ(waiter.poll({2, failure}), Words(2, "queue_up"));
        EXPECT_GE(waiter.pause(), 25ms);
        EXPECT_EQ(waiter.poll({queued(5)}), Words{"queue_up"});
        EXPECT_EQ(waiter.ticket_sent(), "1234");
        EXPECT_EQ(waiter.sent.at(0).command[13], "2");
    }
}

TEST_F(HandOffTest, keeps_its_place_and_its_subscription_while_the_master_takes_no_writes) {
    waiter_.queue_up(queued(5, 1234));
    for (const char* error : {"NOREPLICAS few", "OOM full", "MISCONF disk", "LOADING data", "BUSY script"})
        EXPECT_EQ(waiter_.poll({LeaseScript::error(error)}), Words{"queue_up"}) << error;
    EXPECT_EQ(waiter_.poll({queued(5)}), Words{"queue_up"});
    EXPECT_EQ(waiter_.ticket_sent(), "1234");
    EXPECT_EQ(process_.troubles.size(), 0U);
}

TEST_F(HandOffTest, claims_without_asking_if_a_slow_link_leaves_time_for_one_round_trip) {
    Waiter far{process_, Waiter::one_node, 500ms};
    far.client.subscribe(0);
    far.enter(RecentQueue{.ticket = 77, .away_for = 0s});
    EXPECT_EQ(far.poll({queued(0)}, 200ms), Words{"queue_up"});
    EXPECT_EQ(far.poll({LeaseScript::claimed()}, 200ms), Words{"claim"});
    EXPECT_TRUE(far.is_granted());
}

TEST_F(HandOffTest, goes_on_polling_after_one_slow_poll_and_takes_its_turn_after_any_number) {
    Waiter waiter{process_, Waiter::one_node, 2s};
    waiter.queue_up(queued(0));
    waiter.poll({queued(0)}, 800ms);
    EXPECT_LE(waiter.pause(), 50ms);
    waiter.poll({queued(0)}, 800ms);
    process_.tell("turn");
    EXPECT_EQ(waiter.pause(), 0s);
    EXPECT_EQ(waiter.poll({LeaseScript::claimed()}), Words{"claim"});
}

TEST_F(HandOffTest, polls_within_a_second_once_it_has_come_near_the_front) {
    waiter_.queue_up(queued(1280));
    EXPECT_GE(waiter_.pause(), 10s);
    process_.tell("near");
    EXPECT_LE(waiter_.pause(), 1s);
}

TEST_F(HandOffTest, does_not_wait_twice_in_one_poll_for_a_silent_server) {
    waiter_.queue_up(queued(0));
    EXPECT_EQ(waiter_.poll({LeaseScript::maybe_executed()}, 1s), Words{"queue_up"});
    EXPECT_FALSE(waiter_.caller.is_over());
}

TEST_F(HandOffTest, leaves_the_queue_when_it_is_cancelled_with_a_poll_in_flight) {
    waiter_.poll({LeaseScript::taken()});
    waiter_.pause();
    const Request request = waiter_.caller.next_request(origin).value();
    waiter_.caller.cancel();
    waiter_.caller.on_outcome(request.node, request.id, reserved(), origin);
    EXPECT_FALSE(waiter_.caller.next_request(origin));
    waiter_.leave();
    EXPECT_EQ(process_.left.at(0), request.command[7]);
}

TEST_F(HandOffTest, passes_on_a_turn_that_comes_too_late_for_a_claim) {
    Waiter hasty{process_, Waiter::one_node, 200ms};
    hasty.queue_up(queued(5));
    // The entry ends one poll before the wait does.
    EXPECT_EQ(hasty.sent.at(0).command[11], "199");
    process_.now += 199500us;
    process_.tell("turn");
    process_.now += hasty.pause();
    hasty.advance();
    EXPECT_FALSE(hasty.caller.next_request(process_.now));
    EXPECT_TRUE(hasty.caller.is_refused());
    hasty.leave();
    EXPECT_EQ(process_.left.size(), 1U);
}

TEST_F(HandOffTest, gives_back_a_token_whose_set_may_still_arrive_once_the_lock_is_known_to_be_taken) {
    const std::string token{waiter_.lease.token()};
    waiter_.poll({LeaseScript::maybe_executed()}, 1s);
    EXPECT_TRUE(process_.given_back.empty());
    EXPECT_EQ(waiter_.poll({LeaseScript::claim_refused(9000)}), Words{"claim"});
    EXPECT_EQ(process_.given_back.at(0).token(), token);
    EXPECT_NE(waiter_.lease.token(), token);
    EXPECT_EQ(waiter_.poll({queued(3)}), Words{"queue_up"});
}

TEST_F(HandOffTest, a_poll_that_the_end_of_the_wait_cuts_off_leaves_the_subscription_alone) {
    Waiter waiter{process_, Waiter::one_node, 500ms};
    waiter.queue_up(queued(0));
    EXPECT_EQ(waiter.poll({LeaseScript::maybe_executed()}, 500ms), Words{"queue_up"});
    EXPECT_TRUE(waiter.caller.is_refused());
    EXPECT_EQ(process_.troubles.size(), 0U);
}

// ---- the rounds of a Redlock -----------------------------------------------------------------------------

TEST_F(HandOffTest, a_redlock_polls_one_node_under_one_name_and_claims_all_in_its_turn) {
    Waiter waiter{process_, Waiter::three_nodes};
    process_.subscribe(1, 1);
    waiter.queue_up(queued(1));
    const std::string name{waiter.sent.at(0).command[7]};
    EXPECT_EQ(waiter.poll({queued(1)}), Words{"queue_up"});
    EXPECT_EQ(waiter.sent.at(0).node, 1U);
    EXPECT_EQ(waiter.sent.at(0).command[7], name);
    process_.tell("turn");
    EXPECT_EQ(waiter.poll({3, LeaseScript::claimed()}), Words(3, "claim"));
    EXPECT_TRUE(waiter.is_granted());
    EXPECT_EQ(waiter.name_of_token(), name);
    EXPECT_TRUE(process_.left.empty());
}

const std::vector<Outcome> only_queue_node{LeaseScript::claimed(), LeaseScript::claim_refused(9000),
                                           LeaseScript::claim_refused(9000)};

TEST_F(HandOffTest, a_redlock_keeps_its_turn_while_the_release_may_be_on_its_way_to_the_other_nodes) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(0));
    const std::string name{waiter.sent.at(0).command[7]};
    process_.tell("turn");
    for (const Duration pause : {1ms, 2ms, 4ms}) {
        waiter.poll(only_queue_node);
        EXPECT_EQ(waiter.pause(), pause);
    }
    EXPECT_EQ(waiter.poll({3, LeaseScript::claimed()}), Words(3, "claim"));
    EXPECT_TRUE(waiter.is_granted());
    EXPECT_EQ(waiter.name_of_token(), name);
    EXPECT_EQ(process_.given_back.size(), 0U);
    waiter.leave();
    EXPECT_TRUE(process_.left.empty());
}

TEST_F(HandOffTest, a_redlock_that_has_missed_its_turn_returns_to_the_queue_at_once) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(0));
    process_.tell("turn");
    waiter.poll({3, LeaseScript::claim_refused(9000)});
    EXPECT_EQ(waiter.pause(), 0s);
    EXPECT_EQ(waiter.poll({queued(0)}), Words{"queue_up"});
}

TEST_F(HandOffTest, a_redlock_gives_back_a_failed_turn_and_returns_later_with_a_new_name_and_its_ticket) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(0, 1234));
    const std::string name{waiter.sent.at(0).command[7]};
    process_.tell("turn");
    const TimePoint told_at = process_.now;
    while (process_.given_back.empty()) waiter.poll(only_queue_node);
    EXPECT_EQ(process_.now, told_at + 50ms) << "the holder claims that node now";
    Lease& spent = process_.given_back[0];
    spent.release(process_.now, process_.now + 1s);
    EXPECT_EQ(name_of(spent.next_request(process_.now).value().command), "release")
        << "no other turn follows";
    EXPECT_TRUE(process_.left.empty()) << "nor does one by leaving the queue";
    EXPECT_GE(waiter.pause(), 25ms);
    EXPECT_EQ(waiter.poll({queued(0, 1234, 9000, false)}), Words{"queue_up"});
    EXPECT_NE(waiter.sent.at(0).command[7], name);
    EXPECT_EQ(waiter.ticket_sent(), "1234");

    process_.tell("turn");
    waiter.poll(only_queue_node);
    EXPECT_EQ(process_.given_back.size(), 2U) << "a wait keeps only one turn for each holder";
}

TEST_F(HandOffTest, a_redlock_keeps_another_turn_once_the_holder_has_the_node_of_the_queue) {
    QuorumWait wait{Waiter::three_nodes};
    const auto keeps_turn = [&] { return wait.keep_turn(1ms, 1s, process_.now += 1s); };
    EXPECT_EQ(keeps_turn(), 1ms);
    wait.note_try(false, false, true, process_.now);
    EXPECT_FALSE(keeps_turn());
    wait.note_try(true, false, true, process_.now);
    EXPECT_EQ(keeps_turn(), 1ms);
}

TEST_F(HandOffTest, a_redlock_returns_soon_after_a_failed_turn_even_with_a_long_retry_interval) {
    QuorumWait wait{Waiter::three_nodes};
    for (const Duration pause : {50ms, 100ms, 200ms, 300ms, 300ms})
        EXPECT_EQ(wait.pause_after_turn(300ms), pause);
}

TEST_F(HandOffTest, the_first_waiter_of_a_redlock_tries_all_nodes_and_keeps_its_entry) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(0));
    const std::string name{waiter.sent.at(0).command[7]};
    const Outcome refusal = LeaseScript::claim_refused(9000);
    for (int i = 0; i < 2; ++i) {
        EXPECT_EQ(waiter.poll({queued(0), refusal, refusal, refusal}),
                  (Words{"queue_up", "claim", "claim", "claim"}));
        EXPECT_EQ(waiter.sent.at(0).command[7], name);
        EXPECT_GE(waiter.pause(), 25ms);
    }
    EXPECT_TRUE(process_.left.empty());

    waiter.poll({queued(0), refusal, LeaseScript::claimed(), LeaseScript::claimed()});
    EXPECT_TRUE(waiter.is_granted());
    waiter.leave();
    EXPECT_EQ(process_.left.at(0), name);
}

TEST_F(HandOffTest, a_waiter_of_a_redlock_asks_only_the_queue_between_two_holders_and_behind_a_new_one) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(0));
    const Outcome behind_reservation = queued(0, 77, 1000, true, 2, 8);
    for (const Outcome& reply : {behind_reservation, behind_reservation, queued(0, 77, 9000, true, 0, 9)})
        EXPECT_EQ(waiter.poll({reply}), Words{"queue_up"});
}

TEST_F(HandOffTest, a_waiter_of_a_redlock_awaits_a_key_that_is_about_to_expire_on_the_node_of_the_queue) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(0));
    EXPECT_EQ(waiter.poll({queued(0, 77, 5)}), Words{"queue_up"});
    EXPECT_EQ(waiter.pause(), 6ms);
}

TEST_F(HandOffTest, a_redlock_tries_all_nodes_when_that_of_the_queue_is_silent) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(1));
    const std::string name{waiter.sent.at(0).command[7]};
    const Outcome refusal = LeaseScript::claim_refused(9000);
    EXPECT_EQ(waiter.poll({LeaseScript::maybe_executed(), LeaseScript::unreachable(), refusal, refusal},
                          250ms, 0ms),
              (Words{"queue_up", "claim", "claim", "claim"}));
    ASSERT_EQ(process_.troubles.size(), 1U);
    EXPECT_TRUE(process_.troubles[0].were_others_prompt);
    EXPECT_EQ(process_.left.at(0), name);
}

TEST_F(HandOffTest, a_redlock_stays_with_the_node_of_the_queue_if_all_nodes_are_as_slow) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(1));
    const Outcome refusal = LeaseScript::claim_refused(9000);
    waiter.poll({LeaseScript::maybe_executed(), refusal, refusal, refusal}, 250ms);
    EXPECT_EQ(process_.troubles.size(), 0U);
    EXPECT_EQ(waiter.poll({queued(1)}), Words{"queue_up"});
}

TEST_F(HandOffTest, a_redlock_suspects_a_stall_of_all_nodes_if_the_others_are_slower_than_usual) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(1));
    const Outcome refusal = LeaseScript::claim_refused(9000);
    waiter.poll({LeaseScript::maybe_executed(), LeaseScript::unreachable(), refusal, refusal}, 250ms, 10ms);
    EXPECT_FALSE(process_.troubles.at(0).were_others_prompt);
}

TEST_F(HandOffTest, a_redlock_stays_with_the_node_of_the_queue_if_no_node_answers) {
    Waiter waiter{process_, Waiter::three_nodes};
    waiter.queue_up(queued(1));
    waiter.poll(std::vector<Outcome>(4, LeaseScript::maybe_executed()), 1s);
    EXPECT_EQ(process_.troubles.size(), 0U);
}

// ---- the release -----------------------------------------------------------------------------------------

TEST(HandOverCommandTest, names_the_mark_like_any_companion_of_the_key) {
    for (const std::string_view key : {"lock:a", "lock:{a", "lock:{a}b", "lock:a}b", "{}"}) {
        const Command command = LockCommands{key, "token"}.hand_over(scripts::Form::digest);
        EXPECT_EQ(command.size(), 6U);
        EXPECT_EQ(command[4], kunci::detail::mark_of_waiters(key).view());
    }
}

/// A client with hand-off, and a lease of it that is being released.
struct Releasing : LeaseScript {
    explicit Releasing(const LockOptions& options = {}) {
        LeaseTerms terms = client.terms_of(options);
        terms.unprobed = {};
        lease = Lease{LockKey{"lock:", "k"}, "token", terms, 1};
        acquire();
        lease.release(now, now + 1s);
    }

    /// Answers each request with the next of the `replies`. Returns their names.
    Words run(const std::vector<Outcome>& replies) {
        Words names;
        while (const auto next = lease.next_request(now)) {
            answer(*next, replies.at(names.size()));
            names.push_back(name_of(next->command));
        }
        client.learn_from_release(lease);
        return names;
    }

    ClientState client{{}, {"a"}, 100h, true};
};

TEST(HandOverTest, needs_the_option_and_a_connection_that_can_subscribe) {
    EXPECT_TRUE((ClientState{{}, {"a"}, 100h, true}.terms_of({}).hand_off));
    EXPECT_FALSE((ClientState{{}, {"a"}, 100h, false}.terms_of({}).hand_off));
    EXPECT_FALSE((ClientState{{.hand_off = false}, {"a"}, 100h, true}.terms_of({}).hand_off));
}

TEST(HandOverTest, counts_as_a_release_and_tells_whether_others_wait) {
    for (const int reply : {1, 2}) {
        Releasing rig;
        EXPECT_EQ(rig.run({LeaseScript::integer(reply)}), Words{"hand_over"});
        EXPECT_EQ(rig.lease.release_state(), LeaseRelease::released);
        EXPECT_EQ(protocol::hand_over_of(rig.lease).is_certain, reply == 2);
    }
}

TEST(HandOverTest, falls_back_to_the_plain_release_and_stays_with_it_until_the_server_is_new) {
    Releasing rig;
    EXPECT_EQ(rig.run({LeaseScript::error("NOPERM no"), LeaseScript::integer(1)}),
              (Words{"hand_over", "release"}));
    EXPECT_EQ(rig.lease.release_state(), LeaseRelease::released);
    EXPECT_FALSE(rig.client.terms_of({}).hand_off);
    rig.client.note_new_server();
    EXPECT_TRUE(rig.client.terms_of({}).hand_off);
}

TEST(HandOverTest, is_not_blamed_if_the_plain_release_is_refused_too) {
    Releasing rig;
    EXPECT_EQ(rig.run({2, LeaseScript::error("NOPERM no")}), (Words{"hand_over", "release"}));
    EXPECT_FALSE(rig.lease.release_is_certain());
    EXPECT_TRUE(rig.client.hand_off());
}

TEST(HandOverTest, does_not_fall_back_for_a_passing_failure_or_a_missing_script) {
    for (const Outcome& outcome :
         {LeaseScript::error("LOADING data"), LeaseScript::unreachable(), LeaseScript::no_script()}) {
        Releasing rig;
        const Words names = rig.run({outcome, LeaseScript::integer(1)});
        EXPECT_EQ(std::ranges::count(names, "release"), 0);
        EXPECT_TRUE(rig.client.hand_off());
    }
}

TEST(HandOverTest, is_left_out_while_the_lock_must_stay_taken) {
    EXPECT_EQ(Releasing{{.hold_at_least = 5s}}.run({LeaseScript::integer(1)}), Words{"release"});
}

TEST(HandOverTest, is_the_same_command_by_the_shortcut_and_by_the_lease) {
    for (const bool hand_off : {false, true}) {
        for (const std::size_t size : {1U, 4096U, 4097U}) {
            const std::string key(size, 'k');
            Lease lease{LockKey::from_complete(key), "token", {.hand_off = hand_off}, 1};
            lease.release_known(origin, origin + 1s, {});
            const Command by_lease = lease.next_request(origin).value().command;
            const Command by_shortcut = PlainRelease{key, "token", origin, origin + 1s, hand_off}.command();
            EXPECT_EQ(by_shortcut.wire(), by_lease.wire());
            EXPECT_TRUE(by_shortcut.is_urgent() && by_lease.is_urgent());
            EXPECT_EQ(name_of(by_lease), hand_off && size <= 4096 ? "hand_over" : "release");
        }
    }
    // Only the lease tells the client of a hand-over.
    EXPECT_FALSE(PlainRelease::is_released_by(LeaseScript::integer(2)));
}

TEST(HandOverTest, takes_a_waiter_out_of_the_queue_on_one_node_even_after_hand_off_was_turned_off) {
    const ClientState client{{.hand_off = false}, {"a", "b", "c"}, 100h, true};
    Lease lease = client.start_leaving("lock:k", "name", 1, origin);
    const Request request = lease.next_request(origin).value();
    EXPECT_EQ(request.node, 1U);
    EXPECT_EQ(test::line_of(request.command),
              "EVALSHA " + std::string{scripts::hand_over.sha1} +
                  " 4 lock:k waiters:{lock:k} waiters-order:{lock:k} waiters-alive:{lock:k} name");
    EXPECT_FALSE(lease.next_request(origin));
    EXPECT_TRUE(lease.owes_a_release(HolderIs::gone));
    lease.on_outcome(request.node, request.id, LeaseScript::integer(0), origin);
    EXPECT_FALSE(lease.owes_a_release(HolderIs::gone));
}

}  // namespace kunci::detail::protocol::hand_off_test
