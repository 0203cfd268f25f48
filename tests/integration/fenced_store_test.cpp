// Values on a real server that only the newest holder of a lock may use.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

FencedStore<HiredisConnection> store_on(const RedisServer& server) {
    return FencedStore{HiredisConnection{server.url()}, unhurried.operation_timeout};
}

TEST(FencedStoreOnRedis, refuses_a_holder_that_does_not_know_that_its_lock_has_ended) {
    const RedisServer server;
    auto locks = client(server);
    auto stock = store_on(server);
    auto paused = locks.lock("stock", {.ttl = 60s, .fencing = true});
    stock.set("stock", "10", paused.fencing_token());

    server.command({"DEL", "lock:stock"});  // as when the TTL is over
    auto next = locks.lock("stock", {.ttl = 60s, .wait_timeout = 10s, .fencing = true});
    EXPECT_EQ(stock.get("stock", next.fencing_token()), "10");

    EXPECT_THROW(stock.set("stock", "9", paused.fencing_token()), FencedOut);
    EXPECT_THROW(static_cast<void>(stock.get("stock", paused.fencing_token())), FencedOut);
    stock.set("stock", "8", next.fencing_token());
    EXPECT_EQ(server.command({"GET", "stock"}).text(), "8");
}

TEST(FencedStoreOnRedis, refuses_a_holder_without_a_token) {
    const RedisServer server;
    auto locks = client(server);
    auto stock = store_on(server);
    auto guard = locks.lock("stock");
    EXPECT_THROW(stock.set("stock", "9", guard.fencing_token()), FencedOut);
    EXPECT_EQ(server.command({"EXISTS", "stock"}).integer(), 0);
}

TEST(FencedStoreOnRedis, survives_restarts_and_closed_connections) {
    RedisServer server{{"--appendonly", "yes", "--appendfsync", "always"}};
    auto stock = store_on(server);
    stock.set("stock", "9", FencingToken{11});
    server.restart();
    EXPECT_EQ(stock.get("stock", FencingToken{11}), "9");
    EXPECT_THROW(stock.set("stock", "7", FencingToken{10}), FencedOut);
    let_pass(1100ms);  // idle for so long, a connection may have been closed
    server.command({"CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"});
    stock.set("stock", "8", FencingToken{11});
    EXPECT_EQ(stock.get("stock", FencingToken{11}), "8");
}

TEST(FencedStoreOnRedis, keeps_a_value_apart_from_a_lock_with_the_same_key) {
    const RedisServer server;
    auto locks = client(server, {.key_prefix = "", .operation_timeout = 10s});
    auto stock = store_on(server);
    auto guard = locks.lock("stock", {.fencing = true});
    EXPECT_EQ(stock.get("stock", guard.fencing_token()), std::nullopt) << "the lock's token is a secret";
    stock.set("stock", "9", guard.fencing_token());
    EXPECT_TRUE(guard.release());
    server.command({"DEL", fencing_counter_key("stock")});  // as after a day
    stock.set("stock", "8", guard.fencing_token());
    EXPECT_EQ(stock.get("stock", locks.lock("stock", {.fencing = true}).fencing_token()), "8");
    EXPECT_EQ(server.cli({"GET", "fenced-value:{stock}"}), "8");
    EXPECT_EQ(stock.spare_key_of("stock"), "fenced-value:{stock}");
}

TEST(FencedStoreOnRedis, goes_on_with_a_value_that_an_earlier_release_has_written_over_a_lock) {
    const RedisServer server;
    server.command({"MSET", "stock", "9", "fenced:{stock}", "10", "fence:{stock}", "10"});
    auto stock = store_on(server);
    EXPECT_EQ(stock.get("stock", FencingToken{11}), "9");
    stock.set("stock", "8", FencingToken{11});
    EXPECT_EQ(server.cli({"GET", "stock"}), "8");
}

TEST(FencedStoreOnRedis, serves_a_user_with_rights_to_the_data_and_its_mark_alone) {
    const RedisServer server;
    server.command({"ACL", "SETUSER", "default", "resetkeys", "~stock", "~fenced:*"});
    auto stock = store_on(server);
    stock.set("stock", "9", FencingToken{11});
    EXPECT_EQ(stock.get("stock", FencingToken{11}), "9");
}

}  // namespace
}  // namespace kunci::test
