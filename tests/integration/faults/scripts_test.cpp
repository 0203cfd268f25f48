// Servers and accounts that cannot run scripts, or only by text.
#include "support/locks_on_redis.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

const std::vector<std::string> without_scripts{"--rename-command", "EVAL",    "",
                                               "--rename-command", "EVALSHA", ""};

std::string url_of_app(const RedisServer& server) {
    return "redis://app:secret@127.0.0.1:" + std::to_string(server.port());
}

/// How many commands an ACL has refused.
std::int64_t acl_refusals(const RedisServer& server) {
    const Reply log = server.command({"ACL", "LOG"});
    std::int64_t count = 0;
    for (const Reply& entry : log.elements()) count += entry.elements().at(1).integer();
    return count;
}

TEST(Scripts, server_without_them_grants_no_lock) {
    const RedisServer server{without_scripts};
    auto locks = client(server);
    for (const bool fencing : {false, true}) {
        try {
            static_cast<void>(locks.lock("k", {.wait_timeout = 20s, .fencing = fencing}));
            ADD_FAILURE() << "granted";
        } catch (const ServerError& error) {
            EXPECT_EQ(error.errc(), Errc::misconfigured);
            EXPECT_NE(std::string{error.what()}.find("Lua scripts"), std::string::npos) << error.what();
        }
    }
    EXPECT_EQ(server.command({"DBSIZE"}).integer(), 0);
}

TEST(Scripts, redlock_on_servers_without_them_grants_no_lock) {
    const std::array<RedisServer, 3> servers{RedisServer{without_scripts}, RedisServer{without_scripts},
                                             RedisServer{}};
    Redlock<HiredisConnection> locks{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
    std::error_code error;
    EXPECT_FALSE(locks.lock("k", {.wait_timeout = 20s}, error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::misconfigured));
    for (const auto& server : servers) EXPECT_TRUE(gone(server, "lock:k", 10s));
}

TEST(Scripts, account_without_them_hears_so_at_its_first_acquire_and_locks_once_it_has_them) {
    const RedisServer server;
    const AclUser user{server, "app", {"on", ">secret", "~*", "+@all", "-eval", "-evalsha"}};
    auto locks = client(url_of_app(server));
    std::error_code error;
    EXPECT_FALSE(locks.try_lock("k", {}, error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::acl_denied));
    EXPECT_EQ(server.command({"DBSIZE"}).integer(), 0);

    server.command({"ACL", "SETUSER", "app", "+eval", "+evalsha"});
    EXPECT_TRUE(locks.lock("k").release());
    EXPECT_EQ(server.executed("eval"), 1U) << "the release goes by digest";
}

TEST(Scripts, account_without_evalsha_is_served_through_eval_and_is_refused_once) {
    const RedisServer server;
    const AclUser user{server, "app", {"on", ">secret", "~*", "+@all", "-evalsha"}};
    auto locks = client(url_of_app(server));
    auto token = locks.acquire("token", {.fencing = true});
    EXPECT_TRUE(locks.refresh(token, 1min));
    EXPECT_TRUE(locks.release(token));
    auto guard = locks.lock("guard", {.ttl = 3s});
    const TimePoint first_end = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > first_end; }, 10s));
    EXPECT_TRUE(guard.release());
    EXPECT_EQ(acl_refusals(server), 1);

    FencedStore store{HiredisConnection{url_of_app(server)}};
    store.set("stock", "7", token.fencing_token());
    EXPECT_EQ(store.get("stock", token.fencing_token()), "7");
}

TEST(Scripts, are_probed_once_by_a_client) {
    const RedisServer server;
    auto locks = client(server);
    for (const char* key : {"a", "b", "c"}) EXPECT_TRUE(locks.try_acquire(key));
    EXPECT_EQ(server.executed("eval"), 1U);
    EXPECT_EQ(server.executed("get"), 2U);  // of the lock, and of its mark of waiters
}

}  // namespace
}  // namespace kunci::test
