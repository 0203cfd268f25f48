// kunci shares a lock with the real libraries of other languages.
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "support/child_process.hpp"
#include "support/locks_on_redis.hpp"
#include "support/redis_server.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <future>
#include <memory>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

constexpr std::chrono::seconds patience{60};
constexpr std::chrono::minutes long_ttl{10};  // no test lasts that long

struct Form {
    const char* name;
    const char* interpreter;
    const char* script;
    std::size_t servers;
};

/// A process with one lock of another library. Its script reads a verb and a TTL in ms from each line, and answers
/// "yes" or "no". The verbs are "try", "wait", "refresh" and "release". It waits by asking at least every 50 ms.
class OtherLibrary {
  public:
    explicit OtherLibrary(std::vector<std::string> command) : process_{std::move(command), {.piped = true}} {}

    void begin(const std::string& verb, std::chrono::milliseconds ttl = long_ttl) {
        process_.write_line(verb + ' ' + std::to_string(ttl.count()));
    }
    [[nodiscard]] bool succeeds() { return process_.read_line(patience) == "yes"; }
    [[nodiscard]] bool can(const std::string& verb, std::chrono::milliseconds ttl = long_ttl) {
        begin(verb, ttl);
        return succeeds();
    }

  private:
    ChildProcess process_;
};

/// `locks` knows the lock as "job", and `peer` as "lock:job".
class Peers : public ::testing::TestWithParam<Form> {
  protected:
    [[nodiscard]] OtherLibrary peer_for(const std::string& key) const {
        std::vector<std::string> command{GetParam().interpreter, GetParam().script, key};
        for (const RedisServer& server : servers) command.push_back(server.url());
        return OtherLibrary{std::move(command)};
    }

    [[nodiscard]] std::shared_ptr<LockOperations> new_client(const ClientOptions& options = unhurried) const {
        if (servers.size() == 1) return std::make_shared<Locks>(client(servers[0], options));
        std::vector<std::string> urls;
        for (const RedisServer& server : servers) urls.push_back(server.url());
        auto redlock = std::make_shared<Redlock<HiredisConnection>>(urls, options);
        warm_up(*redlock, servers);
        return redlock;
    }

    [[nodiscard]] bool everywhere_is(std::int64_t number, const std::vector<std::string>& command) const {
        return std::ranges::all_of(
            servers, [&](const RedisServer& server) { return server.command(command).integer() == number; });
    }

    [[nodiscard]] LockToken hold_everywhere() const {
        return acquire_everywhere(*locks, "job", {.ttl = long_ttl}, servers);
    }

    /// The holder does not know of it, so its refresh and its release still reach the servers.
    void lose_the_key() const { EXPECT_TRUE(everywhere_is(1, {"DEL", "lock:job"})); }

    /// Whether each server has the key, with most of `long_ttl` left and no more.
    [[nodiscard]] bool has_its_ttl() const {
        return std::ranges::all_of(servers, [](const RedisServer& server) {
            const std::chrono::milliseconds left{server.command({"PTTL", "lock:job"}).integer()};
            return left > long_ttl / 2 && left <= long_ttl;
        });
    }

    std::deque<RedisServer> servers{GetParam().servers};
    OtherLibrary peer = peer_for("lock:job");
    std::shared_ptr<LockOperations> locks = new_client();
};

TEST_P(Peers, the_peer_keeps_kunci_out_until_it_releases) {
    ASSERT_TRUE(peer.can("try"));
    EXPECT_FALSE(locks->try_lock("job").was_free());
    EXPECT_FALSE(locks->try_lock("job", {.fencing = true}).was_free());
    EXPECT_FALSE(locks->try_lock("job", {.shared = true}).was_free());

    auto waiter =
        std::async(std::launch::async, [&] { return locks->try_lock("job", {.wait_timeout = patience}); });
    ASSERT_TRUE(poll_until([&] { return locks->holders("job").waiters == 1U; }, patience));
    EXPECT_TRUE(peer.can("refresh"));
    EXPECT_TRUE(peer.can("release"));
    EXPECT_TRUE(waiter.get());
}

TEST_P(Peers, kunci_keeps_the_peer_out_until_it_releases) {
    for (const LockOptions& options :
         {LockOptions{.wait_timeout = patience}, LockOptions{.wait_timeout = patience, .fencing = true},
          LockOptions{.wait_timeout = patience, .shared = true}}) {
        LockGuard guard = locks->lock("job", options);
        EXPECT_FALSE(peer.can("try"));
        peer.begin("wait");
        EXPECT_TRUE(locks->refresh(guard.token(), long_ttl));
        EXPECT_TRUE(guard.release());
        ASSERT_TRUE(peer.succeeds());
        ASSERT_TRUE(peer.can("release"));
    }
}

TEST_P(Peers, kunci_gets_the_lock_when_that_of_the_peer_has_expired) {
    ASSERT_TRUE(peer.can("try"));
    ASSERT_TRUE(peer.can("release"));  // so that its start does not count
    const TimePoint start = SteadyClock::now();
    ASSERT_TRUE(peer.can("wait", 500ms));
    EXPECT_TRUE(locks->try_lock("job", {.wait_timeout = patience}).was_free());
    EXPECT_GE(SteadyClock::now() - start, 490ms);
}

TEST_P(Peers, the_peer_gets_the_lock_when_that_of_kunci_has_expired) {
    ASSERT_TRUE(peer.can("try"));
    ASSERT_TRUE(peer.can("release"));  // so that its start does not count
    const LockToken token = locks->acquire("job", {.ttl = 500ms, .wait_timeout = patience});
    ASSERT_TRUE(peer.can("wait"));
    EXPECT_GE(SteadyClock::now(), token.valid_until());
}

TEST_P(Peers, a_late_refresh_and_release_of_the_peer_leave_the_lock_of_kunci_alone) {
    ASSERT_TRUE(peer.can("try"));
    lose_the_key();
    const LockToken token = hold_everywhere();
    EXPECT_FALSE(peer.can("refresh", 2 * long_ttl));
    EXPECT_FALSE(peer.can("release"));
    EXPECT_TRUE(has_its_ttl());
    EXPECT_TRUE(locks->release(token));
}

TEST_P(Peers, a_late_refresh_and_release_of_kunci_leave_the_lock_of_the_peer_alone) {
    const LockToken token = hold_everywhere();
    lose_the_key();
    ASSERT_TRUE(peer.can("try"));
    EXPECT_FALSE(locks->refresh(token, 2 * long_ttl));
    EXPECT_FALSE(locks->release(token));
    EXPECT_TRUE(has_its_ttl());
    EXPECT_TRUE(peer.can("release"));
}

TEST_P(Peers, holders_shows_the_peer_without_a_label) {
    ASSERT_TRUE(peer.can("try"));
    const LockHolders holders = locks->holders("job");
    EXPECT_TRUE(holders.locked);
    ASSERT_EQ(holders.list.size(), 1U);
    EXPECT_EQ(holders.list[0].label, "");
    EXPECT_GT(holders.list[0].time_left, long_ttl / 2);
    EXPECT_LE(holders.list[0].time_left, long_ttl);
    ASSERT_TRUE(peer.can("release"));
    EXPECT_FALSE(locks->holders("job").locked);
}

TEST_P(Peers, the_same_name_is_the_same_lock_only_without_a_prefix) {
    OtherLibrary plain = peer_for("job");
    ASSERT_TRUE(plain.can("try"));
    EXPECT_TRUE(locks->try_lock("job").was_free());
    EXPECT_FALSE(new_client({.key_prefix = "", .operation_timeout = patience})->try_lock("job").was_free());
}

TEST_P(Peers, everybody_gets_turns_beside_a_busy_queue_and_one_at_a_time) {
    std::atomic<int> inside{0};
    const auto work = [&] {
        EXPECT_EQ(++inside, 1);
        let_pass(5ms);
        --inside;
    };
    std::array<std::atomic<int>, 3> turns{};
    std::vector<std::jthread> queue;
    for (std::atomic<int>& own : turns) {
        queue.emplace_back([&work, &own, its = new_client()](const std::stop_token& stop) {
            std::error_code error;  // of the cancellation
            while (const auto guard =
                       its->try_lock("job", {.wait_timeout = patience, .cancel = stop}, error)) {
                work();
                ++own;
            }
        });
    }
    const auto each_gets_turns = [&] {
        std::ranges::fill(turns, 0);
        return poll_until([&] { return std::ranges::all_of(turns, [](int own) { return own >= 2; }); },
                          patience);
    };
    for (int round = 0; round < 2; ++round) {
        ASSERT_TRUE(each_gets_turns());
        ASSERT_TRUE(peer.can("wait"));
        work();
        ASSERT_TRUE(peer.can("release"));
    }
    EXPECT_TRUE(each_gets_turns());
}

using PeersOnThree = Peers;

TEST_P(PeersOnThree, each_keeps_the_other_out_though_one_server_has_lost_the_key) {
    const LockToken token = hold_everywhere();
    ASSERT_EQ(servers[0].command({"DEL", "lock:job"}).integer(), 1);
    EXPECT_FALSE(peer.can("try"));
    ASSERT_TRUE(locks->release(token));

    ASSERT_TRUE(peer.can("try"));
    ASSERT_EQ(servers[0].command({"DEL", "lock:job"}).integer(), 1);
    EXPECT_FALSE(locks->try_lock("job").was_free());
    EXPECT_TRUE(peer.can("release"));
}

constexpr Form redis_py{"redis_py", "/usr/bin/python3", "redis_py.py", 1};
constexpr Form redlock{"redlock", "node", "redlock.js", 1};
constexpr Form redlock_on_three{"redlock_on_three", "node", "redlock.js", 3};
constexpr auto name_of = [](const auto& each) { return each.param.name; };

INSTANTIATE_TEST_SUITE_P(, Peers, ::testing::Values(redis_py, redlock, redlock_on_three), name_of);
INSTANTIATE_TEST_SUITE_P(, PeersOnThree, ::testing::Values(redlock_on_three), name_of);

}  // namespace
}  // namespace kunci::test
