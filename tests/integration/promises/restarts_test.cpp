// What default options do about a server that has just started, and may have forgotten a holder.
#include "fixture.hpp"
#include "support/restart_grace.hpp"

#include <future>

namespace kunci::test::promises::restarts {

constexpr auto grace = 1500ms;

class Restarts : public OnEachForm {
  protected:
    /// A client as users have it. The others of these tests do not wait for a young server.
    [[nodiscard]] Client careful_client(ClientOptions options = unhurried) {
        const RestartGrace on;
        return new_client(std::move(options));
    }
};
INSTANTIATE_TEST_SUITE_P(On, Restarts, ::testing::ValuesIn(joined(all_forms, both_kinds)), name_of_form);

TEST_P(Restarts, give_no_second_holder_whatever_the_ttls_are) {
    Client holder = client();
    const Guard first = holder.lock("a", {.ttl = 5min, .wait_timeout = 10s, .limit = 1});
    const Guard second = holder.lock("b", {.ttl = 5min, .wait_timeout = 10s, .limit = 1});
    Client connected = careful_client();
    ASSERT_FALSE(connected.try_lock("b").has_value());

    const TimePoint before = SteadyClock::now();
    servers_.kill();
    servers_.restart();
    const auto meets_holder = [&](Client& rival, const char* key, const Guard& forgotten) {
        const Guard guard = rival.lock(key, {.ttl = 1s, .wait_timeout = 10s});
        EXPECT_GE(guard.valid_until() - before, grace + 850ms) << "the lease begins after the wait";
        return forgotten.held();
    };
    auto beside = std::async(std::launch::async, [&] { return meets_holder(connected, "b", second); });
    Client fresh = careful_client();
    EXPECT_FALSE(meets_holder(fresh, "a", first)) << repeat_if_stalled(200ms);
    EXPECT_FALSE(beside.get()) << repeat_if_stalled(200ms);
}

using StallInGrace = Restarts;
INSTANTIATE_TEST_SUITE_P(On, StallInGrace, ::testing::ValuesIn(all_forms), name_of_form);

TEST_P(StallInGrace, gives_no_second_holder) {
    Client holder = client({});
    const Guard forgotten = holder.lock("k", {.wait_timeout = 10s});
    Client rival = careful_client({});
    servers_.kill();
    servers_.restart();
    servers_.pause();
    auto meets_holder = std::async(std::launch::async, [&] {
        const Guard guard = rival.lock("k", {.wait_timeout = 20s});
        return forgotten.held();
    });
    let_pass(2200ms);  // the grace is over, and the first heartbeat has just timed out
    servers_.resume();
    EXPECT_TRUE(poll_until([&] { return !forgotten.held(); }, 500ms)) << repeat_if_stalled(200ms);
    EXPECT_FALSE(meets_holder.get()) << repeat_if_stalled(200ms);
}

using YoungServer = Restarts;
INSTANTIATE_TEST_SUITE_P(On, YoungServer, ::testing::ValuesIn(all_forms), name_of_form);

TEST_P(YoungServer, makes_calls_late_but_fails_none) {
    Client locks = careful_client(observed());
    Client other = careful_client();
    std::vector<std::future<bool>> calls;
    const auto start = [&](auto call) { calls.push_back(std::async(std::launch::async, call)); };
    start([&] { return locks.try_lock("tried once", {.hold_at_least = 1h}).has_value(); });
    start([&] { return locks.try_acquire("a token", {.fencing = true}).has_value(); });
    for (Client* each : {&locks, &locks, &other})
        start([each] { return each->try_lock("contended", {.wait_timeout = 1s}).has_value(); });
    for (const char* first : {"a", "b", "c"}) {
        start([&other, first] {
            const std::optional<Guard> guard =
                other.try_lock_all({first, "shared by all"}, {.wait_timeout = 1s});
            let_pass(20ms);  // so that single tries would meet
            return guard.has_value();
        });
    }
    for (auto& each : calls) EXPECT_TRUE(each.get()) << repeat_if_stalled(300ms);
    ASSERT_TRUE(observer_.await(Kind::acquired, 4));
    EXPECT_EQ(observer_.count(Kind::acquired), 4U) << "the grants that were given back are no events";
}

TEST_P(YoungServer, holds_back_no_refresh_and_no_cancellation) {
    Client holder = client();
    LockToken token = acquire_everywhere(holder, "held", {});
    servers_.command({"SAVE"});
    servers_.restart();
    Client locks = careful_client();
    const TimePoint start = SteadyClock::now();
    std::stop_source source;
    auto call = std::async(std::launch::async, [&] {
        std::error_code error;
        static_cast<void>(locks.lock("k", {.cancel = source.get_token()}, error));
        return error;
    });
    const auto was_given_back = [&] {
        const auto has_granted = [](const RedisServer& each) { return each.executed("set") != 0; };
        return std::ranges::any_of(servers_.all(), has_granted) && servers_.copies() == 0;
    };
    EXPECT_TRUE(poll_until(was_given_back, in_the_end));
    EXPECT_TRUE(locks.refresh(token, 30s));
    source.request_stop();
    EXPECT_EQ(call.get(), Errc::cancelled) << repeat_if_stalled(300ms);
    EXPECT_LT(SteadyClock::now() - start, 500ms + slack);
    EXPECT_TRUE(servers_.all_lose("k", in_the_end));
}

using RollingRestart = Restarts;
INSTANTIATE_TEST_SUITE_P(On, RollingRestart, ::testing::ValuesIn(redlock_forms), name_of_form);

TEST_P(RollingRestart, delays_a_lock_only_if_its_quorum_needs_the_young_server) {
    servers_.each_server(await_end_of_restart_grace);
    const TimePoint before = SteadyClock::now();
    servers_[0].server.restart();
    Client locks = careful_client();
    for (std::size_t i = 0; i < 10; ++i) EXPECT_TRUE(locks.try_lock(numbered(i)).has_value());
    EXPECT_LT(SteadyClock::now() - before, 700ms + slack);
    // An old server that refuses for a moment makes the quorum need the young one only for as long.
    servers_[1].server.command({"SET", "lock:k", "not yet released", "PX", "50"});
    EXPECT_TRUE(locks.try_lock("k").has_value());
    EXPECT_LT(SteadyClock::now() - before, 900ms + slack);
    servers_[1].server.kill();
    EXPECT_TRUE(locks.try_lock("last").has_value());
    EXPECT_GE(SteadyClock::now() - before, grace);
}

}  // namespace kunci::test::promises::restarts
