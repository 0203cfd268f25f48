// The limits of the promises: what a client does where it cannot keep a lock, or will not grant one.
#include "fixture.hpp"
#include "support/wall_clock.hpp"

#include <algorithm>

namespace kunci::test::promises::limits {

using Limits = OnEachForm;
INSTANTIATE_TEST_SUITE_P(On, Limits, ::testing::ValuesIn(joined(all_forms, both_kinds)), name_of_form);

using Words = std::vector<std::string>;

/// No refresh is due during a test.
constexpr auto long_ttl = 10min;

bool is_told_lost(const Guard& guard) {
    return guard.stop_token().stop_requested();
}

TEST_P(Limits, a_holder_that_acts_after_its_lease_has_the_lower_fencing_token) {
    Client locks = client();
    Client other = client();
    const Guard late =
        locks.lock("k", {.ttl = 100ms, .wait_timeout = 10s, .auto_refresh = false, .fencing = true});
    Guard next = other.lock("k", {.wait_timeout = 10s, .fencing = true, .limit = 1});
    EXPECT_FALSE(late.held());
    EXPECT_LT(FencingToken{}, late.fencing_token());
    EXPECT_LT(late.fencing_token(), next.fencing_token());
    EXPECT_EQ(next.token().fencing_token(), next.fencing_token());
    EXPECT_TRUE(next.release());
    EXPECT_LT(next.fencing_token(),
              locks.acquire("k", {.wait_timeout = 10s, .fencing = true}).fencing_token());
}

TEST_P(Limits, fencing_tokens_keep_rising_if_the_counter_is_lost) {
    Client locks = client();
    FencingToken last;
    for (int i = 0; i < 5; ++i) {
        Guard guard = locks.lock("k", {.wait_timeout = 10s, .fencing = true});
        EXPECT_LT(last, guard.fencing_token());
        last = guard.fencing_token();
        EXPECT_TRUE(guard.release());
        servers_.command({"FLUSHALL"});
    }
}

TEST_P(Limits, a_new_server_that_lacks_locks_has_their_holders_told_and_keeps_the_others) {
    const Servers successors{servers_.size()};
    Client locks = relayed_client();
    std::vector<Guard> kept;
    std::vector<Guard> missing;
    for (std::size_t i = 0; i < 50; ++i) {
        const LockOptions options{.ttl = long_ttl, .own_refresher = i % 40 == 0};
        kept.push_back(locks.lock("kept:" + numbered(i), options));
        missing.push_back(locks.lock("missing:" + numbered(i), options));
        const LockToken token = kept.back().token();
        const std::string key{token.key()};
        successors.command(is_shared()
                               ? Words{"RESTORE", key, "600000", servers_[0].server.cli({"DUMP", key})}
                               : Words{"SET", key, std::string{token.token()}, "EX", "600"});
    }
    warm_up(locks);  // no acquire is on its way to a slow server any more
    const TimePoint before = kept.back().valid_until();
    {
        // All change at once. Otherwise a quorum of old servers would give its keys to a new one.
        const auto trouble = servers_.suffer(refuse_connections);
        for (std::size_t i = 0; i < servers_.size(); ++i) {
            ASSERT_TRUE(poll_until([&] { return servers_[i].relay.open() == 0; }, in_the_end));
            servers_[i].relay.lead_to(successors[i].server.port());
        }
    }
    EXPECT_TRUE(locks.lock("reconnect", {.wait_timeout = 10s, .limit = 1}).release());

    // A Redlock that reaches the new servers one after the other may set its key again on each.
    const auto is_settled = [&](const Guard& guard) {
        if (is_told_lost(guard)) return true;
        const LockToken token = guard.token();
        const std::string name{token.key().substr(std::string_view{"lock:"}.size())};
        return is_redlock() && successors.owner(name) == token.token();
    };
    const Duration patience = is_redlock() ? 10s : 300ms;
    EXPECT_TRUE(poll_until([&] { return std::ranges::all_of(missing, is_settled); }, patience + slack));
    const auto is_refreshed = [&](const Guard& guard) {
        return guard.held() && guard.valid_until() > before;
    };
    EXPECT_TRUE(poll_until([&] { return std::ranges::all_of(kept, is_refreshed); }, in_the_end));
    const std::size_t refreshes = successors[0].server.executed(is_shared() ? "zadd" : "pttl");
    for (Guard& each : kept) EXPECT_TRUE(each.release());
    if (is_redlock()) return;
    // A key that is found missing over 500 ms after the new server has all guards refreshed again.
    EXPECT_LE(refreshes, kept.size() + 1) << "one refresh each " << repeat_if_stalled(100ms);
    for (Guard& each : missing) EXPECT_FALSE(each.release());
}

TEST_P(Limits, a_restart_is_noticed_by_the_refresh_of_another_lock) {
    Client locks = client();
    const Guard slow = locks.lock("slow", {.ttl = long_ttl});
    const Guard quick = locks.lock("quick", {.ttl = 3s, .wait_timeout = 10s});
    servers_.kill();
    servers_.restart();
    // A Redlock that reaches the servers one after the other may set its key again on each.
    const auto has_noticed = [&](const Guard& guard, const std::string& key) {
        return is_told_lost(guard) || (is_redlock() && servers_.copies(key) > servers_.size() / 2);
    };
    ASSERT_TRUE(poll_until([&] { return has_noticed(quick, "quick"); }, in_the_end));
    EXPECT_TRUE(poll_until([&] { return has_noticed(slow, "slow"); }, 1s + slack))
        << repeat_if_stalled(500ms);
}

// sewenew/redis-plus-plus#659
TEST_P(Limits, a_step_of_the_servers_wall_clock_ends_the_lock_and_the_holder_is_told) {
    WallClock clock;
    const Servers stepping{servers_.size(), clock.environment()};
    Client locks = client_of(stepping.urls(), observed(200ms));
    Guard guard = locks.lock("k", {.ttl = 900ms, .wait_timeout = 10s});
    ASSERT_TRUE(stepping.all_get());
    clock.step(1h);  // Redis counts a TTL on its wall clock
    EXPECT_TRUE(observer_.await(Kind::lost));
    EXPECT_FALSE(guard.held());
    EXPECT_EQ(stepping.copies(), 0U) << "it is not created again";
}

TEST_P(Limits, a_lock_is_not_reentrant_and_the_exception_names_the_outer_lock) {
    Client locks = client();
    const Guard guard = locks.lock("k");
    const LockOptions alone{.limit = 1};
    EXPECT_FALSE(locks.try_lock("k", alone));
    EXPECT_TRUE(
        mentions(thrown_by<LockAcquisitionFailed>([&] { locks.lock("k", alone); }).what(), "outer lock"));
    EXPECT_FALSE(
        mentions(thrown_by<LockAcquisitionFailed>([&] { client().lock("k", alone); }).what(), "outer lock"));
    EXPECT_TRUE(guard.held());
}

}  // namespace kunci::test::promises::limits
