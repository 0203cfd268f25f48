// The other side of promise 2: a lock is kept alive exactly as long as it should be.
#include "fixture.hpp"

#include <barrier>

namespace kunci::test::promises::refreshing {

/// Throws whatever it is told.
class ThrowingObserver final : public Observer {
  public:
    void on_event(const Event&) override {
        ++events;
        throw std::runtime_error{"from an observer"};
    }
    std::atomic<int> events = 0;
};

class Refreshing : public OnEachForm {
  protected:
    ThrowingObserver throwing_;
};
INSTANTIATE_TEST_SUITE_P(On, Refreshing, ::testing::ValuesIn(joined(all_refreshers, both_kinds)),
                         name_of_form);

// samcook/RedLock.net#64
TEST_P(Refreshing, leaves_nothing_behind_a_release_though_the_link_is_slow_and_uneven) {
    Client locks = relayed_client();
    servers_.each_relay([](Relay& relay) { relay.delay(Way::both, 0ms, 10ms); });
    int released_in_time = 0;
    bool is_released = false;
    for (int i = 0; i < 25; ++i) {
        std::error_code error;
        std::optional<Guard> guard = locks.lock("k", {.ttl = 60ms, .wait_timeout = 10s}, error);
        // So short a lease may end before the lock reaches its callback.
        ASSERT_TRUE(guard || error == Errc::lease_lost) << error.message();
        let_pass(15ms);
        is_released = guard && guard->release(error);
        if (!is_released) continue;
        ++released_in_time;
        ASSERT_FALSE(servers_.is_taken());
    }
    EXPECT_GT(released_in_time, 0) << repeat_if_stalled(25ms);
    let_pass(60ms);
    // After a release that has failed, a stall may have delayed the last refresh.
    EXPECT_FALSE(is_released && servers_.is_taken());
    EXPECT_TRUE(servers_.all_lose("k", slack));
}

// redisson/redisson#3194
TEST_P(Refreshing, of_a_later_tenure_does_not_suffer_from_the_loss_of_an_earlier_one) {
    Client locks = relayed_client({.operation_timeout = 100ms});
    {
        const Guard guard = locks.lock("k", {.ttl = 400ms, .wait_timeout = 10s});
        const auto trouble = servers_.suffer(refuse_connections);
        ASSERT_TRUE(StopTime{guard.stop_token()}.await());
    }
    const Guard guard = locks.lock("k", {.ttl = 900ms, .wait_timeout = 5s});
    for (const TimePoint end = within(1s); SteadyClock::now() < end; let_pass(5ms)) {
        ASSERT_TRUE(servers_.ttl_left() > 0ms && guard.held()) << repeat_if_stalled(100ms);
    }
}

// redisson/redisson#3194
TEST_P(Refreshing, of_one_thread_is_not_disturbed_by_another_one_with_the_same_name) {
    Client locks = client(observed());
    share_out(3, 2, [&](std::size_t) {
        const Guard guard = locks.lock("k", {.ttl = 300ms, .wait_timeout = 20s});
        let_pass(350ms);
        EXPECT_TRUE(guard.held()) << repeat_if_stalled(100ms);
    });
    EXPECT_EQ(observer_.count(Kind::lost), 0U) << repeat_if_stalled(100ms);
}

// mike-marcacci/node-redlock#299
TEST_P(Refreshing, counts_from_the_attempt_that_won_and_not_from_the_wait) {
    Client holder = client();
    Client waiter = client();
    holder.acquire("k", {.ttl = 600ms, .wait_timeout = 10s, .limit = 1});
    const Guard guard = waiter.lock("k", {.ttl = 600ms, .wait_timeout = 10s});
    const Duration left = guard.remaining();
    EXPECT_LT(540ms - left, slack);
    EXPECT_LE(left, 540ms - 2ms);
    let_pass(650ms);
    EXPECT_TRUE(guard.held()) << repeat_if_stalled(200ms) << "its refresher works from there";
}

// spring-projects/spring-integration#10446
TEST_P(Refreshing, ends_once_though_many_threads_release_the_guard_at_once) {
    Client locks = client();
    constexpr int threads = 8;
    constexpr int rounds = 100;
    std::optional<Guard> guard;
    std::atomic<int> released = 0;
    std::barrier start{threads + 1};
    {
        std::vector<std::jthread> crew;
        for (int t = 0; t < threads; ++t) {
            crew.emplace_back([&] {
                for (int i = 0; i < rounds; ++i) {
                    start.arrive_and_wait();
                    if (guard && guard->release()) ++released;
                    start.arrive_and_wait();
                }
            });
        }
        for (int i = 0; i < rounds; ++i) {
            std::error_code error;  // after an exception, the crew would wait for ever
            guard = locks.lock("k", {.ttl = 30ms, .wait_timeout = 10s}, error);
            EXPECT_FALSE(error) << error.message() << repeat_if_stalled(15ms);
            start.arrive_and_wait();
            start.arrive_and_wait();
        }
    }
    EXPECT_LE(released, rounds);
    EXPECT_GE(released, rounds / 2) << "few were lost before, by their short TTL" << repeat_if_stalled(15ms);
    EXPECT_TRUE(is_given_back());
}

// 2881099/FreeRedis#212
TEST_P(Refreshing, lets_no_exception_of_the_observer_out) {
    Client locks = new_client({.operation_timeout = 100ms, .observer = &throwing_});
    const Guard guard = locks.lock("k", {.ttl = 500ms, .wait_timeout = 10s});
    servers_.kill();
    EXPECT_TRUE(StopTime{guard.stop_token()}.await());
    // Acquired, failures, lost. No failure is reported if the lease is over first.
    EXPECT_TRUE(poll_until([&] { return throwing_.events > 2; }, in_the_end)) << repeat_if_stalled(100ms);
}

const std::vector<Trouble> outages{{"refused_connections", refuse_connections},
                                   {"black_hole", black_hole},
                                   {"stopped_server", freeze},
                                   {"busy_script", fault_of<BusyScript>},
                                   {"replica", fault_of<Demoted>},
                                   {"orphan", fault_of<Orphaned>},
                                   {"too_few_replicas", fault_of<TooFewReplicas>}};

using TransientTrouble = InEachTrouble;
INSTANTIATE_TEST_SUITE_P(On, TransientTrouble,
                         ::testing::Combine(::testing::ValuesIn(all_refreshers),
                                            ::testing::ValuesIn(outages)),
                         name_of_trouble);
INSTANTIATE_TEST_SUITE_P(Shared, TransientTrouble,
                         ::testing::Combine(::testing::ValuesIn(both_kinds),
                                            ::testing::Values(outages[1], outages[4], outages[6])),
                         name_of_trouble);

// linagora/cozy-stack#4911, redisson/redisson#3897, redisson/redisson#5875, redis/redis-py#375
TEST_P(TransientTrouble, shorter_than_the_lease_loses_nothing) {
    Client locks = relayed_client(observed(200ms));
    Guard guard = locks.lock("k", {.ttl = 2400ms, .wait_timeout = 10s});
    {
        const auto trouble = begin_trouble();
        ASSERT_TRUE(observer_.await(Kind::refresh_failed)) << repeat_if_stalled(500ms);
    }
    const TimePoint end = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() != end || !guard.held(); }, in_the_end));
    ASSERT_TRUE(guard.held()) << repeat_if_stalled(200ms);
    EXPECT_TRUE(observer_.await(Kind::refreshed));
    EXPECT_FALSE(guard.stop_token().stop_requested());
    EXPECT_EQ(observer_.count(Kind::lost), 0U);
    std::error_code error;
    EXPECT_TRUE(poll_until([&] { return guard.release(error); }, in_the_end)) << error.message();
}

// linagora/cozy-stack#4911, redisson/redisson#3897, redisson/redisson#5875
TEST_P(TransientTrouble, longer_than_the_lease_loses_it_once_and_in_time) {
    Client locks = relayed_client(observed(200ms));
    Guard guard = locks.lock("k", {.ttl = 400ms, .wait_timeout = 10s});
    {
        const auto trouble = begin_trouble();
        ASSERT_TRUE(observer_.await(Kind::lost));
        EXPECT_FALSE(guard.held());
        EXPECT_LE(SteadyClock::now() - guard.valid_until(), slack);
        std::error_code error;
        EXPECT_FALSE(guard.release(error)) << "not ours any more, or an error: never success";
    }
    const Guard next = locks.lock("k", {.ttl = 30s, .wait_timeout = 10s});
    EXPECT_TRUE(next.held());
    EXPECT_EQ(observer_.count(Kind::lost), 1U);
}

}  // namespace kunci::test::promises::refreshing
