// The release of a hot lock grants it to the first waiter, as far as the rights and the server allow.
#include "support/hot_lock.hpp"

#include <kunci/connection/reply.hpp>

#include "support/account.hpp"
#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/raw_client.hpp"
#include "support/recording_observer.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <string>

namespace kunci::test::hot_lock {

using namespace std::chrono_literals;

[[nodiscard]] std::array<Locks, 3> clients_of(const std::string& url,
                                              const ClientOptions& options = unhurried) {
    return {client(url, options), client(url, options), client(url, options)};
}

/// Gives the one account the rights of the reference, but for `keys` in place of "lock:*". Returns its URL.
std::string account_for(const RedisServer& server, const std::string& keys) {
    std::string url = account(server, rights_for_locks + " resetkeys ~" + keys + ' ' + rights_for_hand_off);
    server.command({"ACL", "SETUSER", "worker", channels_for_hand_off});
    return url;
}

// Whoever reads a receipt can publish it, and make a second holder.
TEST(HotLock, needs_only_the_rights_of_the_reference_and_hides_its_receipts_from_another_key_prefix) {
    const RedisServer server;
    auto clients = clients_of(account_for(server, "lock:*"));
    const HotTurns turns = await_receipt(server, clients);
    ASSERT_GT(turns.by_receipt, 0U);
    ASSERT_EQ(turns.keys_of_claims.size(), 1U);

    account_for(server, "other:*");
    RawClient other = server.control();
    ASSERT_EQ(other.command({"AUTH", "worker", "sesame"}).text(), "OK");
    EXPECT_EQ(to_text(other.command({"GET", "other:k"})), "(nil)");
    EXPECT_TRUE(other.command({"GET", *turns.keys_of_claims.begin()}).text().starts_with("NOPERM"));
}

TEST(HotLock, is_handed_over_without_trouble_if_its_user_may_touch_only_that_lock) {
    const RedisServer server;
    RecordingObserver observer;
    auto clients =
        clients_of(account_for(server, "lock:k"), {.operation_timeout = 10s, .observer = &observer});
    const auto refusals_after_turns = [&] {
        EXPECT_EQ(take_hot_turns(server, clients).by_receipt, 0U);
        const Reply log = server.command({"ACL", "LOG"});
        std::int64_t count = 0;
        for (const Reply& entry : log.elements()) {
            if (to_text(entry).contains("@kunci-claim")) count += entry.elements().at(1).integer();
        }
        return count;
    };
    EXPECT_TRUE(poll_until([&] { return refusals_after_turns() > 0; }, 20s + slack));
    EXPECT_LE(refusals_after_turns(), 3) << "each client remembers its refusal";
    EXPECT_EQ(observer.count(Event::Kind::trouble), 0U);
}

TEST(HotLock, is_granted_by_receipt_on_each_master_of_a_cluster) {
    const Cluster cluster;
    auto clients = clients_of(cluster.url());
    for (const std::string& name : {cluster.key_of_first(), cluster.key_of_second(), std::string{"a{b}c"}}) {
        const ClusterNode& master = cluster.master_of("lock:" + name);
        EXPECT_GT(await_receipt(master, clients, name).by_receipt, 0U) << name;
        EXPECT_TRUE(poll_until([&] { return master.cli({"KEYS", "*"}).empty(); }, 10s + slack)) << name;
    }
    EXPECT_EQ(cluster.errors("CROSSSLOT"), 0U);
}

}  // namespace kunci::test::hot_lock
