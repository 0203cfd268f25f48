// After a reconnect the server may be another one. Every held lock is refreshed at once, so its holder learns whether it is there.
#include "support/locks_on_redis.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// No refresh is due during a test.
constexpr auto long_ttl = 10min;

bool is_told_lost(const LockGuard& guard) {
    return guard.stop_token().stop_requested();
}

TEST(NewServer, that_lacks_locks_has_their_holders_told_and_keeps_the_others) {
    const RedisServer old_master;
    const RedisServer new_master;
    Relay relay{old_master.port()};
    auto locks = client(relay);
    std::vector<LockGuard> kept;
    std::vector<LockGuard> missing;
    for (int i = 0; i < 300; ++i) {
        const LockOptions options{.ttl = long_ttl, .own_refresher = i % 100 == 0};
        kept.push_back(locks.lock("kept:" + std::to_string(i), options));
        missing.push_back(locks.lock("missing:" + std::to_string(i), options));
        const LockToken token = kept.back().token();
        new_master.command({"SET", token.key(), token.token(), "EX", "600"});
    }
    const TimePoint before = kept.back().valid_until();
    relay.lead_to(new_master.port());
    relay.cut();
    warm_up(locks);

    EXPECT_TRUE(poll_until([&] { return std::ranges::all_of(missing, is_told_lost); }, 300ms + slack));
    const auto is_refreshed = [&](const LockGuard& guard) {
        return guard.held() && guard.valid_until() > before;
    };
    EXPECT_TRUE(poll_until([&] { return std::ranges::all_of(kept, is_refreshed); }, 10s));
    EXPECT_LE(new_master.executed("pttl"), kept.size() + 1) << "one refresh each";
}

TEST(NewServer, is_noticed_by_the_refresh_of_another_lock) {
    RedisServer server;
    auto locks = client(server);
    const auto slow = locks.lock("slow", {.ttl = long_ttl});
    const auto quick = locks.lock("quick", {.ttl = 6s});
    server.kill();
    server.restart();
    ASSERT_TRUE(poll_until([&] { return is_told_lost(quick); }, 10s));
    EXPECT_TRUE(poll_until([&] { return is_told_lost(slow); }, 300ms + slack) || stood_still(1s));
}

TEST(NewServer, of_a_redlock_has_its_locks_refreshed) {
    std::array<RedisServer, 3> servers;
    Redlock<HiredisConnection> locks{{servers[0].url(), servers[1].url(), servers[2].url()}, unhurried};
    const auto is_everywhere = [&](std::string_view key) {
        return std::ranges::all_of(servers, [&](const auto& each) {
            return each.command({"EXISTS", key}).integer() == 1;
        });
    };
    warm_up(locks, is_everywhere);
    // The first two grant it. A lease rests on the servers that answered first, and may end if one of those loses the key.
    servers[2].pause();
    const auto guard = locks.lock("k", {.ttl = long_ttl});
    servers[2].resume();
    ASSERT_TRUE(poll_until([&] { return is_everywhere("lock:k"); }, 10s));
    const TimePoint before = guard.valid_until();
    servers[2].kill();
    servers[2].restart();
    warm_up(locks, is_everywhere);
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > before; }, 300ms + slack));
    EXPECT_TRUE(guard.held());
}

}  // namespace
}  // namespace kunci::test
