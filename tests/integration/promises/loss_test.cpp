// Promise 2: from valid_until() on, held() is false, and stop_token() stops a moment later, whatever hangs.
#include "fixture.hpp"

#include <algorithm>
#include <deque>

namespace kunci::test::promises::loss {

/// The ways in which a server stops to answer.
const std::vector<Trouble> silences{
    {"the_server_stands_still", freeze},
    {"the_server_is_killed",
     [](Bench& bench) {
         bench.server.kill();
         return nullptr;
     }},
    {"the_link_swallows_everything", black_hole},
    {"the_link_takes_nothing_more",
     [](Bench& bench) { return disturb(bench, [](Relay& relay) { relay.hold(Way::both); }); }},
    {"the_link_swallows_the_replies",
     [](Bench& bench) { return disturb(bench, [](Relay& relay) { relay.drop(Way::to_client); }); }},
    {"the_link_is_cut", refuse_connections},
    {"the_replies_trickle", [](Bench& bench) {
         return disturb(bench, [](Relay& relay) { relay.trickle(Way::to_client, 1, 400ms); });
     }}};

using LossInTime = InEachTrouble;
INSTANTIATE_TEST_SUITE_P(On, LossInTime,
                         ::testing::Combine(::testing::ValuesIn(all_refreshers),
                                            ::testing::ValuesIn(silences)),
                         name_of_trouble);
INSTANTIATE_TEST_SUITE_P(Shared, LossInTime,
                         ::testing::Combine(::testing::ValuesIn(joined(both_kinds, {redlock_reader})),
                                            ::testing::Values(silences[0], silences[4])),
                         name_of_trouble);

void expect_held_exactly_until_valid_until(const Guard& guard) {
    while (true) {
        const TimePoint before = SteadyClock::now();
        const TimePoint end = guard.valid_until();  // a refresh that was under way may still move it
        const bool held = guard.held();
        const TimePoint after = SteadyClock::now();
        if (guard.valid_until() != end) continue;
        ASSERT_TRUE(held || after >= end) << "lost before its time";
        ASSERT_FALSE(held && before >= end) << "held beyond its time";
        if (before >= end + 20ms) return;
        std::this_thread::yield();
    }
}

TEST_P(LossInTime, held_turns_false_at_valid_until_and_the_stop_token_fires_once_within_20_ms) {
    constexpr std::size_t guards = 9;
    Client locks = relayed_client({.operation_timeout = 200ms});
    std::vector<Guard> held;
    std::deque<StopTime> stops;
    // Leases that end together share each delay of their thread, and their median is then a single sample.
    for (std::chrono::milliseconds ttl = 400ms; held.size() < guards; ttl += 40ms) {
        held.push_back(locks.lock(numbered(held.size()), {.ttl = ttl, .wait_timeout = 10s}));
        stops.emplace_back(held.back().stop_token());
    }
    const auto trouble = begin_trouble();
    expect_held_exactly_until_valid_until(held.front());
    std::vector<Duration> late;
    for (std::size_t i = 0; i < guards; ++i) {
        ASSERT_TRUE(stops[i].await());
        late.push_back(stops[i].at() - held[i].valid_until());
        EXPECT_EQ(stops[i].times(), 1);
        EXPECT_FALSE(held[i].held());
    }
    std::ranges::sort(late);
    EXPECT_GE(late.front(), 0ms) << "told before its time";
    EXPECT_LE(late[guards / 2], Bound{20ms});
    EXPECT_LE(late.back(), 20ms + slack);
}

/// Blocks in the first failed refresh and in each loss, as a remote log may in the same outage.
class StuckObserver final : public Observer {
  public:
    void on_event(const Event& event) override {
        if (event.kind != Kind::refresh_failed && event.kind != Kind::lost) return;
        if (!is_stuck.exchange(true) || event.kind == Kind::lost) may_go_on.wait(false);
    }
    void let_go() {
        may_go_on = true;
        may_go_on.notify_all();
    }

    std::atomic<bool> is_stuck = false;
    std::atomic<bool> may_go_on = false;
};

class Loss : public OnEachForm {
  protected:
    static void expect_told_in_time(const Guard& guard, StopTime& told) {
        ASSERT_TRUE(told.await());
        EXPECT_FALSE(guard.held());
        EXPECT_GE(told.at(), guard.valid_until());
        EXPECT_LE(told.at() - guard.valid_until(), 20ms + slack);
        EXPECT_TRUE(guard.stop_token().stop_requested());
    }

    StuckObserver stuck_;
};
INSTANTIATE_TEST_SUITE_P(On, Loss, ::testing::ValuesIn(joined(all_refreshers, shared_forms)), name_of_form);

TEST_P(Loss, is_counted_from_before_the_command_less_the_allowance) {
    Client locks = client();
    for (const auto ttl : {50ms, 1000ms, 30000ms}) {
        const Duration validity = Duration{ttl} - Duration{ttl} / 10 - 2ms;
        const std::string key = "k" + std::to_string(ttl.count());
        const TimePoint before = SteadyClock::now();
        const Guard guard = locks.lock(key, {.ttl = ttl, .wait_timeout = 10s});
        // The belief is read first: a refresh may move both ends at any time.
        const TimePoint believed = guard.valid_until();
        const TimePoint after = SteadyClock::now();
        EXPECT_GE(believed, before + validity);
        EXPECT_LE(believed, after + validity);
        const auto left = servers_.ttl_left(key);
        EXPECT_LE(believed - SteadyClock::now(), std::max(left, 0ms)) << "a key that is gone has -2 ms left";
    }
}

TEST_P(Loss, is_told_to_a_guard_that_outlives_its_lock_object) {
    const Guard guard = client(observed(200ms)).lock("k", {.ttl = 600ms, .wait_timeout = 10s});
    StopTime told{guard.stop_token()};
    const TimePoint first_end = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > first_end; }, in_the_end))
        << repeat_if_stalled(200ms) << "it is still refreshed";
    const auto trouble = servers_.suffer(freeze);
    expect_told_in_time(guard, told);
}

TEST_P(Loss, is_told_to_a_guard_that_outlives_its_service) {
    std::optional locks{client({.operation_timeout = 200ms})};
    const Guard guard = locks->lock("k", {.ttl = 600ms, .wait_timeout = 10s});
    StopTime told{guard.stop_token()};
    end_service(locks);
    EXPECT_TRUE(guard.held()) << repeat_if_stalled(200ms);
    const auto trouble = servers_.suffer(freeze);  // a blocking guard would go on refreshing
    expect_told_in_time(guard, told);
}

TEST_P(Loss, is_told_past_an_observer_that_is_stuck) {
    Client locks = relayed_client({.operation_timeout = 200ms, .observer = &stuck_});
    const Guard guard = locks.lock("k", {.ttl = 600ms, .wait_timeout = 10s});
    StopTime told{guard.stop_token()};
    const auto trouble = servers_.suffer(black_hole);
    expect_told_in_time(guard, told);
    EXPECT_TRUE(stuck_.is_stuck) << repeat_if_stalled(100ms);
    stuck_.let_go();
}

TEST_P(Loss, of_many_locks_takes_no_thread_for_each_while_the_observer_is_stuck) {
    constexpr std::size_t count = 200;
    Client locks = client({.operation_timeout = 10s, .observer = &stuck_});
    std::vector<Guard> guards;
    std::vector<std::stop_token> tokens;
    const std::size_t threads = threads_of_this_process();
    stuck_.let_go();  // not yet: on an event loop, it would hold up the handlers of the acquires
    for (std::size_t i = 0; i < count; ++i) {
        guards.push_back(locks.lock(numbered(i), {.ttl = 1s, .wait_timeout = 10s, .auto_refresh = false}));
        tokens.push_back(guards.back().stop_token());
    }
    stuck_.may_go_on = false;
    EXPECT_TRUE(poll_until([&] { return std::ranges::all_of(tokens, &std::stop_token::stop_requested); },
                           in_the_end));
    EXPECT_TRUE(poll_until([&] { return stuck_.is_stuck.load(); }, in_the_end));
    EXPECT_LT(threads_of_this_process(), threads + count / 4);
    stuck_.let_go();
}

TEST_P(Loss, on_hung_servers_delays_nothing_on_other_ones) {
    const Servers sound{servers_.size()};
    Client hung_locks = client({.operation_timeout = 100ms});
    Client sound_locks = client_of(sound.urls(), unhurried);
    std::vector<Guard> lost;
    for (std::size_t i = 0; i < 20; ++i)
        lost.push_back(hung_locks.lock(numbered(i), {.ttl = 600ms, .wait_timeout = 10s}));
    Guard kept = sound_locks.lock("kept", {.ttl = 600ms, .wait_timeout = 10s});
    StopTime told{lost.back().stop_token()};
    const auto trouble = servers_.suffer(freeze);
    const std::jthread waits{[&] {
        std::error_code error;
        EXPECT_FALSE(hung_locks.lock("other", {.wait_timeout = 600ms}, error));
    }};
    std::vector<Duration> cycles;
    for (const TimePoint end = within(800ms); SteadyClock::now() < end;) {
        cycles.push_back(time_of([&] { EXPECT_TRUE(sound_locks.lock(numbered(cycles.size())).release()); }));
        ASSERT_TRUE(kept.held()) << repeat_if_stalled(300ms);
    }
    std::ranges::sort(cycles);
    EXPECT_LT(cycles[cycles.size() / 2], Bound{20ms});
    EXPECT_LT(cycles.back(), slack);
    EXPECT_FALSE(kept.stop_token().stop_requested()) << repeat_if_stalled(300ms);
    expect_told_in_time(lost.back(), told);
    EXPECT_TRUE(kept.release()) << repeat_if_stalled(300ms);
}

// samcook/RedLock.net#68
TEST_P(Loss, ends_the_hold_of_a_holder_that_is_stuck) {
    Client holder = client(observed());
    Client other = client();
    const Guard stuck = holder.lock("k", {.ttl = 300ms, .wait_timeout = 10s, .max_hold = 700ms});
    StopTime told{stuck.stop_token()};
    const auto took =
        time_of([&] { EXPECT_TRUE(other.lock("k", {.wait_timeout = 10s, .limit = 1}).held()); });
    EXPECT_FALSE(stuck.held()) << "two holders";
    EXPECT_GE(took, 500ms) << repeat_if_stalled(50ms);  // a refresh has a sixth of the ttl
    EXPECT_LE(took, 700ms + 300ms + slack);
    expect_told_in_time(stuck, told);
    EXPECT_TRUE(observer_.await(Kind::lost));
}

}  // namespace kunci::test::promises::loss
