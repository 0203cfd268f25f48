// What kunci reports when a server refuses. Each version of Redis and Valkey has its own words for that.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "fails_with.hpp"
#include "setups.hpp"
#include "support/account.hpp"
#include "support/locks_on_redis.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <chrono>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

TEST(Refusals, a_full_server_grants_nothing_but_keeps_what_is_held) {
    const RedisServer server;
    Locks locks = client(server);
    LockToken held = locks.acquire("held");
    const OutOfMemory full{server};
    EXPECT_TRUE(fails_with(Errc::out_of_memory, [&] { return locks.lock("k"); }));
    EXPECT_TRUE(fails_with(Errc::out_of_memory, [&] { return locks.lock("k", {.fencing = true}); }));
    EXPECT_TRUE(locks.refresh(held, 10min));
    EXPECT_TRUE(locks.release(held));
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
}

TEST(Refusals, a_replica_is_read_only_until_it_is_a_master_again) {
    const RedisServer server;
    Locks locks = client(server);
    LockToken held = locks.acquire("held");
    {
        const Demoted replica{server};
        // A client of its own for each, since one that has heard READONLY pauses before it connects again.
        EXPECT_TRUE(fails_with(Errc::read_only, [&] { return client(server).lock("k"); }));
        EXPECT_TRUE(fails_with(Errc::read_only, [&] { return client(server).lock("k", {.fencing = true}); }));
        EXPECT_TRUE(fails_with(Errc::read_only, [&] { return locks.refresh(held, 10min); }));
    }
    EXPECT_TRUE(locks.lock("k", {.wait_timeout = 10s}).held());
    EXPECT_TRUE(locks.release(held));
}

TEST(Refusals, a_forbidden_key_is_acl_denied) {
    const RedisServer server;
    Locks locks = client(account(server, rights_for_locks + " +time"));
    EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return locks.lock("k", {.fencing = true}); }));
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
}

TEST(Refusals, a_fenced_lock_without_the_right_to_time_is_acl_denied) {
    const RedisServer server;
    Locks locks = client(account(server, rights_for_everything + " -time"));
    EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return locks.lock("k", {.fencing = true}); }));
    EXPECT_TRUE(gone(server, "lock:k", 10s));
}

TEST(Refusals, a_release_without_the_right_to_del_is_acl_denied) {
    const RedisServer server;
    Locks locks = client(account(server, rights_for_locks + " -del"));
    LockToken token = locks.acquire("k");
    EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return locks.release(token); }));
}

TEST(Refusals, a_refresh_without_the_right_to_pexpire_is_acl_denied) {
    const RedisServer server;
    Locks locks = client(account(server, rights_for_locks + " -pexpire"));
    LockToken token = locks.acquire("k");
    EXPECT_TRUE(fails_with(Errc::acl_denied, [&] { return locks.refresh(token, 10min); }));
}

// Redis before 6.0.17 and 6.2.7 would let a script take the lock.
TEST(Refusals, a_waiter_gets_no_lock_from_a_master_with_too_few_replicas) {
    const RedisServer server{{"--min-replicas-to-write", "1"}};
    Locks locks = client(server);
    EXPECT_TRUE(fails_with(Errc::too_few_replicas, [&] { return locks.lock("k", {.wait_timeout = 300ms}); }));
    EXPECT_EQ(server.cli({"DBSIZE"}), "0");
}

TEST(Refusals, a_lock_that_needs_a_missing_script_is_misconfigured_and_keeps_no_key) {
    const RedisServer server{{"--rename-command", "EVAL", "", "--rename-command", "EVALSHA", ""}};
    for (const bool fencing : {false, true}) {
        if (!fencing && Abilities::of_server().replaces) continue;  // that works: see own_commands_test.cpp
        Locks locks = client(server);
        EXPECT_TRUE(
            fails_with(Errc::misconfigured, [&] { return locks.acquire("k", {.fencing = fencing}); }));
        ASSERT_TRUE(gone(server, "lock:k", 10s));
    }
}

TEST(Refusals, an_account_with_eval_needs_no_evalsha) {
    const RedisServer server;
    Locks locks = client(account(server, rights_for_everything + " -evalsha"));
    for (const bool fencing : {false, true}) {
        LockToken token = locks.acquire("k", {.fencing = fencing});
        EXPECT_TRUE(locks.refresh(token, 10min));
        EXPECT_TRUE(locks.release(token));
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
    }
}

}  // namespace
}  // namespace kunci::test
