// kunci::RedisLock, and a DistributedLock that is made from a URL.

#include <kunci/hiredis.hpp>

#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

static_assert(std::is_same_v<decltype(DistributedLock{HiredisConnection{""}}), RedisLock>);
static_assert(
    std::is_same_v<decltype(DistributedLock{HiredisConnection{""}, {.key_prefix = ""}}), RedisLock>);
static_assert(std::is_constructible_v<RedisLock, const char*>);
static_assert(std::is_constructible_v<RedisLock, std::string_view>);
static_assert(!std::is_convertible_v<std::string, RedisLock>);

TEST(RedisLock, is_a_member_that_is_made_from_a_url) {
    struct Service {
        RedisServer server;
        RedisLock locks{server.url(), {.key_prefix = "app:", .operation_timeout = 10s}};
    } service;
    const auto guard = service.locks.try_lock("job", {.ttl = 60s});
    EXPECT_TRUE(guard);
    EXPECT_EQ(service.server.cli({"EXISTS", "app:job"}), "1");
}

TEST(RedisLock, refuses_a_bad_url) {
    EXPECT_THROW(RedisLock{"localhost:6379"}, std::invalid_argument);
}

/// A user's connection that a URL, or a host and a port, convert to.
struct ConvertedConnection {
    ConvertedConnection(const char* /*url*/) {}                 // NOLINT: implicit, which is the point
    ConvertedConnection(const char* /*host*/, int /*port*/) {}  // NOLINT: the same
    Outcome execute(const Command& /*command*/, Deadline /*deadline*/) { return Reply::status("OK"); }
};

TEST(RedisLock, leaves_implicit_conversions_to_other_connections_as_they_were) {
    DistributedLock<ConvertedConnection> from_url{"redis://h"};
    DistributedLock<ConvertedConnection> from_parts({"h", 6379}, ClientOptions{});
    EXPECT_TRUE(from_url.try_acquire("job", {.ttl = 60s}));
    EXPECT_TRUE(from_parts.try_acquire("job", {.ttl = 60s}));
}

}  // namespace
}  // namespace kunci::test
