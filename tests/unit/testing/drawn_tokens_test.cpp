// Fencing tokens on a server in memory that loses its counters while the clock stands still.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test::drawn_tokens {

using namespace std::chrono_literals;
using testing::InMemoryServer;

class TokensInMemory : public ::testing::Test {
  protected:
    static std::uint64_t next_of(LockOperations& locks, LockOptions options = {}) {
        options.fencing = true;
        const LockGuard guard = locks.lock("k", options);
        return guard.fencing_token().value();
    }
    /// Leaves the counter ahead of the clock.
    static std::uint64_t last_of_several(LockOperations& locks, const LockOptions& options = {}) {
        for (int i = 0; i < 4; ++i) next_of(locks, options);
        return next_of(locks, options);
    }
    /// Returns the key of the counter, as the last claim has named it.
    [[nodiscard]] std::string counter() {
        server_.clear_commands();
        next_of(locks_);
        for (const auto& command : server_.commands()) {
            if (command.front().starts_with("EVAL")) return command.at(4);
        }
        return {};
    }

    testing::ManualClock clock_;
    InMemoryServer server_{clock_};
    DistributedLock<testing::InMemoryConnection> locks_{server_.connect(), clock_};
};

TEST_F(TokensInMemory, rise_after_a_flush_for_each_kind_of_lock) {
    for (const LockOptions& kind : {LockOptions{}, LockOptions{.shared = true}, LockOptions{.limit = 3}}) {
        for (const char* flush : {"FLUSHALL", "FLUSHDB"}) {
            const std::uint64_t last = last_of_several(locks_, kind);
            server_.command({flush});
            EXPECT_GT(next_of(locks_, kind), last) << flush;
        }
    }
}

TEST_F(TokensInMemory, rise_after_only_the_counter_is_lost_and_the_clock_has_moved_too_little) {
    const std::string key = counter();
    const std::uint64_t last = last_of_several(locks_);
    ASSERT_EQ(server_.command({"DEL", key}), Reply::integer(1));
    clock_.advance(1us);
    EXPECT_GT(next_of(locks_), last);
}

TEST_F(TokensInMemory, rise_on_a_new_server_of_the_same_clock) {
    const std::uint64_t last = last_of_several(locks_);
    const InMemoryServer restarted{clock_};
    DistributedLock locks{restarted.connect(), clock_};
    EXPECT_GT(next_of(locks), last);
}

TEST_F(TokensInMemory, rise_after_all_servers_of_a_redlock_are_flushed) {
    const std::array servers{server_, InMemoryServer{clock_}, InMemoryServer{clock_}};
    std::vector<testing::InMemoryConnection> connections;
    for (const InMemoryServer& each : servers) connections.push_back(each.connect());
    Redlock locks{std::move(connections), clock_};
    const std::uint64_t last = last_of_several(locks);
    ASSERT_TRUE(clock_.await_idle());
    for (const InMemoryServer& each : servers) each.command({"FLUSHALL"});
    EXPECT_GT(next_of(locks), last);
}

TEST_F(TokensInMemory, fall_as_on_redis_if_a_counter_that_was_set_ahead_is_lost) {
    const std::uint64_t ahead = next_of(locks_) + 1'000'000'000;
    server_.command({"SET", counter(), std::to_string(ahead)});
    EXPECT_EQ(next_of(locks_), ahead + 1);
    server_.command({"FLUSHALL"});
    EXPECT_LT(next_of(locks_), ahead);
}

TEST_F(TokensInMemory, take_none_of_the_servers_time) {
    const Reply before = server_.command({"TIME"});
    last_of_several(locks_);
    server_.command({"FLUSHALL"});
    next_of(locks_);
    EXPECT_EQ(server_.command({"TIME"}), before);
}

}  // namespace kunci::test::drawn_tokens
