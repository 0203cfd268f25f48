// What guards with default options do about a server that loses their keys, and what that costs.
#include "fixture.hpp"

namespace kunci::test::promises::lost_keys {

/// A heartbeat, and the pause between two reviews.
constexpr auto one_heartbeat = 1050ms;

class LostKeys : public OnEachForm {
  protected:
    [[nodiscard]] std::vector<Guard> hold(Client& locks, std::size_t count,
                                          const LockOptions& options = {}) const {
        std::vector<Guard> guards;
        for (std::size_t i = 0; i < count; ++i) guards.push_back(locks.lock(numbered(i), options));
        // A guard of a Redlock that has yet to claim a server would put its key there after a flush.
        for (std::size_t i = 0; i < count; ++i) EXPECT_TRUE(servers_.all_get(numbered(i)));
        let_claims_count();
        return guards;
    }

    [[nodiscard]] static bool all_stop(const std::vector<Guard>& guards, const Patience& time) {
        const auto has_stopped = [](const Guard& each) { return each.stop_token().stop_requested(); };
        return poll_until([&] { return std::ranges::all_of(guards, has_stopped); }, time);
    }

    [[nodiscard]] std::vector<RecordingObserver::Seen> seen(Kind kind) const {
        std::vector<RecordingObserver::Seen> all = observer_.seen();
        std::erase_if(all, [kind](const auto& each) { return each.event.kind != kind; });
        return all;
    }
};
INSTANTIATE_TEST_SUITE_P(On, LostKeys, ::testing::ValuesIn(joined(all_refreshers, both_kinds)), name_of_form);

TEST_P(LostKeys, are_told_to_all_guards_within_a_heartbeat_of_a_flush) {
    Client locks = client();
    const std::vector<Guard> guards = hold(locks, 30);
    servers_.command({"FLUSHALL"});
    const Guard younger = locks.lock("after the flush", {.ttl = 600ms, .wait_timeout = 10s});
    EXPECT_TRUE(all_stop(guards, one_heartbeat + slack)) << "the refreshes of a younger lock prove nothing";
}

TEST_P(LostKeys, name_eviction_as_their_likely_cause_after_one_warning) {
    servers_.command({"CONFIG", "SET", "maxmemory", "1gb"});
    servers_.command({"CONFIG", "SET", "maxmemory-policy", "volatile-lru"});
    Client locks = client(observed());
    const TimePoint start = SteadyClock::now();
    const std::vector<Guard> guards = hold(locks, 3);
    const bool has_warned = observer_.count(Kind::unsafe_setting) > 0;
    EXPECT_FALSE(has_warned && SteadyClock::now() - start < 900ms) << "a heartbeat asks, and no acquire";
    servers_.command({"FLUSHALL"});
    ASSERT_TRUE(observer_.await(Kind::lost, guards.size()));
    for (const auto& each : seen(Kind::lost)) EXPECT_TRUE(mentions(each.detail, "likely cause: eviction"));
    ASSERT_TRUE(observer_.await(Kind::unsafe_setting));
    const auto warnings = seen(Kind::unsafe_setting);
    ASSERT_EQ(warnings.size(), 1U);
    EXPECT_TRUE(mentions(warnings[0].detail, "maxmemory-policy is \"volatile-lru\""));
    EXPECT_TRUE(mentions(warnings[0].server, "127.0.0.1:"));
    EXPECT_FALSE(warnings[0].event.is_error());
}

using LostKeysOfOneServer = LostKeys;
INSTANTIATE_TEST_SUITE_P(On, LostKeysOfOneServer,
                         ::testing::ValuesIn(joined(one_server_forms, {own_refresher_form})), name_of_form);

TEST_P(LostKeysOfOneServer, are_looked_for_once_a_second_and_the_observer_hears_nothing) {
    Client locks = client(observed());
    const std::vector<Guard> guards = hold(locks, 10);
    const TimePoint start = SteadyClock::now();
    const auto was_extended = [&](const Guard& each) { return each.valid_until() > start + 27s; };
    const auto heartbeats = [&] { return std::ranges::count_if(guards, was_extended); };
    ASSERT_TRUE(poll_until([&] { return heartbeats() >= 1; }, 2 * one_heartbeat + slack));
    let_pass(200ms);
    const auto count = heartbeats();
    EXPECT_LE(count, 1 + (SteadyClock::now() - start) / 1s);
    EXPECT_EQ(observer_.count(Kind::refreshed), 0U) << repeat_if_stalled(1s);
}

using LostMinority = LostKeys;
INSTANTIATE_TEST_SUITE_P(On, LostMinority, ::testing::ValuesIn(joined(redlock_forms, {redlock_reader})),
                         name_of_form);

TEST_P(LostMinority, costs_no_fresh_lock_since_a_skipped_server_is_claimed_soon) {
    Client locks = client({.operation_timeout = 10s, .heartbeat = false});
    servers_[0].server.command({"SET", "lock:k", "a rival's failed round"});
    const Guard guard = locks.lock("k", {.ttl = 10min, .wait_timeout = 10s});
    servers_[0].server.command({"DEL", "lock:k"});
    EXPECT_TRUE(servers_.all_get()) << "the regular retry comes after 30 s";
}

TEST_P(LostMinority, is_restored_at_once_on_one_server_after_the_other) {
    Client locks = client();
    const std::vector<Guard> guards = hold(locks, 5);
    const auto is_whole = [&] { return servers_.keys() == guards.size() * servers_.size(); };
    servers_[0].server.restart();
    ASSERT_TRUE(poll_until(is_whole, 2 * one_heartbeat + slack));
    let_claims_count();
    servers_[1].server.command({"FLUSHALL"});
    ASSERT_TRUE(poll_until(is_whole, one_heartbeat + slack));
    for (const Guard& each : guards) EXPECT_TRUE(each.held());
}

TEST_P(LostMinority, is_told_as_a_loss_if_the_guard_had_only_a_bare_quorum) {
    Client locks = client();
    servers_[0].server.command({"SET", "lock:k", "stranger"});
    const Guard guard = locks.lock("k", {.wait_timeout = 10s});
    StopTime told{guard.stop_token()};
    // From now on a rival could have had these two. To claim the first one again must not hide that.
    for (const std::size_t i : {1U, 0U}) servers_[i].server.command({"DEL", "lock:k"});
    EXPECT_TRUE(told.await());
}

TEST_P(LostMinority, gets_all_keys_soon_if_it_was_down_from_the_start) {
    servers_[0].server.kill();
    Client locks = new_client();
    std::vector<Guard> guards;
    for (std::size_t i = 0; i < 20; ++i) guards.push_back(locks.lock(numbered(i), {.wait_timeout = 10s}));
    servers_[0].server.restart();
    const auto is_whole = [&] { return servers_.keys() == guards.size() * servers_.size(); };
    EXPECT_TRUE(poll_until(is_whole, one_heartbeat + slack));
}

}  // namespace kunci::test::promises::lost_keys
