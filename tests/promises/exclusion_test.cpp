// Promise 1: from the return of an acquire until valid_until(), nobody else holds the lock.
#include "fixture.hpp"
#include "support/rounds.hpp"

namespace kunci::test::promises::exclusion {

using Exclusion = OnEachForm;
INSTANTIATE_TEST_SUITE_P(On, Exclusion, ::testing::ValuesIn(all_forms), name_of_form);

TEST_P(Exclusion, holds_among_many_clients) {
    constexpr std::size_t clients = 4;
    const auto turns = share_of_rounds<std::size_t>(50);
    std::vector<Client> all;
    for (std::size_t i = 0; i < clients; ++i) all.push_back(new_client());
    std::size_t unprotected = 0;  // a race on this would be seen by the count, and by ThreadSanitizer
    std::atomic<int> inside = 0;
    share_out(clients, clients, [&](std::size_t i) {
        for (std::size_t turn = 0; turn < turns; ++turn) {
            const Guard guard = all[i].lock("k", {.ttl = 10s, .wait_timeout = 60s, .retry_interval = 2ms});
            EXPECT_EQ(++inside, 1);
            ++unprotected;
            --inside;
        }
    });
    EXPECT_EQ(unprotected, clients * turns);
}

TEST_P(Exclusion, holds_among_many_threads_of_one_client) {
    Client locks = new_client();
    std::atomic<int> inside = 0;
    share_out(share_of_rounds<std::size_t>(200), 8, [&](std::size_t) {
        const Guard guard = locks.lock("k", {.ttl = 10s, .wait_timeout = 60s, .retry_interval = 2ms});
        EXPECT_EQ(++inside, 1);
        --inside;
    });
    EXPECT_TRUE(is_given_back());
    EXPECT_TRUE(servers_.become_empty(is_asio() || is_redlock() ? Patience{20s} : Patience{0s}));
}

TEST_P(Exclusion, holds_for_a_job_that_outlives_its_ttl_three_times) {
    Client locks = client(observed());
    Client stranger = client();
    Guard guard = locks.lock("k", {.ttl = 300ms, .wait_timeout = 10s});
    ASSERT_TRUE(servers_.all_get() || stood_still(100ms));
    for (const TimePoint end = within(1s); SteadyClock::now() < end;) {
        ASSERT_TRUE(!stranger.try_lock("k") || stood_still(100ms));
        ASSERT_TRUE(guard.held() || stood_still(100ms));
    }
    EXPECT_TRUE(!guard.stop_token().stop_requested() || stood_still(100ms));
    EXPECT_TRUE(observer_.count(Kind::refreshed) >= 6 || stood_still(100ms));
    EXPECT_LE(observer_.count(Kind::refreshed), 26 * servers_.size());  // each server's reply may be reported
    EXPECT_TRUE(observer_.count(Kind::trouble) == 0 || stood_still(25ms));
    EXPECT_TRUE(guard.release() || stood_still(100ms));
    EXPECT_TRUE(stranger.try_lock("k", {.wait_timeout = is_redlock() ? 10s : 0s}));
}

TEST_P(Exclusion, makes_a_waiter_wait_for_its_turn) {
    Client holder = client();
    Client waiter = client(observed());
    std::optional guard{holder.lock("k", {.ttl = 10s})};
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
        EXPECT_TRUE(busy.attempts() > 1 || stood_still(200ms));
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
    for (const char* key : {"released", "destroyed"}) EXPECT_FALSE(second.try_lock(key)) << key;
}

}  // namespace kunci::test::promises::exclusion
