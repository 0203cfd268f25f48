// Locks behind a real twemproxy and a real HAProxy. Only tests/compat/matrix/run runs these, because it gets the programs.

#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "outcome_of.hpp"
#include "real_proxy.hpp"
#include "support/locks_on_redis.hpp"
#include "support/outcomes.hpp"
#include "support/queue_reaches.hpp"
#include "support/recording_observer.hpp"
#include "support/restart_grace.hpp"

#include <asio/io_context.hpp>
#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <filesystem>
#include <functional>
#include <future>
#include <optional>
#include <string>

namespace kunci::test {
namespace {

using namespace std::chrono_literals;

class BehindProxy : public ::testing::TestWithParam<std::string> {
  protected:
    [[nodiscard]] Locks watched_by(RecordingObserver& observer) const {
        return client(proxy.url(), {.operation_timeout = 2s, .observer = &observer});
    }

    /// A holder, a standby and a newcomer on an event loop all meet the outage before it ends.
    void expect_all_to_outlast(const std::function<void()>& begin, const std::function<void()>& end) {
        RecordingObserver of_holder;
        RecordingObserver of_standby;
        RecordingObserver of_newcomer;
        Locks holder = watched_by(of_holder);
        Locks standby = watched_by(of_standby);
        LockGuard guard = holder.lock("leader", {.ttl = 15s, .wait_timeout = 20s});
        auto waiting = std::async(std::launch::async, [&] { return standby.lock("leader", patient).held(); });
        EXPECT_TRUE(of_standby.await(Event::Kind::waiting));

        begin();
        auto arriving = std::async(std::launch::async, [&] { return gets_lock_on_loop(of_newcomer); });
        EXPECT_TRUE(of_standby.await(Event::Kind::trouble));
        EXPECT_TRUE(of_newcomer.await(Event::Kind::trouble));
        EXPECT_TRUE(of_holder.await(Event::Kind::refresh_failed));
        const auto refreshed = of_holder.count(Event::Kind::refreshed);
        end();

        EXPECT_TRUE(arriving.get());
        EXPECT_TRUE(of_holder.await(Event::Kind::refreshed, refreshed + 1));
        EXPECT_EQ(waiting.wait_for(0s), std::future_status::timeout);
        EXPECT_TRUE(guard.release());
        EXPECT_TRUE(waiting.get());
    }

    [[nodiscard]] bool gets_lock_on_loop(RecordingObserver& observer) const {
        asio::io_context loop;
        AsyncDistributedLock locks{
            loop.get_executor(), HiredisConnection{proxy.url()}, {.observer = &observer}};
        const auto start = [&](auto then) { locks.try_acquire("free", {.wait_timeout = 60s}, then); };
        return outcome_of<std::optional<LockToken>>(loop, start).has_value();
    }

    const LockOptions patient{.wait_timeout = 60s};
    RedisServer server{{"--appendonly", "yes", "--appendfsync", "always"}};
    const RealProxy proxy{GetParam(), server};
};

TEST_P(BehindProxy, a_lock_is_taken_refreshed_and_released) {
    for (const bool hand_off : {true, false}) {
        Locks locks = client(proxy.url(), {.operation_timeout = 10s, .hand_off = hand_off});
        LockToken token = locks.acquire("k", {.ttl = 60s, .wait_timeout = 20s});
        EXPECT_FALSE(client(proxy.url()).try_lock("k").was_free());
        EXPECT_TRUE(locks.refresh(token, 10min));
        EXPECT_GT(server.command({"PTTL", "lock:k"}).integer(), 500'000);
        EXPECT_TRUE(locks.release(token));
        EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
    }
}

TEST_P(BehindProxy, a_fenced_store_rejects_an_older_holder) {
    Locks locks = client(proxy.url());
    FencedStore store{HiredisConnection{proxy.url()}, patience};
    const FencingToken older = locks.lock("k", {.fencing = true}).fencing_token();
    store.set("data", "v", locks.lock("k", {.fencing = true}).fencing_token());
    EXPECT_THROW(store.set("data", "w", older), FencedOut);
    EXPECT_EQ(server.cli({"GET", "data"}), "v");
}

TEST_P(BehindProxy, two_clients_take_turns) {
    std::atomic<int> holders{0};
    const auto take_turns = [&] {
        Locks locks = client(proxy.url());
        for (int i = 0; i < 20; ++i) {
            LockGuard guard = locks.lock("k", patient);
            EXPECT_EQ(++holders, 1);
            let_pass(1ms);
            --holders;
            EXPECT_TRUE(guard.release());
        }
    };
    auto other = std::async(std::launch::async, take_turns);
    take_turns();
    other.get();
}

TEST_P(BehindProxy, a_semaphore_keeps_its_limit_and_its_fencing_token) {
    Locks locks = client(proxy.url());
    const LockOptions of_two{.ttl = 60s, .fencing = true, .limit = 2};
    LockToken first = locks.acquire("k", of_two);
    const LockToken second = locks.acquire("k", of_two);
    EXPECT_EQ(first.fencing_token(), second.fencing_token());
    EXPECT_FALSE(locks.try_lock("k", of_two).was_free());
    EXPECT_TRUE(locks.refresh(first, 10min));
    EXPECT_GT(server.command({"PTTL", "lock:k"}).integer(), 500'000);
    EXPECT_TRUE(locks.release(first));
    EXPECT_TRUE(locks.release(second));
    EXPECT_EQ(server.cli({"EXISTS", "lock:k"}), "0");
}

// Behind twemproxy, which has no subscriptions, the waiters poll for their turn.
TEST_P(BehindProxy, readers_share_a_lock_and_queue_behind_a_writer) {
    Locks readers = client(proxy.url());
    Locks writers = client(proxy.url());
    LockGuard first = readers.lock("k", {.shared = true});
    LockGuard second = readers.lock("k", {.shared = true});
    auto writing = std::async(std::launch::async, [&] { return writers.lock("k", patient); });
    EXPECT_TRUE(queue_reaches(server, 1));
    EXPECT_FALSE(readers.try_lock("k", {.shared = true}).was_free());
    auto reading = std::async(std::launch::async,
                              [&] { return readers.lock("k", {.wait_timeout = 60s, .shared = true}); });
    EXPECT_TRUE(queue_reaches(server, 2));

    EXPECT_TRUE(first.release());
    EXPECT_TRUE(second.release());
    LockGuard writer = writing.get();
    EXPECT_EQ(server.cli({"GET", "lock:k"}), writer.token().token());
    EXPECT_TRUE(writer.release());
    EXPECT_TRUE(reading.get().release());
}

TEST_P(BehindProxy, guards_and_waits_outlast_a_restart_of_the_server) {
    expect_all_to_outlast([&] { server.kill(); }, [&] { server.restart(); });
}

TEST_P(BehindProxy, a_new_client_waits_for_the_holder_that_a_restart_has_forgotten) {
    Locks holder = client(proxy.url());
    const LockGuard guard = holder.lock("k", {.ttl = 5min, .wait_timeout = 20s});
    server.kill();
    std::filesystem::remove_all(server.directory() + "/appendonlydir");
    server.restart();
    const RestartGrace on;
    Locks rival = client(proxy.url());
    const LockGuard next = rival.lock("k", {.wait_timeout = 20s});
    EXPECT_FALSE(guard.held()) << repeat_if_stalled(200ms);
}

TEST_P(BehindProxy, guards_and_waits_outlast_a_stall_of_the_server) {
    expect_all_to_outlast([&] { server.pause(); }, [&] { server.resume(); });
}

INSTANTIATE_TEST_SUITE_P(Real, BehindProxy, ::testing::Values("twemproxy", "haproxy"),
                         [](const auto& each) { return each.param; });

}  // namespace
}  // namespace kunci::test
