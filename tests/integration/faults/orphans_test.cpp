// An attempt to acquire is held back on its way, the next one succeeds, the tenure ends, and then the first one reaches
// the server: an orphan, which nobody holds. Its client removes it within two operation timeouts, however the
// tenure has ended; nobody has to wait for the TTL. unit/tasks/orphans_test.cpp has each of those ways.
#include <kunci/engine/scripts/lock_scripts.hpp>

#include "support/locks_on_redis.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>

namespace kunci::test {
namespace {

namespace scripts = kunci::detail::scripts;
using namespace std::chrono_literals;
using Way = Relay::Way;

class OrphansOnRedis : public ::testing::Test {
  protected:
    static constexpr std::chrono::milliseconds operation_timeout = 500ms;
    static constexpr std::chrono::seconds ttl = 30s;

    OrphansOnRedis() {
        for (const auto& script : {scripts::claim, scripts::refresh, scripts::release}) {
            server_.command({"SCRIPT", "LOAD", script.text});
        }
        warm_up(*locks_);
    }

    void let_the_orphan_come() {
        const auto before = sets_executed();
        relay_.heal();
        ASSERT_TRUE(poll_until([&] { return sets_executed() > before; }, 10s))
            << "there is no orphan to be removed";
    }
    void expect_orphan_to_be_removed() {
        let_pass(1s);  // a late command may be very late
        let_the_orphan_come();
        EXPECT_TRUE(gone(server_, "lock:k", 2 * operation_timeout + slack))
            << "it blocks everybody until its TTL is over";
        EXPECT_TRUE(stranger_.try_lock("k").was_free());
    }

    /// How many SETs of `lock:k` the server has executed as commands (those in scripts are not counted here).
    [[nodiscard]] std::size_t sets_executed() const { return server_.executed("set"); }

    RedisServer server_;
    Relay relay_{server_.port()};
    std::optional<Locks> locks_{client(relay_, {.operation_timeout = operation_timeout})};
    Locks stranger_ = client(server_);
};

TEST_F(OrphansOnRedis, of_a_guard_that_was_released_are_removed) {
    relay_.hold_open_connections();
    auto guard = locks_->lock("k", {.ttl = ttl, .wait_timeout = 10s});
    EXPECT_TRUE(guard.release());
    expect_orphan_to_be_removed();
}

TEST_F(OrphansOnRedis, of_a_guard_that_was_lost_are_removed_though_the_guard_lives) {
    relay_.hold_open_connections();
    const auto guard = locks_->lock("k", {.ttl = 3s, .wait_timeout = 10s});
    server_.command({"DEL", "lock:k"});
    ASSERT_TRUE(poll_until([&] { return guard.stop_token().stop_requested(); }, 3s + slack));
    expect_orphan_to_be_removed();
}

TEST_F(OrphansOnRedis, of_an_acquire_that_failed_are_removed) {
    relay_.hold_open_connections();
    relay_.refuse();
    std::error_code error;
    EXPECT_FALSE(locks_->try_lock("k", {.ttl = ttl, .wait_timeout = 600ms}, error).was_free());
    EXPECT_TRUE(error == Errc::maybe_executed) << error.message();
    expect_orphan_to_be_removed();
}

TEST_F(OrphansOnRedis, that_have_come_are_removed_by_a_client_that_is_destroyed_right_after) {
    relay_.hold_open_connections();
    auto token = locks_->acquire("k", {.ttl = ttl, .wait_timeout = 10s});
    EXPECT_TRUE(locks_->release(token));
    // A follow-up release that is in flight when the client ends is its last, though the orphan may have come behind
    // it. The first follow-ups come soon after the release, so the orphan comes when they have become rare.
    let_pass(1s);
    let_the_orphan_come();
    locks_.reset();
    EXPECT_TRUE(gone(server_, "lock:k", slack)) << "without a client, only the TTL would remove it";
}

// The server executes every refresh, and nobody hears of it: the key would outlive the lease by up to one TTL.
TEST_F(OrphansOnRedis, that_refreshes_without_an_answer_keep_alive_are_removed_when_the_lease_is_lost) {
    const auto guard = locks_->lock("k", {.ttl = 6s, .wait_timeout = 10s});
    relay_.drop(Way::to_client);
    ASSERT_TRUE(poll_until([&] { return guard.stop_token().stop_requested(); }, 6s + slack));
    EXPECT_TRUE(gone(server_, "lock:k", 2 * operation_timeout + slack));
}

TEST_F(OrphansOnRedis, do_not_lock_out_the_client_that_left_them) {
    for (int i = 0; i < 10; ++i) {
        SCOPED_TRACE(i);
        // A client of its own: a follow-up release of the one before could be the reply behind which the link is cut.
        auto locks = client(relay_, {.operation_timeout = operation_timeout});
        warm_up(locks);
        relay_.refuse();
        relay_.cut_after(Way::to_client, 0);
        std::error_code error;
        EXPECT_FALSE(locks.try_acquire("k", {.ttl = ttl}, error));
        EXPECT_TRUE(error == Errc::maybe_executed) << error.message();
        relay_.heal();
        auto token = locks.try_acquire("k", {.ttl = ttl});
        ASSERT_TRUE(token) << "refused by its own orphan";
        EXPECT_TRUE(locks.release(*token));
    }
}

}  // namespace
}  // namespace kunci::test
