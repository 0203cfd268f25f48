// Readers and semaphores on servers that lack memory, scripts or rights, or whose master changes.
#include <kunci/engine/scripts/queue_scripts.hpp>
#include <kunci/engine/scripts/shared_scripts.hpp>

#include "shared_bench.hpp"
#include "support/account.hpp"
#include "support/cluster.hpp"
#include "support/mentions.hpp"
#include "support/raw_client.hpp"
#include "support/sentinel_group.hpp"
#include "support/server_faults.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <string>
#include <system_error>

namespace kunci::test::hand_off::servers {

namespace scripts = kunci::detail::scripts;
using kunci::test::unhurried;

const std::string sharing_with_hand_off = rights_for_sharing + ' ' + rights_for_messages;

class SharedServers : public ::testing::Test {
  protected:
    /// `rights`: beyond those of any lock.
    [[nodiscard]] Locks client_with(const std::string& rights) const {
        const std::string url = account(server_, rights_for_locks + ' ' + rights);
        server_.command({"ACL", "SETUSER", "worker", channels_for_hand_off});  // Redis 6.0 refuses it
        return client(url);
    }

    /// Takes, refreshes, waits for and releases a semaphore.
    static void use_semaphore(Locks& locks, const auto& await_waiter, bool fencing = false) {
        const LockOptions options = one_of(2, {.ttl = 5min, .wait_timeout = 10min, .fencing = fencing});
        LockToken first = locks.acquire("k", options);
        LockGuard second = locks.lock("k", options);
        EXPECT_FALSE(locks.try_lock("k", one_of(2)).was_free());
        Contender third{locks, options};
        EXPECT_TRUE(await_waiter());
        EXPECT_TRUE(locks.refresh(first, 1h));
        EXPECT_TRUE(locks.release(first));
        EXPECT_TRUE(third.gets_it());
        EXPECT_TRUE(second.release());
        third.let_go();
        EXPECT_TRUE(third.ends() && third.has_released());
    }

    const RedisServer server_;
};

TEST_F(SharedServers, user_with_the_documented_rights_is_refused_nothing) {
    auto locks = client_with(sharing_with_hand_off + " ~fence*");
    for (const bool fencing : {false, true})
        use_semaphore(locks, [&] { return queue_reaches(server_, 1); }, fencing);
    LockGuard reader = locks.lock("k", reading({.hold_at_least = 100ms}));
    Contender writer{locks, polling};
    ASSERT_TRUE(queue_reaches(server_, 1));
    EXPECT_TRUE(reader.release());
    EXPECT_TRUE(writer.gets_it());
    EXPECT_EQ(server_.cli({"ACL", "LOG"}), "");
}

TEST_F(SharedServers, user_without_the_keys_of_the_queue_shares_and_polls) {
    auto locks = client_with(rights_for_sharing + " resetkeys ~lock:*");
    use_semaphore(locks, [&] {
        const std::size_t before = server_.executed("zcount");
        return poll_until([&] { return server_.executed("zcount") > before; }, in_the_end);
    });
    EXPECT_EQ(server_.cli({"KEYS", "*"}), "");
}

TEST_F(SharedServers, user_that_lacks_a_right_is_told_so_and_gets_no_lock_that_it_cannot_keep_or_release) {
    for (const std::string lacks : {"-time", "-type", "-zadd", "-zrem", "-zscore", "-zrange",
                                    "-zrangebyscore", "-zcount", "-pexpire", "-set", "-eval -evalsha"}) {
        SCOPED_TRACE(lacks);
        auto locks = client_with(sharing_with_hand_off + ' ' + lacks);
        std::error_code error;
        EXPECT_FALSE(locks.try_acquire("k", one_of(2, {.ttl = 5min, .wait_timeout = in_the_end}), error));
        EXPECT_EQ(error, make_error_code(Errc::acl_denied));
        EXPECT_TRUE(becomes_empty(server_)) << "its TTL is " << ttl_on(server_).count();
        server_.command({"FLUSHALL"});
    }
}

TEST_F(SharedServers, user_that_lacks_a_right_to_write_joins_no_group_and_leaves_nothing_in_it) {
    auto others = client(server_);
    for (const std::string lacks : {"-zadd", "-zrem", "-pexpire", "-set"}) {
        SCOPED_TRACE(lacks);
        LockGuard first = others.lock("k", reading({.ttl = 5min}));
        auto locks = client_with(sharing_with_hand_off + ' ' + lacks);
        std::error_code error;
        EXPECT_FALSE(locks.try_acquire("k", reading({.ttl = 5min, .wait_timeout = in_the_end}), error));
        EXPECT_EQ(error, make_error_code(Errc::acl_denied));
        EXPECT_EQ(members_on(server_).size(), 1U);
        EXPECT_NE(server_.cli({"PTTL", "waiters-alive:{lock:k}"}), "-1");
        EXPECT_TRUE(first.release());
    }
}

TEST_F(SharedServers, client_tests_its_rights_only_until_it_has_shared_a_lock) {
    auto locks = client(server_);
    EXPECT_TRUE(locks.lock("k", reading()).release());
    const std::size_t tests = server_.executed("set");
    EXPECT_GT(tests, 0U);
    EXPECT_TRUE(locks.lock("other", one_of(2)).release());
    EXPECT_EQ(server_.executed("set"), tests);
}

TEST_F(SharedServers, user_that_loses_its_right_to_set_an_expiry_leaves_no_key_without_one) {
    auto locks = client_with(sharing_with_hand_off);
    const LockGuard stays = locks.lock("k", reading());
    server_.command({"ACL", "SETUSER", "worker", "-@keyspace"});
    for (const char* name : {"other", "k"}) {
        std::error_code error;
        EXPECT_FALSE(locks.try_acquire(name, reading({.ttl = 10min, .wait_timeout = in_the_end}), error));
        EXPECT_EQ(error, make_error_code(Errc::acl_denied));
    }
    EXPECT_EQ(server_.cli({"KEYS", "*"}), "lock:k");
    EXPECT_GT(ttl_on(server_), 0ms);
    EXPECT_EQ(members_on(server_).size(), 1U);
}

TEST_F(SharedServers, user_that_lacks_a_right_does_not_make_a_reservation_last_for_ever) {
    const std::string reservation = std::string(32, 'a') + "*/next waiter";
    for (const std::string lacks : {"-zrange", "-pexpire"}) {
        SCOPED_TRACE(lacks);
        server_.command({"SET", "lock:k", reservation, "PX", "300000"});
        auto locks = client_with(sharing_with_hand_off + ' ' + lacks);
        std::error_code error;
        EXPECT_FALSE(locks.try_acquire("k", reading(), error));
        EXPECT_EQ(error, make_error_code(Errc::acl_denied));
        EXPECT_GT(ttl_on(server_), 0ms);
    }
}

TEST_F(SharedServers, waiter_that_lacks_any_one_right_leaves_no_key_without_an_expiry) {
    for (const std::string lacks : {"pexpire", "pttl", "set", "get", "time", "zadd", "zrem", "zscore",
                                    "zrank", "zrange", "hset", "hget", "hdel"}) {
        static_cast<void>(account(server_, rights_for_locks + ' ' + sharing_with_hand_off + " -" + lacks));
        RawClient user = server_.control();
        ASSERT_EQ(user.command({"AUTH", "worker", "sesame"}).text(), "OK");
        for (const scripts::Script& script : {scripts::queue_up, scripts::shared_queue_up}) {
            server_.command({"FLUSHALL"});
            server_.command({"SET", "lock:k", "writer", "EX", "300"});
            user.command({"EVAL", script.text, "4", "lock:k", "waiters:{lock:k}", "waiters-order:{lock:k}",
                          "waiters-alive:{lock:k}", std::string(32, 'a') + "*/next waiter", "0", "300000",
                          "1000", "300000", "listens", "0"});
            const Names keys = texts_of(server_.command({"KEYS", "*"}));
            EXPECT_TRUE(lacks != "pexpire" || keys == Names{"lock:k"});
            for (const std::string& key : keys)
                EXPECT_GT(server_.command({"PTTL", key}).integer(), 0) << lacks << ' ' << key;
        }
    }
}

TEST_F(SharedServers, writer_with_only_the_rights_of_any_lock_waits_for_readers) {
    auto readers = client(server_);
    LockGuard reader = readers.lock("k", reading());
    auto locks = client_with("");
    std::error_code error;
    EXPECT_FALSE(locks.lock("k", {.wait_timeout = 300ms}, error).was_free());
    EXPECT_EQ(error, Errc::lock_held) << repeat_if_stalled(100ms) << error.message();
    const Contender writer{locks, polling};
    EXPECT_TRUE(reader.release());
    EXPECT_TRUE(writer.gets_it());
}

TEST(SharedWithoutScripts, is_refused_with_the_reason_and_leaves_nothing) {
    const RedisServer server{{"--rename-command", "EVAL", "", "--rename-command", "EVALSHA", ""}};
    auto locks = client(server);
    for (const LockOptions& options : {reading(patient), one_of(2, patient)}) {
        const auto error = thrown_by<ServerError>([&] { static_cast<void>(locks.lock("k", options)); });
        EXPECT_EQ(error.errc(), Errc::misconfigured);
        EXPECT_TRUE(mentions(error.what(), "scripts"));
    }
    EXPECT_EQ(server.cli({"KEYS", "*"}), "");
}

TEST_F(SharedServers, full_memory_hurts_no_holder_and_refuses_a_new_group) {
    auto locks = client(server_);
    LockToken first = locks.acquire("k", one_of(3));
    LockToken second = locks.acquire("k", one_of(3, {.hold_at_least = 200ms}));
    const OutOfMemory oom{server_};
    std::error_code error;
    EXPECT_FALSE(locks.try_lock("other", reading(), error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::out_of_memory));
    EXPECT_EQ(server_.cli({"KEYS", "*"}), "lock:k");
    EXPECT_TRUE(locks.refresh(first, 1h));
    EXPECT_GT(ttl_on(server_), 30min);
    EXPECT_TRUE(locks.release(second));
    EXPECT_TRUE(locks.release(first));
    EXPECT_TRUE(becomes_empty(server_));
}

TEST_F(SharedServers, full_memory_does_not_keep_a_holder_from_passing_on_its_place) {
    auto locks = client(server_);
    const LockGuard stays = locks.lock("k", one_of(2));
    LockGuard leaves = locks.lock("k", one_of(2));
    Queued waiters{server_, 1, one_of(2, polling)};
    {
        const OutOfMemory oom{server_};
        EXPECT_TRUE(leaves.release());
    }
    EXPECT_TRUE(waiters.are_served());
}

TEST_F(SharedServers, forgotten_scripts_are_sent_again_in_every_operation) {
    auto locks = client(server_);
    const LockGuard stays = locks.lock("k", one_of(2));
    forget_scripts(server_);
    LockToken token = locks.acquire("k", one_of(2));
    forget_scripts(server_);
    EXPECT_TRUE(locks.refresh(token, 1h));
    forget_scripts(server_);
    Queued waiters{server_, 2, one_of(2, sleepy)};
    forget_scripts(server_);
    EXPECT_TRUE(locks.release(token));
    EXPECT_TRUE(waiters.are_served_in_order());
}

TEST(SharedFailover, keeps_the_members_that_the_new_master_has_and_tells_the_others) {
    SentinelGroup group;
    group.fail_over_only_by_hand();
    RedisServer& old = group.server(0);
    auto locks = client(group.url());
    const LockOptions options = one_of(2, {.ttl = 10min, .wait_timeout = 10min, .fencing = true});
    LockGuard first = locks.lock("k", options);
    const LockGuard second = locks.lock("k", options);
    const LockGuard missing = locks.lock("missing", reading(patient));
    auto other = client(group.url());
    const Contender waiter{other, options};
    ASSERT_TRUE(queue_reaches(old, 1));
    group.forget_on_replicas("lock:missing");
    group.start_failover();
    const Switch change = group.await_switch(old);

    EXPECT_TRUE(poll_until([&] { return missing.stop_token().stop_requested(); }, in_the_end));
    EXPECT_TRUE(first.held() && second.held() && !waiter.has_got_it());
    EXPECT_TRUE(first.release());
    ASSERT_TRUE(waiter.gets_it());
    EXPECT_EQ(waiter.fencing_token(), second.fencing_token());
    EXPECT_TRUE(poll_until([&] { return members_on(change.master).size() == 2; }, in_the_end));
}

class SharedCluster : public SharedServers {
  protected:
    Cluster cluster_;
    const int slot_ = slot_of_key("lock:k");
    const ClusterNode& source_ = cluster_.master_of_slot(slot_);
    const ClusterNode& target_ = cluster_.master_beside(source_);
    Locks locks_ = client(cluster_.url());
};

TEST_F(SharedCluster, has_all_keys_of_a_semaphore_in_one_slot_and_keeps_its_limit_when_that_moves) {
    const auto has_queue = [&] {
        return poll_until([&] { return source_.has_key("waiters-order:{lock:k}"); }, in_the_end);
    };
    use_semaphore(locks_, has_queue, true);
    for (const char* name : {"{a}b", "a}b"})
        EXPECT_TRUE(locks_.lock(name, reading({.fencing = true})).release());

    LockGuard first = locks_.lock("k", one_of(2));
    LockToken second = locks_.acquire("k", one_of(2));
    const Contender waiter{locks_, one_of(2, polling)};
    ASSERT_TRUE(has_queue());
    cluster_.open_slot(slot_, target_);
    cluster_.move_key("lock:k");
    EXPECT_FALSE(locks_.try_lock("k", one_of(2)).was_free());
    EXPECT_TRUE(locks_.refresh(second, 1h));
    cluster_.close_slot(slot_);
    EXPECT_FALSE(waiter.has_got_it());
    EXPECT_TRUE(first.release());
    EXPECT_TRUE(waiter.gets_it());
}

TEST_F(SharedCluster, shares_a_lock_in_a_half_moved_slot_but_draws_no_fencing_token_there) {
    LockGuard at_source = locks_.lock("k", reading());
    LockGuard stays_taken = locks_.lock("{lock:k}kept", reading({.hold_at_least = 5min}));
    source_.require({"SET", "lock:{lock:k}reserved", std::string(32, 'a') + "*/next waiter", "EX", "300"});
    cluster_.open_slot(slot_, target_);
    EXPECT_TRUE(locks_.lock("k", reading()).release());
    EXPECT_FALSE(locks_.try_lock("k").was_free());
    std::error_code error;
    EXPECT_FALSE(locks_.try_lock("k", reading({.fencing = true}), error).was_free());
    EXPECT_EQ(error, make_error_code(Errc::cluster_down));
    EXPECT_TRUE(at_source.release());
    EXPECT_TRUE(stays_taken.release());
    EXPECT_TRUE(source_.has_key("lock:{lock:k}kept"));
    EXPECT_TRUE(locks_.lock("{lock:k}reserved", reading(patient)).release());

    use_semaphore(locks_, [&] {
        const std::size_t before = cluster_.errors("TRYAGAIN");
        return poll_until([&] { return cluster_.errors("TRYAGAIN") > before; }, in_the_end);
    });
    EXPECT_FALSE(source_.has_key("lock:k") || target_.has_key("lock:k"));
    cluster_.close_slot(slot_);
    EXPECT_TRUE(locks_.lock("k", reading({.fencing = true})).fencing_token());
}

}  // namespace kunci::test::hand_off::servers
