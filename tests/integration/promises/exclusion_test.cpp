// Promise 1: from the return of an acquire until valid_until(), nobody else holds the lock, or no more
// than its limit.
#include "fixture.hpp"
#include "support/hot_lock.hpp"
#include "support/lasting_keys.hpp"
#include "support/rounds.hpp"

#include <array>

namespace kunci::test::promises::exclusion {

class Exclusion : public OnEachForm {
  protected:
    /// Takes the lock once. Of a shared lock, every fourth turn is a writer's, who needs all places.
    void take_turn(Client& locks, std::size_t turn) {
        LockOptions options{.ttl = 10s, .wait_timeout = 60s, .retry_interval = 2ms};
        const bool writes = !is_shared() || turn % 4 == 0;
        if (writes) options.limit = 1;
        const std::int64_t needed = writes ? form_.places : 1;
        const Guard guard = locks.lock("k", options);
        EXPECT_LE(taken_ += needed, form_.places);
        if (writes) ++unprotected_;
        if (!writes) let_pass(1ms);  // so that holders overlap
        taken_ -= needed;
    }

    std::atomic<std::int64_t> taken_ = 0;
    std::size_t unprotected_ = 0;  // a race on this would be seen by the count, and by ThreadSanitizer
};
INSTANTIATE_TEST_SUITE_P(On, Exclusion, ::testing::ValuesIn(joined(all_forms, shared_forms)), name_of_form);

TEST_P(Exclusion, holds_among_many_clients) {
    constexpr std::size_t clients = 4;
    const auto turns = share_of_rounds<std::size_t>(50);
    std::vector<Client> all;
    for (std::size_t i = 0; i < clients; ++i) all.push_back(new_client());
    share_out(clients, clients, [&](std::size_t i) {
        for (std::size_t turn = 0; turn < turns; ++turn) take_turn(all[i], turn);
    });
    EXPECT_EQ(unprotected_, clients * (is_shared() ? (turns + 3) / 4 : turns));
}

TEST_P(Exclusion, holds_among_many_threads_of_one_client) {
    Client locks = new_client();
    share_out(share_of_rounds<std::size_t>(200), 8, [&](std::size_t turn) { take_turn(locks, turn); });
    EXPECT_TRUE(is_given_back());
    EXPECT_TRUE(is_async() || is_redlock() || is_shared() || lasting_keys(servers_[0].server).empty());
    EXPECT_TRUE(servers_.become_empty(20s));
}

TEST_P(Exclusion, begins_when_all_places_are_taken) {
    Client locks = client();
    Client other = client();
    const Guard first = locks.lock("k");
    const std::optional<Guard> second = other.try_lock("k");
    EXPECT_EQ(second.has_value(), form_.places > 1);
    EXPECT_EQ(locks.try_lock("k").has_value(), form_.places > 2);
    EXPECT_FALSE(other.try_lock("k", {.limit = 1}));
}

TEST_P(Exclusion, holds_for_a_job_that_outlives_its_ttl_three_times) {
    Client locks = client(observed());
    Client stranger = client();
    Guard guard = locks.lock("k", {.ttl = 600ms, .wait_timeout = 10s});
    ASSERT_TRUE(servers_.all_get()) << repeat_if_stalled(100ms);
    for (const TimePoint end = within(2s); SteadyClock::now() < end; let_pass(1ms)) {
        const bool is_granted = stranger.try_lock("k", {.limit = 1}).has_value();
        ASSERT_FALSE(is_granted && guard.held()) << "two holders";
        ASSERT_TRUE(guard.held()) << repeat_if_stalled(100ms);
    }
    EXPECT_FALSE(guard.stop_token().stop_requested()) << repeat_if_stalled(100ms);
    EXPECT_GE(observer_.count(Kind::refreshed), 6U) << repeat_if_stalled(100ms);
    EXPECT_LE(observer_.count(Kind::refreshed), 26 * servers_.size());  // each server's reply may be reported
    EXPECT_EQ(observer_.count(Kind::trouble), 0U) << repeat_if_stalled(50ms);
    EXPECT_TRUE(guard.release()) << repeat_if_stalled(100ms);
    EXPECT_TRUE(stranger.try_lock("k", {.wait_timeout = is_redlock() ? 10s : 0s, .limit = 1}));
}

TEST_P(Exclusion, makes_a_waiter_wait_for_its_turn) {
    Client holder = client();
    Client waiter = client(observed());
    std::optional guard{holder.lock("k", {.ttl = 10s, .limit = 1})};
    const std::jthread releases{[&] {
        ASSERT_TRUE(observer_.await(Kind::waiting));
        guard.reset();
    }};
    EXPECT_LT(time_of([&] { EXPECT_TRUE(waiter.lock("k", {.ttl = 5s, .wait_timeout = 5s}).held()); }),
              50ms + slack);
}

// redis/redis-py#621
TEST_P(Exclusion, is_never_pretended_when_the_wait_was_in_vain) {
    servers_.occupy();
    Client locks = client();
    const auto took = time_of([&] {
        const auto busy = thrown_by<LockAcquisitionFailed>([&] { locks.lock("k", {.wait_timeout = 500ms}); });
        EXPECT_GT(busy.attempts(), 1U) << repeat_if_stalled(200ms);
        EXPECT_GT(busy.holder_ttl(), 9min);
    });
    EXPECT_GE(took, 500ms);
    EXPECT_LT(took, 500ms + slack);
    EXPECT_EQ(servers_.owner(), "stranger");
}

// redis/redis-py#656
TEST_P(Exclusion, moves_to_another_thread_with_the_guard_or_the_token) {
    Client locks = client();
    std::jthread{[mine = locks.lock("k", {.ttl = 60s})] { EXPECT_TRUE(mine.held()); }}.join();
    EXPECT_TRUE(is_given_back());

    LockToken token = locks.acquire("k", {.ttl = 10s});
    std::jthread{[&] {
        EXPECT_TRUE(locks.refresh(token, 20s));
        EXPECT_TRUE(locks.release(token));
    }}.join();
    EXPECT_FALSE(servers_.is_taken());
}

// lukas-krecan/ShedLock#6
TEST_P(Exclusion, outlasts_a_short_job_with_a_least_hold) {
    Client first = client();
    Client second = client();
    EXPECT_TRUE(first.lock("released", {.ttl = 30s, .hold_at_least = 10min}).release());
    EXPECT_GT(servers_.ttl_left("released"), 9min);
    EXPECT_TRUE(first.try_lock("destroyed", {.ttl = 30s, .hold_at_least = 10min}));
    EXPECT_TRUE(poll_until([&] { return servers_.ttl_left("destroyed") > 9min; }, in_the_end));
    for (const char* key : {"released", "destroyed"}) EXPECT_FALSE(second.try_lock(key, {.limit = 1})) << key;
}

using OfHotLock = OnEachForm;
INSTANTIATE_TEST_SUITE_P(Exclusion, OfHotLock, ::testing::ValuesIn(one_server_forms), name_of_form);

TEST_P(OfHotLock, holds_when_receipts_grant_it_and_no_key_is_left) {
    std::array clients{client(), client(), client(observed())};
    EXPECT_GT(await_receipt(servers_[0].server, clients).by_receipt, 0U);
    EXPECT_TRUE(servers_.become_empty(in_the_end));
}

}  // namespace kunci::test::promises::exclusion
