// `holders()` of the blocking client, against real servers.
#include <kunci/engine/scripts/holders_script.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>
#include <kunci/testing.hpp>

#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"
#include "support/sentinel_group.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <cstddef>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test::who_holds {

using namespace std::chrono_literals;
using Words = std::vector<std::string>;

ClientOptions named(const std::string& label) {
    return {.operation_timeout = 10s, .label = label};
}

Words labels_in(const LockHolders& holders) {
    Words labels;
    for (const LockHolder& each : holders.list) labels.push_back(each.label);
    return labels;
}

/// Waits for the lock "k" until it is destroyed.
std::jthread waiter_with(LockOperations& locks) {
    return std::jthread{[&locks](const std::stop_token& stop) {
        std::error_code error;
        EXPECT_FALSE(locks.lock("k", {.wait_timeout = 1h, .cancel = stop}, error).was_free());
    }};
}

class Holders : public ::testing::Test {
  protected:
    const std::string token_ = std::string(32, 'a');
    const std::string far_ahead_ = "9000000000000";  // in the year 2255
    RedisServer server_;
    Locks locks_ = client(server_, named("web-1"));
};

TEST_F(Holders, names_the_holder_of_an_ordinary_lock) {
    EXPECT_EQ(locks_.holders("k"), LockHolders{.waiters = 0});
    const LockToken token = locks_.acquire("k", {.ttl = 1h, .lock_delay = 1h});
    const LockHolders holders = client(server_).holders("k");
    ASSERT_EQ(labels_in(holders), Words{"web-1"});
    EXPECT_GT(holders.list[0].time_left, 1h);
    EXPECT_LE(holders.list[0].time_left, 2h);
    EXPECT_EQ(holders,
              (LockHolders{.locked = true, .limit = 1, .count = 1, .list = holders.list, .waiters = 0}));

    server_.command({"SET", "lock:k", token_});
    EXPECT_EQ(locks_.holders("k").list, (std::vector<LockHolder>{{"", std::chrono::milliseconds::max()}}));
}

TEST_F(Holders, lists_those_that_share_and_tells_the_lowest_limit) {
    Locks other = client(server_, named("web/2"));
    const LockToken reader = locks_.acquire("k", {.ttl = 3h, .fencing = true, .shared = true});
    EXPECT_EQ(locks_.holders("k").limit, std::nullopt);
    const LockToken wide = other.acquire("k", {.ttl = 1h, .limit = 5});
    const LockToken strict = locks_.acquire("k", {.ttl = 2h, .limit = 3});
    const LockHolders holders = locks_.holders("k");
    EXPECT_TRUE(holders.locked && holders.shared);
    EXPECT_EQ(holders.count, 3U);
    EXPECT_EQ(holders.limit, 3);
    EXPECT_EQ(labels_in(holders), (Words{"web/2", "web-1", "web-1"}));
    ASSERT_TRUE(locks_.release(strict));
    EXPECT_EQ(locks_.holders("k").limit, 5);
}

TEST_F(Holders, calls_a_lock_locked_that_is_taken_without_a_holder) {
    ASSERT_TRUE(locks_.release(locks_.acquire("kept", {.hold_at_least = 1h})));
    EXPECT_EQ(locks_.holders("kept"), (LockHolders{.locked = true, .limit = 1, .kept = 1, .waiters = 0}));
    ASSERT_TRUE(locks_.release(locks_.acquire("place", {.hold_at_least = 1h, .limit = 2})));
    server_.command({"ZADD", "lock:place", far_ahead_, token_.substr(16) + "*2/next waiter"});
    EXPECT_EQ(
        locks_.holders("place"),
        (LockHolders{.locked = true, .shared = true, .limit = 2, .reserved = 1, .kept = 1, .waiters = 0}));
    server_.command({"SET", "lock:turn", token_ + "/next waiter"});
    EXPECT_EQ(locks_.holders("turn"), (LockHolders{.locked = true, .limit = 1, .reserved = 1, .waiters = 0}));

    for (const Words& foreign :
         {Words{"SET", "lock:k", "secret"}, Words{"SET", "lock:k", token_ + 'a'},
          Words{"RPUSH", "lock:k", token_}, Words{"ZADD", "lock:k", far_ahead_, token_}}) {
        server_.command({"DEL", "lock:k"});
        server_.command(foreign);
        EXPECT_EQ(locks_.holders("k"), (LockHolders{.locked = true, .limit = 1, .waiters = 0})) << foreign[0];
    }
}

TEST_F(Holders, leaves_out_the_dead_and_the_overdue_and_writes_nothing) {
    const LockToken reader = locks_.acquire("k", {.ttl = 1h, .shared = true});
    server_.command({"ZADD", "lock:k", "1", token_ + "*2/dead", "-2147483646", '#' + token_ + "*2/dead"});
    server_.command({"ZADD", "waiters-order:{lock:k}", "1", "overdue", "2", "alive", "3", "without entry"});
    server_.command(
        {"HSET", "waiters-alive:{lock:k}", "overdue", "1 1000 polls", "alive", far_ahead_ + "000 1000"});
    const std::size_t before = server_.writes();
    const LockHolders holders = locks_.holders("k");
    EXPECT_EQ(labels_in(holders), Words{"web-1"});
    EXPECT_EQ(holders,
              (LockHolders{.locked = true, .shared = true, .count = 1, .list = holders.list, .waiters = 1}));
    EXPECT_EQ(server_.writes(), before);
}

TEST_F(Holders, counts_the_waiters_as_they_come_and_go) {
    const LockToken token = locks_.acquire("k", {.ttl = 1h});
    std::array<Locks, 2> rivals{client(server_), client(server_)};
    {
        const std::array<std::jthread, 2> waiters{waiter_with(rivals[0]), waiter_with(rivals[1])};
        EXPECT_TRUE(poll_until([&] { return locks_.holders("k").waiters == 2U; }, 60s));
    }
    EXPECT_TRUE(poll_until([&] { return locks_.holders("k").waiters == 0U; }, 60s));
}

TEST_F(Holders, counts_ten_thousand_with_a_bounded_number_of_commands) {
    server_.command({"EVAL", R"(for i = 1, 10000 do
            local token = string.format('%032x*20000/web', i)
            redis.call('zadd', KEYS[1], ARGV[1], token, 20000 - 2^31, '#' .. token)
            redis.call('zadd', KEYS[2], i, i)
            redis.call('hset', KEYS[3], i, ARGV[1] .. '000 1000')
        end)",
                     "3", "lock:k", "waiters-order:{lock:k}", "waiters-alive:{lock:k}", far_ahead_});
    const LockHolders holders = locks_.holders("k");
    EXPECT_EQ(holders.count, 10'000U);
    EXPECT_EQ(holders.waiters, 10'000U);
    EXPECT_EQ(holders.limit, 20'000);
    EXPECT_EQ(labels_in(holders), Words(LockHolders::most_listed, "web"));
    EXPECT_LE(server_.executed("hget") + server_.executed("zscore"), 2 * LockHolders::most_listed);
}

TEST_F(Holders, needs_only_the_rights_of_an_ordinary_lock_for_one) {
    server_.command({"ACL", "SETUSER", "worker", "on", ">sesame", "+get", "+pttl", "+eval", "~lock:*"});
    Locks limited = client("redis://worker:sesame@127.0.0.1:" + std::to_string(server_.port()));
    const LockToken token = locks_.acquire("k", {.ttl = 1h});
    for (const char* right : {"+set", "+evalsha", "~waiters*"}) {
        server_.command({"ACL", "SETUSER", "worker", right});
        const LockHolders holders = limited.holders("k");
        EXPECT_EQ(labels_in(holders), Words{"web-1"}) << right;
        EXPECT_EQ(holders.waiters, std::nullopt) << right;
    }
    const LockToken reader = locks_.acquire("shared", {.ttl = 1h, .shared = true});
    EXPECT_EQ(thrown_by<ServerError>([&] { static_cast<void>(limited.holders("shared")); }).code(),
              Errc::acl_denied);
}

TEST_F(Holders, reports_a_failure_in_both_forms) {
    std::error_code error = make_error_code(Errc::no_answer);
    EXPECT_EQ(locks_.holders("k", error), LockHolders{.waiters = 0});
    EXPECT_FALSE(error);
    EXPECT_THROW(static_cast<void>(locks_.holders("", error)), std::invalid_argument);
    server_.kill();
    EXPECT_THROW(static_cast<void>(locks_.holders("k")), ConnectionError);
    EXPECT_EQ(locks_.holders("k", error), std::nullopt);
    EXPECT_EQ(error, Errc::unreachable);
}

TEST_F(Holders, has_a_script_that_tells_no_token_and_a_twin_that_agrees) {
    const std::string digits = token_.substr(16);
    const std::vector<Words> steps{{"DEL", "k"},
                                   {"SET", "k", token_},
                                   {"SET", "k", token_ + "/a/b"},
                                   {"SET", "k", token_ + "x"},
                                   {"SET", "k", token_ + "/next waiter"},
                                   {"SET", "k", token_ + "*/next waiter"},
                                   {"SET", "k", token_ + "*7/next waiter"},
                                   {"SET", "k", "released"},
                                   {"SET", "k", "1*5"},
                                   {"DEL", "k"},
                                   {"ZADD", "k", "5", "foreign"},
                                   {"ZADD", "k", "7", token_ + "*2/dead"},
                                   {"ZADD", "k", "-2147483646", '#' + token_ + "*2/dead"},
                                   {"ZADD", "k", far_ahead_, digits + "*/next waiter"},
                                   {"ZADD", "k", far_ahead_, digits + "*3/released"},
                                   {"ZADD", "k", "-2147483645", '#' + digits + "*3/released"},
                                   {"ZADD", "k", far_ahead_ + '0', token_ + "*/beyond the first two"},
                                   {"ZADD", "order", "1", "overdue"},
                                   {"ZADD", "order", "2", "alive"},
                                   {"HSET", "alive", "alive", far_ahead_ + "000 1000 polls"},
                                   {"ZADD", "order", "3", "beyond the first two"},
                                   {"SET", "alive", "of another type"}};
    testing::ManualClock clock;
    testing::InMemoryConnection model = testing::InMemoryServer{clock}.connect();
    const auto same_reply = [&](const Words& words) {
        Command command{words[0]};
        for (std::size_t i = 1; i < words.size(); ++i) command.add(words[i]);
        Reply real = server_.command(words);
        EXPECT_EQ(model.execute(command, Deadline::max()).reply(), real);
        return real;
    };
    const std::string script{kunci::detail::scripts::holders.text};
    for (const Words& step : steps) {
        SCOPED_TRACE(step.back());
        same_reply(step);
        same_reply({"EVAL", script, "1", "k", "1"});
        const Reply reply = same_reply({"EVAL", script, "3", "k", "order", "alive", "2"});
        for (const Reply& holder : reply.elements().at(5).elements()) {
            for (const Reply& field : holder.elements())
                EXPECT_EQ(field.text().find(digits), std::string::npos);
        }
    }
}

TEST(HoldersOfRedlock, are_those_that_a_quorum_has) {
    std::array<RedisServer, 3> servers;
    const Words urls{servers[0].url(), servers[1].url(), servers[2].url()};
    Redlock<HiredisConnection> locks{urls, named("web-1")};
    const std::string first = std::string(32, 'a') + "*/first";
    for (const std::size_t each : {0U, 1U}) servers[each].command({"ZADD", "lock:r", "9000000000000", first});
    servers[2].command({"ZADD", "lock:r", "9000000000000", std::string(32, 'b') + "*/alone"});
    servers[2].command({"SET", "lock:alone", std::string(32, 'a')});
    EXPECT_EQ(labels_in(locks.holders("r")), Words{"first"});
    EXPECT_FALSE(locks.holders("alone").locked);

    const LockToken token = acquire_everywhere(locks, "k", {.ttl = 1h}, servers);
    {
        Redlock<HiredisConnection> rival{urls, unhurried};
        const std::jthread waiter = waiter_with(rival);
        EXPECT_TRUE(poll_until([&] { return locks.holders("k").waiters == 1U; }, 60s));
    }
    EXPECT_EQ(labels_in(locks.holders("k")), Words{"web-1"});

    servers[2].pause();
    EXPECT_EQ(locks.holders("r").count, 1U);
    servers[2].kill();
    servers[1].kill();
    EXPECT_EQ(thrown_by<ConnectionError>([&] { static_cast<void>(locks.holders("k")); }).nodes().size(), 3U);
}

TEST(HoldersInCluster, are_found_on_each_master_and_in_a_half_moved_slot) {
    Cluster cluster;
    Locks locks = client(cluster.url(), named("web-1"));
    for (const std::string& name : {cluster.key_of_first(), cluster.key_of_second()}) {
        const LockToken token = locks.acquire(name, {.ttl = 1h, .limit = 2});
        EXPECT_EQ(locks.holders(name).waiters, 0U);
    }
    const std::string name = cluster.key_of_first();
    cluster.open_slot(detail::hash_slot_of("lock:" + name), cluster.second());
    EXPECT_EQ(labels_in(locks.holders(name)), Words{"web-1"});
    cluster.move_key("lock:" + name);
    const LockHolders moved = locks.holders(name);
    EXPECT_EQ(labels_in(moved), Words{"web-1"});
    EXPECT_EQ(moved.waiters, std::nullopt);
}

TEST_F(Holders, asks_the_master_that_a_sentinel_names) {
    const Sentinel sentinel;
    sentinel.watch("locks", server_, 1);
    const LockToken token = locks_.acquire("k", {.ttl = 1h});
    EXPECT_EQ(labels_in(client("redis+sentinel://" + sentinel.address() + "/locks").holders("k")),
              Words{"web-1"});
}

}  // namespace kunci::test::who_holds
