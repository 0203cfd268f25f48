// A test may give its ManualClock to only the client or only the server.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include <gtest/gtest.h>

#include <chrono>

namespace kunci::test {
namespace {

TEST(TwoClocks, let_a_client_with_a_manual_clock_use_a_server_in_real_time) {
    testing::ManualClock clock;
    const testing::InMemoryServer server;
    DistributedLock locks{server.connect(), clock};
    EXPECT_TRUE(locks.try_acquire("k"));
    EXPECT_FALSE(locks.try_acquire("k"));
}

TEST(TwoClocks, let_a_client_in_real_time_use_a_server_whose_keys_expire_by_a_manual_clock) {
    testing::ManualClock clock;
    const testing::InMemoryServer server{clock};
    DistributedLock locks{server.connect()};
    EXPECT_TRUE(locks.try_acquire("k", {.ttl = std::chrono::hours{1}}));
    EXPECT_FALSE(locks.try_acquire("k"));
    clock.advance(std::chrono::hours{2});
    EXPECT_TRUE(locks.try_acquire("k"));
}

TEST(TwoClocks, each_let_a_deadline_pass) {
    testing::ManualClock clock;
    testing::InMemoryConnection connection = testing::InMemoryServer{clock}.connect();
    EXPECT_FALSE(connection.execute(Command{"PING"}, clock.now()).has_reply());
    EXPECT_FALSE(connection.execute(Command{"PING"}, SteadyClock::now()).has_reply());
}

}  // namespace
}  // namespace kunci::test
