// Times: a TTL comes out as it was meant, and a wait ends when it was told to.
#include "fixture.hpp"

#include <algorithm>

namespace kunci::test::promises::durations {

using std::chrono::milliseconds;

using Durations = OnEachForm;
INSTANTIATE_TEST_SUITE_P(On, Durations, ::testing::ValuesIn(joined(all_forms, both_kinds)), name_of_form);

// redis/redis-py#4279
TEST_P(Durations, refresh_without_a_time_to_live_is_refused_and_changes_nothing) {
    Client locks = client();
    LockToken token = acquire_everywhere(locks, "k", {.ttl = 10s});
    const milliseconds before = servers_.ttl_left();
    for (const TimeSpan ttl : {TimeSpan{0ms}, TimeSpan{-5s}, TimeSpan{999us}}) {
        EXPECT_THROW(locks.refresh(token, ttl), std::invalid_argument);
        EXPECT_THROW(locks.try_acquire("other", {.ttl = ttl}), std::invalid_argument);
    }
    EXPECT_LE(servers_.ttl_left(), before);
    EXPECT_LT(before - servers_.ttl_left(), slack);
    EXPECT_EQ(servers_.copies("other"), 0U);
}

// redis/redis-py#370, brainix/pottery#627
TEST_P(Durations, of_any_unit_and_fraction_come_out_as_they_were_meant) {
    Client locks = client();
    const auto check = [&](TimeSpan ttl, milliseconds expected) {
        LockToken token = locks.acquire("k", {.ttl = ttl, .wait_timeout = 10s});
        const milliseconds left = servers_.ttl_left();
        EXPECT_GT(left, 0ms) << repeat_if_stalled(200ms);
        EXPECT_LT(expected - left, slack);
        EXPECT_LE(left, expected);
        locks.release(token);
    };
    check(250ms, 250ms);
    check(250'500us, 251ms);  // rounded up
    check(std::chrono::duration<double>{0.75}, 750ms);
    check(std::chrono::duration<float, std::ratio<60>>{0.5F}, 30s);
    check(2h, 2h);
}

// redis/redis#6800
TEST_P(Durations, that_a_server_or_a_clock_would_overflow_are_refused) {
    Client locks = new_client();
    for (const TimeSpan ttl : {TimeSpan{milliseconds::max()}, TimeSpan{std::chrono::hours::max()},
                               TimeSpan{milliseconds{1'000'000'000'000'000}}, TimeSpan::max()}) {
        EXPECT_THROW(locks.try_lock("k", {.ttl = ttl}), std::invalid_argument);
    }
    EXPECT_EQ(servers_.keys(), 0U);
    const auto century = std::chrono::hours{24} * 365 * 100;
    const Guard guard = locks.lock("k", {.ttl = century, .max_hold = TimeSpan::max()});
    EXPECT_GT(servers_.ttl_left(), century - 1h);
    EXPECT_TRUE(guard.held());
    EXPECT_GT(guard.remaining(), century / 2);
}

// mike-marcacci/node-redlock#26
TEST_P(Durations, refresh_sets_what_remains_and_never_shortens_it) {
    Client locks = client();
    LockToken token = locks.acquire("k", {.ttl = 10s});
    const TimePoint valid_until = token.valid_until();
    EXPECT_TRUE(locks.refresh(token, 2s));
    EXPECT_LT(10s - servers_.ttl_left(), slack);
    EXPECT_EQ(token.valid_until(), valid_until) << "what the server keeps may be believed in";
    for (int i = 0; i < 10; ++i) EXPECT_TRUE(locks.refresh(token, 10s));
    const milliseconds left = servers_.ttl_left();
    EXPECT_LE(left, 10s) << "refreshes do not add up";
    EXPECT_LE(token.valid_until() - SteadyClock::now(), left + 1ms);
}

// bsm/redislock#28, redisson/redisson#2172
TEST_P(Durations, wait_and_ttl_know_nothing_of_each_other) {
    Client holder = client();
    Client waiter = client();
    std::size_t number = 0;
    for (const TimeSpan wait : {TimeSpan{5s}, TimeSpan::max()}) {
        const std::string key = numbered(number++);
        const LockToken token = holder.acquire(key, {.ttl = 500ms, .wait_timeout = 10s});
        const auto took =
            time_of([&] { waiter.lock(key, {.ttl = 300ms, .wait_timeout = wait, .limit = 1}); });
        EXPECT_GE(SteadyClock::now(), token.valid_until());
        EXPECT_LE(took, 500ms + slack);
    }
    EXPECT_TRUE(waiter.try_lock("free", {.wait_timeout = 0ms}));
}

// redis/redis-py#498
TEST_P(Durations, wait_is_kept_to_the_end_and_not_beyond) {
    servers_.occupy();
    Client locks = client();
    for (const auto wait : {0ms, 1ms, 30ms, 333ms}) {
        std::error_code error;
        const auto took = time_of([&] { EXPECT_FALSE(locks.lock("k", {.wait_timeout = wait}, error)); });
        // A wait limits its attempts, so the shortest ones may end without an answer.
        EXPECT_TRUE(error == Errc::lock_held || (wait > 0ms && wait < 100ms))
            << repeat_if_stalled(100ms) << error.message();
        EXPECT_GE(took, wait);
        EXPECT_LT(took, wait + slack);
    }
}

TEST_P(Durations, wait_ends_in_time_though_a_server_hangs) {
    constexpr auto wait = 150ms;
    const auto expect_in_time = [&](Client& locks, const char* key) {
        std::error_code error;
        const auto took = time_of([&] { EXPECT_FALSE(locks.lock(key, {.wait_timeout = wait}, error)); });
        EXPECT_LT(took, wait + slack) << key;
    };
    servers_.occupy("taken");
    for (std::size_t hung = 0; hung < servers_.size(); ++hung) {
        SCOPED_TRACE(hung);
        // In a Redlock, the vote of the hung server would decide on this one.
        const std::string split = numbered(hung);
        servers_[(hung + 1) % servers_.size()].server.command({"SET", "lock:" + split, "stranger"});
        Client connected = client({.operation_timeout = 3s});
        Client unconnected = new_client({.operation_timeout = 3s});
        const auto trouble = freeze(servers_[hung]);
        for (Client* each : {&unconnected, &connected}) {
            expect_in_time(*each, "taken");
            expect_in_time(*each, split.c_str());
        }
    }
}

}  // namespace kunci::test::promises::durations
