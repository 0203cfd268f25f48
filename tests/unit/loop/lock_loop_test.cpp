// The engine of the asynchronous locks, in orders of events that the test chooses.
#include <kunci/engine/protocol/client/admission.hpp>

#include "support/loop_bench.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <exception>
#include <memory>
#include <stop_token>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

namespace protocol = kunci::detail::protocol;
using namespace std::chrono_literals;

std::string words_in(const std::exception_ptr& thrown) {
    try {
        std::rethrow_exception(thrown);
    } catch (const Error& error) {
        return error.what();
    }
}

TEST(LockLoop, takes_and_releases_a_lock_with_two_commands_and_is_idle_then) {
    LoopBench bench;
    ASSERT_TRUE(bench.start_release(bench.lock("warm")));  // loads the script
    bench.settle();
    bench.nodes.sent = 0;
    const auto tenure = bench.lock("k");
    ASSERT_TRUE(tenure);
    EXPECT_FALSE(bench.engine->is_idle());
    const auto release = bench.start_release(tenure);
    EXPECT_EQ(tenure->remaining(), 0s);
    bench.settle();
    EXPECT_TRUE(release->was_ours);
    EXPECT_EQ(bench.nodes.sent, 2U);
    EXPECT_TRUE(bench.engine->is_idle());
    EXPECT_FALSE(bench.engine->abandon(tenure));
}

TEST(LockLoop, explains_a_refusal_as_a_blocking_client_does) {
    LoopBench bench;
    const auto first = bench.lock("k", {.ttl = 7s});
    const auto second = bench.start_lock("k");
    bench.settle();
    EXPECT_EQ(second->error, Errc::lock_held);
    EXPECT_NE(words_in(second->exception).find("of this caller; its key lives on for 7000 ms"),
              std::string::npos);
}

// ---- cancellation ----------------------------------------------------------------------------------------

TEST(LockLoop, sends_nothing_for_an_acquire_that_is_cancelled_before_its_turn) {
    LoopBench bench;
    const auto call = bench.start_lock("k");
    call->running->cancel();
    bench.settle();
    EXPECT_EQ(call->error, Errc::cancelled);
    EXPECT_EQ(bench.nodes.sent, 0U);
    EXPECT_TRUE(bench.engine->is_idle());
}

TEST(LockLoop, withdraws_the_unsent_command_of_a_cancelled_acquire_and_owes_nothing) {
    LoopBench bench;
    bench.nodes.is_connecting = true;
    const auto call = bench.start_lock("k");
    bench.turn();
    call->running->cancel();
    bench.turn();
    EXPECT_TRUE(bench.nodes.in_flight.empty());
    EXPECT_TRUE(bench.engine->is_idle());
}

TEST(LockLoop, ends_a_cancelled_acquire_at_once_and_releases_its_grant_without_follow_ups) {
    for (const std::size_t servers : {1U, 3U}) {
        LoopBench bench{servers};
        const auto call = bench.start_lock("k", {.hold_at_least = 1min});
        bench.turn();
        call->running->cancel();
        bench.turn();
        EXPECT_TRUE(call->is_complete);
        EXPECT_FALSE(bench.engine->is_idle());
        bench.settle();
        EXPECT_FALSE(call->tenure);
        for (std::size_t node = 0; node < servers; ++node) EXPECT_FALSE(bench.has_key("k", node));
        EXPECT_TRUE(bench.engine->is_idle());
        EXPECT_EQ(bench.observer.count(Event::Kind::failed), 1U);
    }
}

TEST(LockLoop, is_not_locked_out_by_the_acquire_that_it_has_just_cancelled) {
    LoopBench bench;
    const auto cancelled = bench.start_lock("k");
    bench.turn();
    cancelled->running->cancel();
    EXPECT_TRUE(bench.lock("k"));
}

TEST(LockLoop, does_not_let_a_hung_node_keep_the_keys_of_a_cancelled_redlock) {
    LoopBench bench{3};
    bench.nodes.hanging = {2};
    const auto call = bench.start_lock("k");
    bench.turn();
    call->running->cancel();
    bench.pass(60ms);
    EXPECT_FALSE(bench.has_key("k", 0) || bench.has_key("k", 1));
}

TEST(LockLoop, is_not_locked_out_by_a_cancelled_redlock_that_waits_for_a_hung_node) {
    LoopBench bench{3};
    bench.nodes.hanging = {2};
    const auto cancelled = bench.start_lock("k");
    bench.turn();
    cancelled->running->cancel();
    const auto next = bench.start_lock("k");
    bench.pass(200ms);
    EXPECT_TRUE(next->tenure);
}

TEST(LockLoop, frees_the_lock_of_a_grant_that_is_given_back_in_spite_of_the_least_hold) {
    for (const bool is_token : {false, true}) {
        LoopBench bench;
        const auto call = std::make_shared<LoopBench::Call>();
        bench.engine->acquire(call, "k", {.hold_at_least = 1min}, {.token = is_token});
        bench.settle();
        ASSERT_TRUE(bench.has_key("k"));
        bench.engine->give_back(*call);
        EXPECT_TRUE(bench.lock("k"));
    }
}

TEST(LockLoop, finishes_a_cancelled_release) {
    LoopBench bench;
    const auto release = bench.start_release(bench.lock("k"));
    release->running->cancel();
    bench.turn();
    EXPECT_EQ(release->error, Errc::cancelled);
    EXPECT_TRUE(release->is_complete);
    bench.settle();
    EXPECT_FALSE(bench.has_key("k"));
}

TEST(LockLoop, repeats_a_cancelled_release_that_fails_though_the_guard_lives) {
    LoopBench bench;
    const auto tenure = bench.lock("k");
    bench.nodes.hanging = {0};
    bench.start_release(tenure)->running->cancel();
    bench.pass(3s);
    bench.nodes.hanging = {};
    bench.pass(2s);
    EXPECT_FALSE(bench.has_key("k"));
}

// ---- the end of a guard ----------------------------------------------------------------------------------

TEST(LockLoop, begins_an_acquire_after_the_release_of_a_guard_that_is_gone) {
    LoopBench bench;
    EXPECT_TRUE(bench.engine->abandon(bench.lock("k")));  // its release meets NOSCRIPT, and so takes longer
    EXPECT_TRUE(bench.lock("k"));
    EXPECT_EQ(bench.observer.count(Event::Kind::refused), 0U);
}

TEST(LockLoop, lets_an_acquire_follow_no_later_release_and_a_reader_no_reader) {
    for (const LockOptions& options : {LockOptions{.limit = 5}, LockOptions{.shared = true}}) {
        LoopBench bench;
        bench.engine->abandon(bench.lock("k", options));  // loads the scripts
        bench.settle();
        const auto earlier = bench.lock("k", options);
        const auto later = bench.lock("k", options);
        bench.engine->abandon(earlier);
        const auto call = bench.start_lock("k", options);
        bench.turn();
        bench.nodes.answer();
        bench.engine->abandon(later);
        bench.turn();
        EXPECT_EQ(call->is_complete, options.shared);
        bench.nodes.answer();
        bench.turn();
        EXPECT_TRUE(call->tenure);
    }
}

TEST(LockLoop, sends_one_command_for_a_refused_try_while_earlier_releases_have_only_follow_ups) {
    LoopBench bench;
    bench.nodes.servers[0].command({"SET", "lock:k", "stranger"});
    bench.nodes.hanging = {0};
    for (int i = 0; i < 10; ++i) bench.start_lock("k");
    bench.pass(1300ms);
    bench.nodes.hanging.clear();
    bench.pass(10s);
    bench.nodes.sent = 0;
    const auto call = std::make_shared<LoopBench::Call>();
    bench.engine->acquire(call, "k", {}, {.may_be_held = true});
    bench.settle();
    EXPECT_TRUE(call->is_complete);
    EXPECT_EQ(bench.nodes.sent, 1U);
}

TEST(LockLoop, sends_no_follow_ups_for_a_refused_try_of_a_redlock_whose_last_reply_is_only_late) {
    LoopBench bench{3};
    ASSERT_TRUE(bench.lock("warm-up", {.auto_refresh = false}));
    for (const auto& each : bench.nodes.servers) {
        each.command({"SET", "lock:k", "stranger"});
        each.command({"SCRIPT", "LOAD", kunci::detail::scripts::release.text});
    }
    bench.nodes.sent = 0;
    bench.nodes.hanging = {2};
    const auto call = std::make_shared<LoopBench::Call>();
    bench.engine->acquire(call, "k", {}, {.may_be_held = true});
    bench.pass(80ms);
    EXPECT_TRUE(call->is_complete);
    bench.nodes.hanging.clear();
    bench.pass(20s);
    EXPECT_EQ(bench.nodes.sent, 4U) << "three SETs, and one release on the late node";
}

TEST(LockLoop, does_not_let_a_caller_overtake_the_waiters_by_dropping_its_guard) {
    LoopBench bench;
    const auto tenure = bench.lock("k");
    const auto older = bench.start_lock("k", {.wait_timeout = 1min});
    bench.settle();
    bench.engine->abandon(tenure);
    const auto again = bench.start_lock("k", {.wait_timeout = 1min});
    bench.settle();
    EXPECT_TRUE(older->tenure);
    EXPECT_FALSE(again->is_complete);
}

TEST(LockLoop, runs_the_releases_of_one_guard_one_after_the_other) {
    LoopBench bench;
    const auto tenure = bench.lock("k");
    const auto first = bench.start_release(tenure);
    const auto second = bench.start_release(tenure);
    bench.engine->abandon(tenure);
    bench.settle();
    EXPECT_TRUE(first->was_ours);
    EXPECT_TRUE(second->is_complete && !second->was_ours && !second->error);
    EXPECT_EQ(bench.observer.count(Event::Kind::released), 1U);
    EXPECT_TRUE(bench.engine->is_idle());
}

TEST(LockLoop, releases_only_after_the_refresh_in_flight_has_ended) {
    LoopBench bench;
    const auto tenure = bench.lock("k", {.ttl = 3s});
    bench.clock.advance(1s);
    bench.turn();
    ASSERT_EQ(bench.nodes.in_flight.size(), 1U);
    const auto release = bench.start_release(tenure);
    bench.turn();
    EXPECT_EQ(bench.nodes.in_flight.size(), 1U);
    bench.settle();
    EXPECT_TRUE(release->was_ours);
    EXPECT_TRUE(bench.engine->is_idle());
}

TEST(LockLoop, repeats_the_failed_release_of_a_guard_that_is_gone) {
    LoopBench bench;
    const auto tenure = bench.lock("k");
    bench.nodes.hanging = {0};
    bench.engine->abandon(tenure);
    bench.pass(3s);
    EXPECT_EQ(bench.observer.count(Event::Kind::release_failed), 1U);
    bench.nodes.hanging = {};
    bench.pass(2s);
    EXPECT_FALSE(bench.has_key("k"));
    EXPECT_TRUE(bench.engine->is_idle());
}

TEST(LockLoop, keeps_the_event_loop_running_for_an_unanswered_release_but_not_for_follow_ups) {
    LoopBench bench;
    bench.nodes.hanging = {0};
    const auto call = bench.start_lock("k", {.ttl = 1h});
    bench.pass(5s);
    EXPECT_EQ(call->error, Errc::no_answer);
    EXPECT_TRUE(bench.engine->is_urgent());
    bench.nodes.hanging = {};
    bench.pass(5s);
    EXPECT_FALSE(bench.engine->is_urgent());
    EXPECT_FALSE(bench.engine->is_idle());
}

TEST(LockLoop, does_not_keep_the_event_loop_running_for_a_minority_that_hangs) {
    LoopBench bench{3};
    bench.nodes.hanging = {1};
    const auto call = bench.start_lock("k", {.ttl = 1h});
    bench.pass(1s);
    ASSERT_TRUE(call->tenure);
    bench.engine->abandon(call->tenure);
    bench.pass(1s);
    EXPECT_FALSE(bench.engine->is_urgent());
    EXPECT_FALSE(bench.engine->is_idle());
}

TEST(LockLoop, gives_an_owed_release_one_last_try_when_it_is_closed_and_tells_nobody) {
    LoopBench bench;
    const auto tenure = bench.lock("k", {.ttl = 1h});
    bench.nodes.hanging = {0};
    bench.engine->abandon(tenure);
    bench.engine->close();
    bench.pass(2s);
    EXPECT_TRUE(bench.engine->is_idle());
    EXPECT_EQ(bench.observer.seen().size(), 1U);
}

// ---- loss ------------------------------------------------------------------------------------------------

TEST(LockLoop, stops_the_token_at_the_very_end_of_the_lease_if_the_server_hangs) {
    LoopBench bench;
    const auto tenure = bench.lock("k", {.ttl = 3s});
    const std::stop_token lost = tenure->stop_token();
    bench.nodes.hanging = {0};
    bench.pass(tenure->remaining() - 1ns);
    EXPECT_FALSE(lost.stop_requested());
    bench.pass(1ns);
    EXPECT_TRUE(lost.stop_requested());
    const std::string words = tenure->explain_loss().what();
    EXPECT_TRUE(words.starts_with(R"(kunci: lost "lock:k" before the work was done: no answer)")) << words;
    EXPECT_EQ(bench.observer.count(Event::Kind::trouble), 0U);
}

TEST(LockLoop, explains_a_loss_that_no_refresh_has_caused) {
    LoopBench bench;
    const auto tenure = bench.lock("k", {.ttl = 3s, .auto_refresh = false});
    bench.pass(tenure->remaining());
    const std::string words = tenure->explain_loss().what();
    EXPECT_TRUE(words.ends_with("its ttl has run out, and auto_refresh is off")) << words;
}

TEST(LockLoop, tells_the_truth_while_it_is_blocked_and_names_the_block_afterwards) {
    LoopBench bench;
    const auto tenure = bench.lock("k", {.ttl = 3s});
    const TimePoint due = bench.wake_at;
    bench.clock.advance_to(due + 6s);
    EXPECT_EQ(tenure->remaining(), 0s);
    EXPECT_TRUE(tenure->stop_token().stop_requested());
    bench.settle();
    EXPECT_EQ(tenure->remaining(), 0s);
    const auto seen = bench.observer.seen();
    ASSERT_EQ(seen.size(), 3U);
    EXPECT_EQ(seen[1].event.kind, Event::Kind::trouble);
    EXPECT_EQ(seen[1].detail, "the event loop was blocked for 6000 ms");
    EXPECT_EQ(seen[2].event.kind, Event::Kind::lost);
    EXPECT_EQ(seen[2].detail, seen[1].detail);
}

TEST(LockLoop, reports_no_block_that_is_short_or_comes_while_no_lock_is_held) {
    LoopBench bench;
    const auto tenure = bench.lock("k", {.ttl = 3s});
    bench.clock.advance_to(bench.wake_at + 500ms);
    bench.settle();
    bench.engine->abandon(tenure);
    bench.settle();
    bench.clock.advance(1h);
    EXPECT_TRUE(bench.lock("k", {.ttl = 3s}));
    EXPECT_EQ(bench.observer.count(Event::Kind::trouble), 0U);
}

// ---- many at once ----------------------------------------------------------------------------------------

TEST(LockLoop, bounds_the_acquires_in_flight_and_ends_them_in_order) {
    LoopBench bench;
    std::vector<LoopBench::CallPointer> calls;
    for (int i = 0; i < 3000; ++i) calls.push_back(bench.start_lock(std::to_string(i)));
    std::size_t most = 0;
    while (!calls.back()->is_complete) {
        bench.turn();
        most = std::max(most, bench.nodes.in_flight.size());
        bench.nodes.answer();
        ASSERT_TRUE(std::ranges::is_partitioned(calls, [](const auto& each) { return each->is_complete; }));
    }
    EXPECT_EQ(most, protocol::Admission::most);
}

TEST(LockLoop, ends_a_wait_on_time_behind_other_acquires) {
    LoopBench bench;
    bench.nodes.hanging = {0};
    for (int i = 0; i < 100; ++i) bench.start_lock(std::to_string(i), {.wait_timeout = 1min});
    const auto bounded = bench.start_lock("k", {.wait_timeout = 200ms});
    bench.pass(199ms);
    EXPECT_FALSE(bounded->is_complete);
    bench.pass(1ms);
    EXPECT_EQ(bounded->error, Errc::not_sent_in_time);
}

TEST(LockLoop, ends_a_single_try_that_gets_no_room_within_five_timeouts) {
    LoopBench bench;
    LoopBench::CallPointer last;
    for (int i = 0; i < 3000; ++i) last = bench.start_lock(std::to_string(i));
    const TimePoint began = bench.clock.now();
    while (!last->is_complete) {  // each reply takes long, so the window stays small
        bench.turn();
        bench.clock.advance(500ms);
        bench.nodes.answer();
    }
    EXPECT_EQ(last->error, Errc::not_sent_in_time);
    EXPECT_EQ(bench.clock.now() - began, 5500ms);
}

TEST(LockLoop, sends_each_kind_of_call_at_once_beside_a_crowd_of_waiters_and_of_gone_guards) {
    LoopBench bench;
    const auto mine = bench.lock("mine");
    std::vector<std::shared_ptr<kunci::detail::AsyncTenure>> gone(2000);
    for (std::size_t i = 0; i < gone.size(); ++i) {
        gone[i] = bench.lock("gone" + std::to_string(i));
        bench.nodes.servers[0].command({"SET", "lock:" + std::to_string(i), "other"});
        bench.start_lock(std::to_string(i), {.wait_timeout = 1min});
    }
    bench.settle();
    bench.clock.advance(50ms);
    bench.turn();
    EXPECT_LE(bench.nodes.in_flight.size(), protocol::Admission::most) << "polls are paced";
    for (const auto& each : gone) bench.engine->abandon(each);
    bench.turn();
    const std::size_t before = bench.nodes.in_flight.size();
    bench.start_release(mine);
    bench.start_lock("tried");
    bench.start_lock("awaited", {.wait_timeout = 1s});
    bench.turn();
    EXPECT_EQ(bench.nodes.in_flight.size(), before + 3);
}

TEST(LockLoop, lets_each_waiter_of_a_crowd_poll_before_any_polls_again) {
    LoopBench bench;
    std::vector<LoopBench::CallPointer> calls;
    for (int i = 0; i < 2000; ++i) {
        bench.nodes.servers[0].command({"SET", "lock:" + std::to_string(i), "other"});
        calls.push_back(bench.start_lock(std::to_string(i), {.wait_timeout = 1min}));
    }
    bench.settle();
    const auto round_trip = [&] {
        bench.turn();
        bench.clock.advance(60ms);
        bench.nodes.answer();
    };
    round_trip();
    for (int i = 1900; i < 2000; ++i) bench.nodes.servers[0].command({"DEL", "lock:" + std::to_string(i)});
    for (int i = 0; i < 12; ++i) round_trip();
    for (std::size_t i = 1900; i < 2000; ++i) ASSERT_TRUE(calls[i]->tenure) << i;
}

TEST(LockLoop, bounds_the_acquires_in_flight_that_have_followed_a_release) {
    LoopBench bench;
    bench.engine->abandon(bench.lock("k"));
    LoopBench::CallPointer last;
    for (int i = 0; i < 3000; ++i) last = bench.start_lock("k");
    for (; !last->is_complete; bench.nodes.answer()) {
        bench.turn();
        ASSERT_LE(bench.nodes.in_flight.size(), protocol::Admission::most);
    }
    EXPECT_EQ(last->error, Errc::lock_held);
}

TEST(LockLoop, does_not_let_an_acquire_overtake_a_release_that_waits_for_room) {
    LoopBench bench;
    std::vector<std::shared_ptr<kunci::detail::AsyncTenure>> tenures(2 * protocol::Admission::most);
    for (std::size_t i = 0; i < tenures.size(); ++i) tenures[i] = bench.lock(std::to_string(i));
    for (const auto& each : tenures) bench.start_release(each);
    EXPECT_TRUE(bench.lock(std::to_string(tenures.size() - 1)));
}

/// Drops so many guards that most of their releases wait for room.
void drop_many_guards(LoopBench& bench) {
    std::vector<std::shared_ptr<kunci::detail::AsyncTenure>> tenures;
    while (tenures.size() < 2000) tenures.push_back(bench.lock("held" + std::to_string(tenures.size())));
    for (const auto& each : tenures) bench.engine->abandon(each);
}

TEST(LockLoop, keeps_the_order_of_two_waiters_of_which_only_the_first_has_waited_for_room) {
    LoopBench bench;
    const auto holder = bench.lock("k");
    drop_many_guards(bench);
    for (int i = 0; i < 600; ++i) bench.start_lock("other" + std::to_string(i), {.wait_timeout = 10s});
    const auto first = bench.start_lock("k", {.wait_timeout = 10s});
    bench.turn();
    bench.engine->abandon(holder);
    const auto second = bench.start_lock("k", {.wait_timeout = 10s});
    bench.settle();
    EXPECT_TRUE(first->tenure);
    EXPECT_FALSE(second->is_complete);
}

TEST(LockLoop, fails_no_acquire_for_the_backlog_of_other_calls_when_the_loop_is_late) {
    for (const Duration wait : {0ms, 100ms}) {
        LoopBench bench;
        drop_many_guards(bench);
        bench.turn();
        bench.nodes.answer();
        const auto call = bench.start_lock("free", {.wait_timeout = wait});
        bench.clock.advance(20s);
        bench.settle();
        EXPECT_TRUE(call->tenure) << call->error.message();
    }
}

TEST(LockLoop, wakes_once_a_tick_for_locks_that_were_taken_one_after_another) {
    LoopBench bench;
    std::vector<std::shared_ptr<kunci::detail::AsyncTenure>> tenures(1000);
    for (std::size_t i = 0; i < tenures.size(); ++i) {
        tenures[i] = bench.lock(std::to_string(i), {.ttl = 3s});
        bench.pass(1ms);
    }
    std::size_t wake_ups = 0;
    for (const TimePoint end = bench.clock.now() + 6s; bench.wake_at < end; bench.settle(), ++wake_ups)
        bench.clock.advance_to(bench.wake_at);
    EXPECT_LE(wake_ups, 601U) << "a tick is 10 ms";
    for (const auto& each : tenures) ASSERT_GT(each->remaining(), 1s);
}

TEST(LockLoop, lets_a_release_go_ahead_of_the_acquires_that_wait) {
    LoopBench bench;
    const auto tenure = bench.lock("k");
    LoopBench::CallPointer last;
    for (int i = 0; i < 1000; ++i) last = bench.start_lock(std::to_string(i));
    const auto release = bench.start_release(tenure);
    for (; !release->is_complete; bench.nodes.answer()) bench.turn();
    EXPECT_FALSE(last->is_complete);
}

TEST(LockLoop, fails_any_number_of_acquires_within_two_timeouts_if_the_server_hangs) {
    LoopBench bench;
    bench.nodes.hanging = {0};
    std::vector<LoopBench::CallPointer> calls;
    for (int i = 0; i < 300; ++i) calls.push_back(bench.start_lock(std::to_string(i)));
    bench.pass(2s);
    for (const auto& each : calls) ASSERT_EQ(each->error, Errc::no_answer);
}

}  // namespace
}  // namespace kunci::test
