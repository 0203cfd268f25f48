// How a test awaits the waiters and the refreshes of its locks. Each scene is repeated, because a race is rare.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "support/rounds.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <deque>
#include <future>
#include <memory>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

namespace awaiting_test {
namespace {

using namespace std::chrono_literals;
using kunci::LockGuard;
using kunci::LockOperations;
using kunci::testing::FaultyConnection;
using kunci::testing::InMemoryServer;
using kunci::testing::ManualClock;

/// The kinds of client differ in their threads.
struct Form {
    const char* name;
    std::size_t servers;
    bool is_faulty;
    bool hand_off;
};

using Waiter = std::shared_future<kunci::MaybeGuard<LockGuard>>;

class Scene {
  public:
    explicit Scene(const Form& form) : form_{form} {
        while (servers.size() < form.servers) servers.emplace_back(clock);
    }
    Scene(const Scene&) = delete;
    Scene& operator=(const Scene&) = delete;
    ~Scene() { end_.request_stop(); }  // so that a test that fails does not hang

    /// Returns a new client that has had a guard.
    LockOperations& client() {
        const auto plain = [](const InMemoryServer& server) { return server.connect(); };
        const auto faulty = [&](const InMemoryServer& server) {
            return FaultyConnection{server.connect(), faults};
        };
        LockOperations& locks =
            *clients_.emplace_back(form_.is_faulty ? client_by(faulty) : client_by(plain));
        static_cast<void>(locks.lock("earlier"));
        return locks;
    }

    Waiter wait_for(LockOperations& locks, const char* key, kunci::TimeSpan time) {
        const kunci::LockOptions options{.wait_timeout = time, .cancel = end_.get_token()};
        return waiters_.emplace_back(
            std::async(std::launch::async, [&locks, key, options] { return locks.try_lock(key, options); }));
    }

    ManualClock clock;
    std::deque<InMemoryServer> servers;
    kunci::testing::FaultPlan faults;

  private:
    template <typename Connect>
    std::shared_ptr<LockOperations> client_by(Connect connect) {
        using Connection = decltype(connect(servers.front()));
        const kunci::ClientOptions options{.key_prefix = "app:", .hand_off = form_.hand_off};
        if (servers.size() == 1)
            return std::make_shared<kunci::DistributedLock<Connection>>(connect(servers.front()), clock,
                                                                        options);
        std::vector<Connection> connections;
        for (const InMemoryServer& server : servers) connections.push_back(connect(server));
        return std::make_shared<kunci::Redlock<Connection>>(std::move(connections), clock, options);
    }

    const Form form_;
    std::stop_source end_;
    std::vector<std::shared_ptr<LockOperations>> clients_;
    std::vector<Waiter> waiters_;
};

bool ends(const Waiter& waiter) {
    return waiter.wait_for(10s) == std::future_status::ready;
}

class Awaiting : public ::testing::TestWithParam<Form> {
  protected:
    template <typename Play>
    void repeat(int times, Play play) {
        for (int round = 0; round < kunci::test::share_of_rounds(times) && !HasFailure(); ++round) {
            Scene scene{GetParam()};
            play(scene);
        }
    }
};

TEST_P(Awaiting, a_wait_times_out_though_its_client_has_had_a_guard) {
    repeat(100, [](Scene& scene) {
        LockOperations& locks = scene.client();
        const auto holder = locks.acquire("cart");
        const Waiter waiter = scene.wait_for(locks, "cart", 2s);
        ASSERT_TRUE(scene.clock.await_waiters("cart"));
        scene.clock.advance(2s);
        ASSERT_TRUE(ends(waiter));
        EXPECT_FALSE(waiter.get());
    });
}

TEST_P(Awaiting, all_waits_time_out_beside_live_guards_and_a_waiter_for_another_key) {
    repeat(50, [](Scene& scene) {
        LockOperations& ours = scene.client();
        LockOperations& theirs = scene.client();
        const LockGuard cart = ours.lock("cart");
        const LockGuard leader = theirs.lock("leader", {.own_refresher = true});
        scene.wait_for(ours, "leader", 1h);
        const std::vector waiters{scene.wait_for(ours, "cart", 2s), scene.wait_for(ours, "cart", 2s),
                                  scene.wait_for(theirs, "cart", 2s)};
        ASSERT_TRUE(scene.clock.await_waiters("cart", 3));
        scene.clock.advance(2s);
        for (const Waiter& waiter : waiters) {
            ASSERT_TRUE(ends(waiter));
            EXPECT_FALSE(waiter.get());
        }
        EXPECT_TRUE(scene.clock.await_waiters("leader"));
    });
}

TEST_P(Awaiting, only_calls_that_still_wait_for_the_key_count) {
    repeat(10, [](Scene& scene) {
        LockOperations& locks = scene.client();
        const LockGuard cart = locks.lock("cart");
        EXPECT_FALSE(scene.clock.await_waiters("cart", 1, 1ms));
        scene.wait_for(locks, "cart", 2s);
        ASSERT_TRUE(scene.clock.await_waiters("cart"));
        EXPECT_FALSE(scene.clock.await_waiters("cart", 2, 1ms));
        EXPECT_FALSE(scene.clock.await_waiters("leader", 1, 1ms));
        ASSERT_TRUE(scene.clock.advance_in_steps(1s));
        EXPECT_TRUE(scene.clock.await_waiters("cart", 1, 0s));
        scene.clock.advance(1s);
        EXPECT_FALSE(scene.clock.await_waiters("cart", 1, 1ms));
    });
}

TEST_P(Awaiting, a_waiter_gets_the_lock_of_a_dead_holder_and_keeps_it) {
    repeat(20, [](Scene& scene) {
        const auto dead = scene.client().acquire("cart", {.ttl = 1s});
        const Waiter waiter = scene.wait_for(scene.client(), "cart", 2s);
        ASSERT_TRUE(scene.clock.await_waiters("cart"));
        ASSERT_TRUE(scene.clock.advance_in_steps(1min));
        ASSERT_TRUE(ends(waiter));
        EXPECT_TRUE(waiter.get() && waiter.get()->held());
    });
}

TEST_P(Awaiting, a_release_serves_one_of_three_clients_and_the_others_still_wait) {
    repeat(20, [](Scene& scene) {
        LockGuard holder = scene.client().lock("cart");
        for (int i = 0; i < 3; ++i) scene.wait_for(scene.client(), "cart", 1h);
        ASSERT_TRUE(scene.clock.await_waiters("cart", 3));
        ASSERT_TRUE(holder.release());
        ASSERT_TRUE(scene.clock.advance_in_steps(2s));
        EXPECT_TRUE(scene.clock.await_waiters("cart", 2, 0s));
        EXPECT_FALSE(scene.clock.await_waiters("cart", 3, 0s));
    });
}

TEST_P(Awaiting, a_refresh_that_is_due_has_reached_every_server_once_the_clock_is_idle) {
    repeat(50, [](Scene& scene) {
        const LockGuard guard = scene.client().lock("job", {.ttl = 3s});
        for (int i = 0; i < 3; ++i) {
            ASSERT_TRUE(scene.clock.await_idle());
            for (const InMemoryServer& server : scene.servers)
                ASSERT_EQ(server.command({"PTTL", "app:job"}).integer(), 3000);
            scene.clock.advance(1500ms);
        }
    });
}

TEST_P(Awaiting, steps_keep_guards_of_any_ttl_that_one_jump_loses) {
    repeat(20, [](Scene& scene) {
        LockOperations& locks = scene.client();
        const LockGuard brief = locks.lock("brief", {.ttl = 1s});
        const LockGuard alone = locks.lock("alone", {.ttl = 3s, .own_refresher = true});
        const kunci::TimePoint start = scene.clock.now();
        ASSERT_TRUE(scene.clock.advance_in_steps(7s));
        EXPECT_EQ(scene.clock.now(), start + 7s);
        EXPECT_TRUE(brief.held() && alone.held());
        scene.clock.advance(7s);
        EXPECT_FALSE(brief.held() || alone.held());
    });
}

INSTANTIATE_TEST_SUITE_P(Clients, Awaiting,
                         ::testing::Values(Form{"plain", 1, false, true},
                                           Form{"no_hand_off", 1, false, false},
                                           Form{"faulty", 1, true, true}, Form{"redlock", 3, false, true},
                                           Form{"faulty_redlock", 3, true, true}),
                         [](const auto& each) { return each.param.name; });

TEST(AwaitingAnOutage, a_call_that_waits_for_the_server_is_a_waiter) {
    Scene scene{{"", 1, true, true}};
    LockOperations& locks = scene.client();
    scene.faults.cut_link();
    const Waiter waiter = scene.wait_for(locks, "cart", 5s);
    ASSERT_TRUE(scene.clock.await_waiters("cart"));
    scene.faults.mend_link();
    ASSERT_TRUE(scene.clock.advance_in_steps(5s));
    ASSERT_TRUE(ends(waiter));
    EXPECT_TRUE(waiter.get());
}

TEST(AwaitingAnOutage, a_failed_release_is_repeated_during_the_steps) {
    for (int round = 0; round < kunci::test::share_of_rounds(50); ++round) {
        Scene scene{{"", 1, true, true}};
        std::optional guard{scene.client().lock("job")};
        scene.faults.cut_link();
        guard.reset();
        ASSERT_TRUE(scene.clock.advance_in_steps(1s));
        ASSERT_EQ(scene.servers[0].command({"EXISTS", "app:job"}).integer(), 1);
        scene.faults.mend_link();
        ASSERT_TRUE(scene.clock.advance_in_steps(10s));
        ASSERT_EQ(scene.servers[0].command({"EXISTS", "app:job"}).integer(), 0);
    }
}

TEST(AwaitingTheClock, it_stays_where_it_is_while_a_thread_works) {
    ManualClock clock;
    const kunci::TimePoint start = clock.now();
    std::shared_ptr<void> working = clock.track_thread(nullptr, {});
    EXPECT_FALSE(clock.await_idle(1ms));
    EXPECT_FALSE(clock.advance_in_steps(1s, 1ms));
    EXPECT_EQ(clock.now(), start);
    working.reset();
    EXPECT_TRUE(clock.advance_in_steps(1s));
    EXPECT_EQ(clock.now(), start + 1s);
}

TEST(AwaitingTheClock, it_refuses_steps_backwards_and_an_empty_key) {
    ManualClock clock;
    EXPECT_THROW(static_cast<void>(clock.advance_in_steps(-1ns)), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(clock.await_waiters("")), std::invalid_argument);
}

}  // namespace
}  // namespace awaiting_test
