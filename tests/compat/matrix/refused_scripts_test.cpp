// Proxies that check how a script is written, and servers that bar a command from scripts.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "fails_with.hpp"
#include "support/locks_on_redis.hpp"
#include "support/script_checking_proxy.hpp"
#include "support/stand_in.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <optional>
#include <string>
#include <vector>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

/// A connection that cannot subscribe. Its client learns nothing about the queue from its releases.
struct ConnectionWithoutMessages {
    Outcome execute(const Command& command, Deadline deadline) { return inner.execute(command, deadline); }

    HiredisConnection inner;
};

/// Lets `locks` wait for the lock "k", which `free` gives up after the waiter has polled many times.
void wait_through_many_polls(LockOperations& locks, const ScriptCheckingProxy& proxy, bool fencing,
                             const auto& free) {
    const LockOptions options{.wait_timeout = 1min, .retry_interval = 10ms, .fencing = fencing};
    const int enough = proxy.calls() + 50;
    auto waiter = std::async(std::launch::async, [&] { return locks.lock("k", options).release(); });
    // A holder that changes makes even a waiter without messages ask for a place.
    EXPECT_TRUE(poll_until(
        [&] {
            proxy.server().command({"SET", "lock:k", "holder " + std::to_string(proxy.calls())});
            return proxy.calls() >= enough;
        },
        20s));
    free();
    EXPECT_TRUE(waiter.get());
}

void wait_through_many_polls(LockOperations& locks, const ScriptCheckingProxy& proxy, bool fencing) {
    proxy.server().command({"SET", "lock:k", "holder"});
    wait_through_many_polls(locks, proxy, fencing, [&] { proxy.server().command({"DEL", "lock:k"}); });
}

class CheckedScripts : public ::testing::TestWithParam<ScriptRule> {
  protected:
    ScriptCheckingProxy proxy{GetParam()};
    Locks locks = client(proxy.url());
};

TEST_P(CheckedScripts, leave_all_features_of_an_exclusive_lock) {
    FencedStore store{HiredisConnection{proxy.url()}, 20s};
    for (const bool fencing : {true, false}) {
        const LockToken token = locks.acquire("k", {.fencing = fencing});
        EXPECT_FALSE(client(proxy.url()).try_lock("k", {.fencing = fencing}).was_free());
        EXPECT_TRUE(locks.refresh(token, 1h));
        EXPECT_EQ(locks.holders("k").count, 1U);
        if (fencing) {
            store.set("data", "v", token.fencing_token());
            EXPECT_EQ(store.get("data", token.fencing_token()), "v");
        }
        EXPECT_TRUE(locks.release(token));
        EXPECT_EQ(proxy.server().cli({"EXISTS", "lock:k"}), "0");
    }
}

TEST_P(CheckedScripts, cost_a_client_one_refused_release) {
    for (const bool fencing : {true, false}) {
        Locks fresh = client(proxy.url());
        const int before = proxy.refusals();
        for (int i = 0; i < 5; ++i) static_cast<void>(fresh.lock("k", {.fencing = fencing}));
        EXPECT_LE(proxy.refusals(), before + 1);
        EXPECT_EQ(proxy.server().cli({"EXISTS", "lock:k"}), "0");
    }
}

TEST_P(CheckedScripts, let_waiters_poll) {
    for (const bool fencing : {true, false, true}) wait_through_many_polls(locks, proxy, fencing);
    EXPECT_LE(proxy.refusals(), 1);
    EXPECT_EQ(proxy.server().cli({"DBSIZE"}), "1") << "only the fencing counter stays";
}

INSTANTIATE_TEST_SUITE_P(Rules, CheckedScripts, ::testing::ValuesIn(rules_of_spelling));

class KeysByIndex : public ::testing::Test {
  protected:
    ScriptCheckingProxy proxy{ScriptRule::keys_by_index};
};

TEST_F(KeysByIndex, refuse_the_queue_only_once_to_a_client_without_messages) {
    DistributedLock locks{ConnectionWithoutMessages{HiredisConnection{proxy.url()}}, unhurried};
    for (int i = 0; i < 3; ++i) wait_through_many_polls(locks, proxy, false);
    EXPECT_EQ(proxy.refusals(), 1);
}

TEST_F(KeysByIndex, refuse_the_queue_only_once_to_a_redlock) {
    const ScriptCheckingProxy second{ScriptRule::keys_by_index};
    const ScriptCheckingProxy third{ScriptRule::keys_by_index};
    Redlock<HiredisConnection> locks{{proxy.url(), second.url(), third.url()}, unhurried};
    const std::vector<const ScriptCheckingProxy*> all{&proxy, &second, &third};
    for (const auto* each : all) each->server().command({"SET", "lock:k", "holder"});
    wait_through_many_polls(locks, proxy, false, [&] {
        for (const auto* each : all) each->server().command({"DEL", "lock:k"});
    });
    // Each node may refuse a probe and a release, and one of them the queue.
    EXPECT_LE(proxy.refusals() + second.refusals() + third.refusals(), 2 * 3 + 1);
}

TEST_F(KeysByIndex, fail_a_shared_lock_at_once_and_name_the_way_out) {
    {
        Locks locks = client(proxy.url());
        for (const LockOptions& options : {LockOptions{.wait_timeout = TimeSpan::max(), .shared = true},
                                           LockOptions{.fencing = true, .limit = 2}}) {
            for (const char* words : {"KEYS array", "use exclusive locks", "script_check_enable"})
                EXPECT_TRUE(fails_with(Errc::misconfigured, [&] { return locks.lock("k", options); }, words));
        }
        EXPECT_TRUE(locks.lock("k").release());
    }
    EXPECT_EQ(proxy.server().cli({"DBSIZE"}), "0");
}

TEST(BarredCommand, fails_a_fenced_lock_at_once_and_names_the_way_out) {
    for (const char* error : {"ERR Unknown Redis command called from Lua script",
                              "ERR This Redis command is not allowed from script"}) {
        const StandIn server{[error](const std::string& request) -> std::optional<Reply> {
            if (request.find("fence:") == std::string::npos) return std::nullopt;
            return Reply::error(error);
        }};
        Locks locks = client(server.url());
        EXPECT_TRUE(fails_with(
            Errc::misconfigured,
            [&] { return locks.lock("k", {.wait_timeout = TimeSpan::max(), .fencing = true}); },
            "do without the fencing tokens"));
        EXPECT_TRUE(locks.lock("k").release());
    }
}

}  // namespace
}  // namespace kunci::test
