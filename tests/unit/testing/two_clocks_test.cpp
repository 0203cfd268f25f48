// A test may give its ManualClock to only the client or only the server.
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "support/mentions.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

namespace kunci::test {
namespace {

TEST(TwoClocks, let_a_client_with_a_manual_clock_use_a_server_in_real_time) {
    testing::ManualClock clock;
    const testing::InMemoryServer server;
    DistributedLock locks{server.connect(), clock};
    EXPECT_TRUE(locks.try_acquire("k"));
    EXPECT_FALSE(locks.try_acquire("k"));
}

TEST(TwoClocks, are_named_in_the_error_if_only_the_server_has_the_manual_clock) {
    testing::ManualClock clock;
    const testing::InMemoryServer server{clock};
    DistributedLock locks{server.connect()};
    const auto error = thrown_by<Error>([&] { return locks.try_acquire("k"); });
    EXPECT_EQ(error.code(), Errc::unreachable);
    EXPECT_TRUE(mentions(error.what(), "ManualClock, give it to the client too"));
}

}  // namespace
}  // namespace kunci::test
