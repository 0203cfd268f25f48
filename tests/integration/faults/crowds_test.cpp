// Hundreds of threads share one client.
#include "support/locks_on_redis.hpp"
#include "support/recording_observer.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;
using Way = Relay::Way;
using Kind = Event::Kind;

/// Threads of this process that each make one call. What still waits when the object goes is called off.
class Callers {
  public:
    using Call = std::function<void(std::size_t, const std::stop_token&)>;

    Callers(std::size_t count, Call call) : call_{std::move(call)} {
        for (std::size_t i = 0; i < count; ++i) {
            threads_.emplace_back([this, i] { call_(i, cancel_.get_token()); });
        }
    }
    Callers(const Callers&) = delete;
    Callers& operator=(const Callers&) = delete;
    ~Callers() { cancel_.request_stop(); }

    void call_off() { cancel_.request_stop(); }
    void await_all() { threads_.clear(); }

  private:
    Call call_;
    std::stop_source cancel_;
    std::vector<std::jthread> threads_;
};

std::string numbered_key(std::size_t number) {
    return "k" + std::to_string(number);
}

void set_round_trip(Relay& relay, std::chrono::milliseconds time) {
    relay.delay(Way::to_server, time / 2, time / 2);
    relay.delay(Way::to_client, time - time / 2, time - time / 2);
}

// ---- holders and waiters ----

struct CrowdSize {
    std::size_t waiters;
    std::chrono::milliseconds round_trip;
};

class WaitersOfOneClient : public ::testing::TestWithParam<CrowdSize> {};

INSTANTIATE_TEST_SUITE_P(Crowds, WaitersOfOneClient,
                         ::testing::Values(CrowdSize{60, 10ms}, CrowdSize{300, 5ms}, CrowdSize{1000, 5ms}),
                         [](const auto& each) { return std::to_string(each.param.waiters); });

// StackExchange/StackExchange.Redis#1860
TEST_P(WaitersOfOneClient, do_not_starve_the_holder_among_them_and_each_gets_its_turn) {
    const std::size_t waiters = GetParam().waiters;
    const RedisServer server;
    Relay relay{server.port()};
    set_round_trip(relay, GetParam().round_trip);
    RecordingObserver observer;
    auto locks = client(relay, {.observer = &observer});
    auto guard = locks.lock("k", {.ttl = 2s, .wait_timeout = 10s});
    std::atomic<std::size_t> turns = 0;
    Callers crowd{waiters, [&](std::size_t, const std::stop_token& cancel) {
                      std::error_code error;
                      const auto turn =
                          locks.lock("k", {.ttl = 2s, .wait_timeout = 60s, .cancel = cancel}, error);
                      turns += turn ? 1 : 0;
                  }};
    // Five refreshes take longer than the TTL.
    const auto held_for_long = [&] {
        return observer.count(Kind::refreshed) >= 5 && observer.count(Kind::waiting) >= waiters;
    };
    EXPECT_TRUE(poll_until([&] { return held_for_long() || !guard.held(); }, 30s));
    EXPECT_TRUE(guard.held()) << repeat_if_stalled(1s) << observer.count(Kind::refreshed) << " refreshes";
    relay.heal();  // what follows is about turns, and not about how long they take
    std::error_code error;
    EXPECT_TRUE(guard.release(error)) << repeat_if_stalled(1s) << error.message();
    crowd.await_all();
    EXPECT_EQ(turns, waiters);
}

// StackExchange/StackExchange.Redis#1860
TEST(Crowds, that_wait_ask_the_server_as_often_as_there_are_keys) {
    constexpr std::size_t keys = 10;
    const RedisServer server;
    Relay relay{server.port()};
    set_round_trip(relay, 5ms);
    RecordingObserver observer;
    auto locks = client(relay, {.observer = &observer});
    std::vector<LockGuard> guards;
    for (std::size_t i = 0; i < keys; ++i) {
        guards.push_back(locks.lock(numbered_key(i), {.ttl = 2s, .wait_timeout = 10s}));
    }
    const Callers crowd{1000, [&](std::size_t i, const std::stop_token& cancel) {
                            std::error_code error;
                            const LockOptions options{
                                .wait_timeout = 60s, .retry_interval = 1s, .cancel = cancel};
                            EXPECT_FALSE(locks.lock(numbered_key(i % keys), options, error).was_free());
                        }};
    EXPECT_TRUE(poll_until(
        [&] { return observer.count(Kind::waiting) == 1000 || observer.count(Kind::lost) > 0; }, 20s));
    const auto before = relay.requests();
    const auto refreshed = observer.count(Kind::refreshed);
    const auto took = time_of([&] {  // for longer than the TTL
        EXPECT_TRUE(poll_until(
            [&] {
                return observer.count(Kind::refreshed) >= refreshed + 4 * keys ||
                       observer.count(Kind::lost) > 0;
            },
            20s));
    });
    // Two looks and two refreshes a second for each key, and half as much again.
    const double each_second =
        static_cast<double>(relay.requests() - before) / std::chrono::duration<double>{took}.count();
    EXPECT_LE(each_second, 6.0 * keys);
    EXPECT_EQ(observer.count(Kind::lost), 0U) << repeat_if_stalled(1s);
}

// StackExchange/StackExchange.Redis#1860
TEST(Crowds, get_the_lock_one_after_the_other_without_a_pause) {
    constexpr auto round_trip = 20ms;
    constexpr std::size_t turns = 10;
    const RedisServer server;
    Relay relay{server.port()};
    set_round_trip(relay, round_trip);
    // With the latter nobody looks by chance.
    for (const TimeSpan interval : {TimeSpan{50ms}, TimeSpan{1000h}}) {
        RecordingObserver observer;
        auto locks = client(relay, {.observer = &observer});
        std::mutex mutex;
        TimePoint released_at;
        std::vector<Duration> pauses;
        const auto taken = [&] {
            const std::lock_guard lock{mutex};
            return pauses.size();
        };
        auto guard = std::make_optional(locks.lock("k", {.ttl = 1000h, .wait_timeout = 10s}));
        const Callers crowd{700, [&](std::size_t, const std::stop_token& cancel) {
                                std::error_code error;
                                const auto turn = locks.lock("k",
                                                             {.ttl = 1000h,
                                                              .wait_timeout = TimeSpan::max(),
                                                              .retry_interval = interval,
                                                              .cancel = cancel},
                                                             error);
                                if (!turn) return;
                                const std::lock_guard lock{mutex};
                                pauses.push_back(SteadyClock::now() - released_at);
                                released_at = SteadyClock::now();
                            }};
        EXPECT_TRUE(observer.await(Kind::waiting, 700));
        {
            const std::lock_guard lock{mutex};
            released_at = SteadyClock::now();
        }
        guard.reset();
        ASSERT_TRUE(poll_until([&] { return taken() >= turns; }, 10s)) << taken() << " turns";
        // One round trip to release it and one to take it; the least, since a busy machine may delay any of them.
        const std::lock_guard lock{mutex};
        EXPECT_LT(std::ranges::min(pauses), Bound{3 * round_trip});
    }
}

// ---- a key each ----

// redisson/redisson#6303
TEST(Crowds, of_guards_far_from_the_server_are_all_kept_alive) {
    constexpr std::size_t count = 100;
    const RedisServer server;
    Relay relay{server.port()};
    RecordingObserver observer;
    auto locks = client(relay, {.observer = &observer});
    std::vector<std::optional<LockGuard>> guards(count);
    const auto take_all = [&] {
        Callers crowd{count, [&](std::size_t i, const std::stop_token&) {
                          std::error_code error;
                          guards[i] = locks.lock(numbered_key(i), {.ttl = 3s, .wait_timeout = 20s}, error);
                      }};
        crowd.await_all();
    };
    const auto handling = time_of(take_all);  // on this machine, and under a sanitizer, without any distance
    for (auto& guard : guards) guard.reset();
    set_round_trip(relay, 20ms);
    EXPECT_LT(time_of(take_all), handling + 1s + slack);
    const TimePoint later = SteadyClock::now() + 8700ms;  // so they are watched for 6 s
    const auto kept = [&](const auto& guard) { return guard && guard->valid_until() >= later; };
    EXPECT_TRUE(
        poll_until([&] { return std::ranges::all_of(guards, kept) || observer.count(Kind::lost) > 0; }, 20s));
    EXPECT_EQ(observer.count(Kind::lost), 0U) << repeat_if_stalled(1s);
    relay.heal();  // they are released one after the other
}

// redisson/redisson#5538
TEST(Crowds, that_come_in_a_burst_do_not_wait_for_each_other) {
    constexpr std::size_t count = 100;
    constexpr auto round_trip = 20ms;
    const RedisServer server;
    Relay relay{server.port()};
    set_round_trip(relay, round_trip);
    for (const TimeSpan wait : {TimeSpan{0s}, TimeSpan{8s}}) {
        auto locks = client(relay);
        std::vector<std::error_code> errors(count);
        std::vector<Duration> times(count);
        Callers crowd{count, [&](std::size_t i, const std::stop_token&) {
                          times[i] = time_of([&] {
                              const LockOptions options{.ttl = 3s, .wait_timeout = wait};
                              static_cast<void>(locks.acquire(numbered_key(i), options, errors[i]));
                          });
                      }};
        crowd.await_all();
        EXPECT_TRUE(std::ranges::all_of(errors, [](const auto& error) { return !error; }))
            << repeat_if_stalled(500ms);
        EXPECT_LT(std::ranges::max(times), 5 * round_trip + slack);
        server.command({"FLUSHALL"});
    }
}

// ---- a call that hangs, and the others ----

// sewenew/redis-plus-plus#579
TEST(Crowds, lose_no_lock_by_one_call_that_hangs_on_a_silent_link) {
    const RedisServer server;
    Relay relay{server.port()};
    RecordingObserver observer;
    auto locks = client(relay, {.operation_timeout = 2s, .observer = &observer});
    const auto guard = locks.lock("k", {.ttl = 1s, .wait_timeout = 10s});
    // So that the call is on the link before the next refresh.
    ASSERT_TRUE(observer.await(Kind::refreshed)) << repeat_if_stalled(200ms);
    relay.hold_open_connections();
    const auto took = time_of([&] {
        std::error_code error;
        static_cast<void>(locks.try_acquire("other", {}, error));
    });
    EXPECT_LT(took, 2s + slack);
    const auto refreshed = observer.count(Kind::refreshed);
    EXPECT_TRUE(poll_until(
        [&] { return observer.count(Kind::refreshed) > refreshed + 3 || observer.count(Kind::lost) > 0; },
        20s));
    EXPECT_EQ(observer.count(Kind::lost), 0U) << repeat_if_stalled(100ms);
}

// A refresh has a sixth of its TTL, and others have more time.
TEST(Crowds, succeed_though_one_of_them_had_no_time_to_wait_for_the_answer) {
    constexpr std::size_t count = 8;
    RedisServer server;
    RecordingObserver observer;
    auto locks = client(server, {.operation_timeout = 20s, .observer = &observer});
    // A refresher that is kept waiting may find the lease over. The observer then hears only of the loss,
    // and that round does not count.
    int timeouts = 0;
    const auto play_round = [&] {
        const auto impatient = locks.lock("impatient", {.ttl = 600ms, .wait_timeout = 10s});
        const auto failed = observer.count(Kind::refresh_failed);
        server.pause();
        std::vector<std::error_code> errors(count);
        Callers crowd{count, [&](std::size_t i, const std::stop_token&) {
                          static_cast<void>(locks.try_lock(numbered_key(i), {}, errors[i]));
                      }};
        const auto has_timed_out = [&] { return observer.count(Kind::refresh_failed) > failed; };
        EXPECT_TRUE(poll_until([&] { return has_timed_out() || !impatient.held(); }, 10s));
        if (has_timed_out()) ++timeouts;
        server.resume();
        crowd.await_all();
        for (const auto& error : errors) EXPECT_FALSE(error) << error.message();
        return timeouts == 3;
    };
    EXPECT_TRUE(poll_until(play_round, 30s)) << "only " << timeouts << " refreshes have timed out";
}

// cristipufu/aspnetcore-redis-rate-limiting#263
TEST(Crowds, hear_a_stop_request_at_once_whatever_they_wait_for) {
    RedisServer server;
    server.command({"SET", "lock:taken", "stranger", "PX", "600000"});
    RecordingObserver observer;
    auto locks = client(server, {.operation_timeout = 5s, .observer = &observer});
    Duration least = Duration::max();
    for (std::size_t round = 1; round <= 3; ++round) {
        const auto call = [&](const char* key, const std::stop_token& cancel) {
            std::error_code error;
            const LockOptions options{.wait_timeout = 20s, .retry_interval = 1h, .cancel = cancel};
            EXPECT_FALSE(locks.lock(key, options, error).was_free()) << key;
            EXPECT_EQ(error, make_error_code(Errc::cancelled)) << key;
        };
        Callers waiter{1, [&](std::size_t, const std::stop_token& cancel) { call("taken", cancel); }};
        ASSERT_TRUE(observer.await(Kind::waiting, round));
        server.pause();
        // Whose command goes out first, and who is behind it, is left to chance.
        std::error_code error;
        std::jthread patient{[&] { static_cast<void>(locks.try_lock("patient", {}, error)); }};
        Callers askers{
            2, [&](std::size_t i, const std::stop_token& cancel) { call(i == 0 ? "a" : "b", cancel); }};
        let_pass(300ms);
        least = std::min<Duration>(least, time_of([&] {
                                       waiter.call_off();
                                       askers.call_off();
                                       waiter.await_all();
                                       askers.await_all();
                                   }));
        server.resume();
        patient.join();
        EXPECT_FALSE(error) << repeat_if_stalled(1s) << "nobody has called it off: " << error.message();
        for (const auto* key : {"lock:a", "lock:b"}) EXPECT_TRUE(gone(server, key, 10s)) << key;
    }
    EXPECT_LT(least, Bound{50ms});
}

}  // namespace
}  // namespace kunci::test
