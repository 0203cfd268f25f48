// Lock clients that are made from URLs.

#include <kunci/hiredis.hpp>

#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/redis_server.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <type_traits>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

static_assert(std::is_same_v<decltype(DistributedLock{HiredisConnection{""}}), RedisLock>);
static_assert(
    std::is_same_v<decltype(DistributedLock{HiredisConnection{""}, {.key_prefix = ""}}), RedisLock>);
static_assert(std::is_constructible_v<RedisLock, const char*>);
static_assert(std::is_constructible_v<RedisLock, std::string_view>);
static_assert(!std::is_convertible_v<std::string, RedisLock>);
static_assert(std::is_same_v<decltype(DistributedLock{""}), RedisLock>);
static_assert(std::is_same_v<decltype(DistributedLock{"", {.min_uptime = 1s}, {.label = ""}}), RedisLock>);
static_assert(
    std::is_same_v<decltype(Redlock{{"a", "b", "c"}, {.min_uptime = 1s}}), Redlock<HiredisConnection>>);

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
    EXPECT_THROW(RedisLock{"localhost"}, std::invalid_argument);
}

TEST(RedisLock, takes_the_options_of_its_connection_beside_a_url) {
    const RedisServer server;
    const auto error_of = [](LockOperations&& locks) {
        std::error_code error;
        static_cast<void>(locks.try_lock("job", {}, error));
        return error;
    };
    const HiredisOptions named{.min_uptime = 1h};
    EXPECT_EQ(error_of(RedisLock{server.url(), {.min_uptime = 1h}, unhurried}), Errc::too_young);
    EXPECT_EQ(error_of(RedisLock{server.url(), named, unhurried}), Errc::too_young);
    EXPECT_THROW((RedisLock{server.url(), {.tls_ca_file = "ca.pem"}}), std::invalid_argument);
}

TEST(RedisLock, takes_a_list_that_fits_both_kinds_of_options_for_those_of_the_client) {
    const RedisServer server;
    RedisLock plain{server.url(), {}};
    RedisLock prefixed{server.url(), {"app:"}};
    const auto one = plain.lock("job", {.wait_timeout = 10s});
    const auto other = prefixed.lock("job", {.wait_timeout = 10s});
    EXPECT_EQ(server.cli({"EXISTS", "lock:job", "app:job"}), "2");
}

TEST(RedlockOfUrls, gives_the_options_to_each_connection) {
    const std::array<RedisServer, 3> servers;
    const std::vector<std::string> urls{servers[0].url(), servers[1].url(), servers[2].url()};
    Redlock<HiredisConnection> without{urls, {}};
    EXPECT_TRUE(without.try_lock("job", {.wait_timeout = 10s}).was_free());
    Redlock<HiredisConnection> locks{urls, {.min_uptime = 1h}, unhurried};
    EXPECT_EQ(thrown_by<Error>([&] { static_cast<void>(locks.lock("other")); }).code(), Errc::too_young);
    EXPECT_THROW((Redlock<HiredisConnection>{urls, {.tls_ca_file = "ca.pem"}}), std::invalid_argument);
}

TEST(ConfiguredClient, has_one_server_or_a_quorum_as_the_text_says) {
    const std::array<RedisServer, 3> servers;
    const std::unique_ptr<LockOperations> one =
        make_lock_client(hiredis_connections(servers[0].url() + "\r\n"), unhurried);
    EXPECT_EQ(hiredis_connections({servers[0].url()}).size(), 1U);
    const LockGuard first = one->lock("job");
    EXPECT_EQ(servers[0].cli({"EXISTS", "lock:job"}), "1");

    const std::string all = servers[0].url() + ",\n" + servers[1].url() + ",\n" + servers[2].url() + '\n';
    const std::unique_ptr<LockOperations> quorum = make_lock_client(hiredis_connections(all), unhurried);
    const LockGuard second = quorum->lock("job");
    EXPECT_EQ(servers[1].cli({"EXISTS", "lock:job"}), "1");
    EXPECT_EQ(servers[2].cli({"EXISTS", "lock:job"}), "1");
}

TEST(ConfiguredClient, takes_urls_in_place_of_connections) {
    const std::array<RedisServer, 3> servers;
    const LockOptions patient{.wait_timeout = 10s};
    const LockGuard first = make_lock_client(servers[0].url(), {.key_prefix = "app:"})->lock("job", patient);
    EXPECT_EQ(servers[0].cli({"EXISTS", "app:job"}), "1");
    const auto young = make_lock_client({servers[0].url(), servers[1].url(), servers[2].url()},
                                        {.min_uptime = 1h}, unhurried);
    const auto thrown = thrown_by<Error>([&] { static_cast<void>(young->lock("job")); });
    EXPECT_EQ(thrown.code(), Errc::too_young);
    EXPECT_EQ(thrown.nodes().size(), 3U);
}

TEST(ConfiguredClient, tells_at_the_start_that_several_urls_allow_no_semaphore) {
    const auto refusal = [](std::string_view urls) {
        return words_of_refusal([&] { make_lock_client(urls)->validate("exports", {.limit = 3}); });
    };
    EXPECT_EQ(refusal("redis://127.0.0.1:1"), "");
    EXPECT_TRUE(mentions(refusal("redis://127.0.0.1:1 redis://127.0.0.1:2 redis://127.0.0.1:3"),
                         "a Redlock cannot keep a limit"));
}

TEST(ConfiguredClient, says_what_is_wrong_with_no_url_or_two) {
    const auto refusal = [](std::string_view text) {
        return thrown_by<std::invalid_argument>(
            [&] { static_cast<void>(make_lock_client(hiredis_connections(text))); });
    };
    EXPECT_TRUE(mentions(refusal("\n").what(), "URL is empty"));
    EXPECT_TRUE(mentions(refusal("redis://127.0.0.1:1 redis://127.0.0.1:2").what(), "odd"));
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
