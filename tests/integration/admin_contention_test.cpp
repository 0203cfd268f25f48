// What a `LockAdmin` shows of a lock that is waited for, and that changes hands while it is read.
#include <kunci/admin.hpp>
#include <kunci/detail/companion_key.hpp>

#include "admin_helpers.hpp"
#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"
#include "support/resp_framer.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace kunci::test::admin {

using namespace std::chrono_literals;

/// Returns the status of a lock whose key has `before` for two hours, or a sorted set if that is empty. Just before the
/// request `number`, counted from the first GET, it gets `after` for an hour.
LockStatus status_during_change(const std::string& before, const std::string& after, int number) {
    std::atomic<int> requests = 0;
    const StandIn server{[&](const std::string& request) -> std::optional<Reply> {
        const bool counts = requests > 0 || RespFramer::name_of(request) == "GET";
        if (counts && ++requests == number)
            server.real_server().command({"SET", "lock:k", after, "EX", "3600"});
        return std::nullopt;
    }};
    server.real_server().command(before.empty() ? std::vector<std::string>{"ZADD", "lock:k", "1", "reader"}
                                                : std::vector<std::string>{"SET", "lock:k", before});
    server.real_server().command({"EXPIRE", "lock:k", "7200"});
    return LockAdmin{server.url(), unhurried}.status("k");
}

TEST(AdminStatus, is_of_one_instant_whenever_the_lock_is_handed_over) {
    const std::string holder = some_token + "/web";
    const std::string reservation = some_token + "/next waiter";
    for (int number = 1; number <= 4; ++number) {  // GET, PTTL, GET, and the script
        for (const bool is_claimed : {false, true}) {
            const LockStatus lock = is_claimed ? status_during_change(reservation, holder, number)
                                               : status_during_change(holder, reservation, number);
            const bool has_first_time = lock.time_left > 1h;
            EXPECT_EQ(lock.is_reserved(), has_first_time == is_claimed) << number;
            EXPECT_EQ(lock.label == "web", !lock.is_reserved()) << number;
        }
    }
}

TEST(AdminStatus, shows_the_label_and_the_time_of_a_writer_that_has_just_followed_readers) {
    for (int number = 1; number <= 4; ++number) {
        const LockStatus lock = status_during_change("", some_token + "/web", number);
        EXPECT_EQ(lock.label, "web") << number;
        EXPECT_LE(lock.time_left, 1h) << number;
    }
}

TEST(AdminStatus, has_the_holders_that_a_client_reads_for_each_kind_of_string) {
    const RedisServer server;
    Locks locks = client(server);
    const LockAdmin admin{server.url(), unhurried};
    EXPECT_EQ(admin.status("k").holders, locks.holders("k"));
    for (const std::string& value :
         {some_token, some_token + "/web", some_token + "/next waiter", some_token + "*/next waiter",
          some_token + "*3/next waiter", std::string{"released"}, std::string{"foreign"}, std::string{}}) {
        server.command({"SET", "lock:k", value});
        EXPECT_EQ(admin.status("k").holders, locks.holders("k")) << value;
    }
}

/// Reads all pages.
Names contended_in(const LockAdmin& admin, ListOptions options = {}) {
    Names names;
    do {
        const LockPage page = admin.list(options);
        names.insert(page.contended.begin(), page.contended.end());
        options.cursor = page.next;
    } while (!options.cursor.empty());
    return names;
}

/// Writes the mark that a queue has.
void mark_as_contended(const RedisServer& server, const std::string& lock_key) {
    server.command({"SET", std::string{detail::mark_of_waiters(lock_key).view()}, "1", "EX", "3600"});
}

TEST(AdminContended, include_a_free_lock_which_no_break_of_many_locks_takes) {
    const RedisServer server;
    const Names held = fill(server, "lock:", 3);
    for (const char* key : {"lock:1", "lock:hot"}) mark_as_contended(server, key);
    const LockAdmin admin{server.url(), unhurried};
    EXPECT_EQ(contended_in(admin), (Names{"1", "hot"}));
    EXPECT_EQ(server.executed("scan"), 1U) << "one search finds both kinds of key";
    EXPECT_EQ(names_in(admin), held);
    EXPECT_EQ(names_in(admin, {.contended_only = true}), Names{});
    const SelectedLocks all = admin.select({.everything = true});
    EXPECT_EQ(all.locks.size(), held.size());
    EXPECT_TRUE(all.spared.empty());
}

TEST(AdminContended, are_found_under_any_prefix_and_with_any_braces) {
    const RedisServer server;
    for (const std::string key_prefix : {"", "w", "lock:", "^a-z]\\[*", "{shop}:production:lock:"}) {
        server.command({"FLUSHALL"});
        const Names names{"stock:7", "stock:{7}", "stock:7}", "stock:{}7"};
        for (const std::string& name : names) {
            server.command({"SET", key_prefix + name, some_token});
            mark_as_contended(server, key_prefix + name);
        }
        server.command({"SET", key_prefix + "order:stock:7", some_token});
        mark_as_contended(server, key_prefix + "order:stock:7");
        mark_as_contended(server, "other:" + key_prefix + "stock:7");
        server.command({"SET", "waiters:" + key_prefix + "stock:8", "of the application"});
        const LockAdmin admin{server.url(), {.key_prefix = key_prefix, .operation_timeout = 10s}};
        EXPECT_EQ(names_in(admin, {.prefix = "stock:"}), names) << key_prefix;
        for (const bool only : {false, true})
            EXPECT_EQ(contended_in(admin, {.prefix = "stock:", .contended_only = only}), names) << key_prefix;
    }
}

TEST(AdminContended, are_found_on_any_server_of_a_redlock) {
    const std::array<RedisServer, 3> servers;
    for (std::size_t i = 0; i < servers.size(); ++i)
        mark_as_contended(servers[i], "lock:" + std::to_string(i));
    const LockAdmin admin{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
    EXPECT_EQ(contended_in(admin, {.page_size = 1}), (Names{"0", "1", "2"}));
}

TEST(AdminContended, are_found_on_each_master_of_a_cluster) {
    const Cluster cluster;
    Names names;
    for (const ClusterNode* master : {&cluster.first(), &cluster.second()})
        mark_as_contended(*master, "lock:" + *names.insert(cluster.name_on(*master)));
    EXPECT_EQ(contended_in(LockAdmin{cluster.url(), unhurried}), names);
}

}  // namespace kunci::test::admin
