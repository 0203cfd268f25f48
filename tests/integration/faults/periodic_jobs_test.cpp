// `run_every` on real servers, under faults.
#include <kunci/admin.hpp>
#include <kunci/run_every.hpp>

#include "support/cluster.hpp"
#include "support/locks_on_redis.hpp"
#include "support/recording_observer.hpp"
#include "support/sentinel_group.hpp"
#include "support/server_faults.hpp"
#include "support/thrown_by.hpp"
#include "three_nodes.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test::periodic_jobs {

using namespace std::chrono_literals;

class PeriodicJobs : public ::testing::Test {
  protected:
    using Work = std::function<void(const std::stop_token&)>;

    [[nodiscard]] std::jthread instance(
        LockOperations& locks, TimeSpan period, Work work = [](const auto&) {}, TimeSpan ttl = 500ms) {
        return std::jthread{
            [this, &locks, period, ttl, work = std::move(work)](const std::stop_token& shutdown) {
                run_every(locks, "job", period, {.ttl = ttl, .cancel = shutdown},
                          [&](const std::stop_token& stop) {
                              note_run();
                              work(stop);
                          });
            }};
    }

    /// Starts three clients that take turns at the job's lock, and call `work` under it.
    [[nodiscard]] static std::vector<std::jthread> keep_lock_busy(const RedisServer& server,
                                                                  const std::function<void()>& work) {
        std::vector<std::jthread> workers(3);
        for (std::jthread& each : workers) {
            each = std::jthread{[&server, work](const std::stop_token& stop) {
                Locks locks = client(server);
                while (!stop.stop_requested()) locks.with_lock("job", {.wait_timeout = 60s}, work);
            }};
        }
        return workers;
    }

    [[nodiscard]] std::size_t runs() const {
        const std::lock_guard lock{mutex_};
        return runs_.size();
    }
    [[nodiscard]] bool runs_reach(std::size_t count) const {
        return poll_until([&] { return runs() >= count; }, 40s);
    }

    /// A run notes its time a moment after the server has started its period. So each is measured from the test's begin.
    /// The server counts whole milliseconds.
    void expect_a_period_for_each_run(Duration period) const {
        const std::lock_guard lock{mutex_};
        for (std::size_t i = 0; i < runs_.size(); ++i)
            EXPECT_GE(runs_[i] - begin_, static_cast<int>(i) * (period - 1ms));
    }

  private:
    void note_run() {
        const std::lock_guard lock{mutex_};
        runs_.push_back(SteadyClock::now());
    }

    const TimePoint begin_ = SteadyClock::now();
    mutable std::mutex mutex_;
    std::vector<TimePoint> runs_;  // guarded by mutex_
};

TEST_F(PeriodicJobs, run_once_in_each_period_on_three_instances) {
    const RedisServer server;
    std::vector<Locks> clients;
    for (int i = 0; i < 3; ++i) clients.push_back(client(server));
    std::vector<std::jthread> instances;
    for (Locks& each : clients) instances.push_back(instance(each, 100ms));
    ASSERT_TRUE(runs_reach(10));
    expect_a_period_for_each_run(100ms);
}

TEST_F(PeriodicJobs, have_no_instance_in_the_queue_during_a_long_run) {
    const RedisServer server;
    Locks running = client(server);
    const auto first = instance(
        running, 50ms,
        [&](const std::stop_token& stop) {
            EXPECT_TRUE(poll_until([&] { return stop.stop_requested(); }, 60s));
        },
        30s);
    ASSERT_TRUE(runs_reach(1));
    RecordingObserver observer;
    Locks watched = client(server, {.operation_timeout = 10s, .observer = &observer});
    const auto second = instance(watched, 50ms);
    ASSERT_TRUE(poll_until([&] { return observer.count(Event::Kind::refused) >= 10; }, 20s));
    EXPECT_EQ(running.holders("job").waiters, 0U);
    EXPECT_EQ(runs(), 1U);
}

TEST_F(PeriodicJobs, get_their_turn_at_a_lock_that_other_work_keeps_busy) {
    const RedisServer server;
    const auto workers = keep_lock_busy(server, [] { let_pass(5ms); });
    Locks locks = client(server);
    ASSERT_TRUE(poll_until([&] { return locks.holders("job").waiters == 2U; }, 20s));
    const auto only = instance(locks, 100ms);
    EXPECT_TRUE(runs_reach(5));
}

TEST_F(PeriodicJobs, get_their_turn_though_each_holder_keeps_the_lock_longer_than_they_stay_in_the_queue) {
    const RedisServer server;
    const auto workers = keep_lock_busy(server, [&] { poll_until([&] { return runs() > 0; }, 1200ms); });
    Locks locks = client(server, {.operation_timeout = 1s});
    ASSERT_TRUE(poll_until([&] { return locks.holders("job").waiters == 2U; }, 20s));
    const auto only = instance(locks, 1s);
    EXPECT_TRUE(runs_reach(1));
}

TEST_F(PeriodicJobs, are_not_repeated_when_an_instance_is_cut_off_in_its_run) {
    const RedisServer server;
    Relay relay{server.port()};
    Locks doomed = client(relay, {.operation_timeout = 200ms});
    Locks survivor = client(server);
    const auto first = instance(doomed, 1500ms, [&](const std::stop_token& stop) {
        relay.refuse();
        relay.cut();
        EXPECT_TRUE(poll_until([&] { return stop.stop_requested(); }, 20s));
    });
    ASSERT_TRUE(runs_reach(1));
    const auto second = instance(survivor, 1500ms);
    ASSERT_TRUE(runs_reach(2));
    expect_a_period_for_each_run(1500ms);
}

TEST_F(PeriodicJobs, do_not_await_a_hanging_server_once_they_are_cancelled) {
    const RedisServer server;
    Relay relay{server.port()};
    Locks locks = client(relay, {.operation_timeout = 60s});
    warm_up(locks);
    relay.hold(Relay::Way::to_client);
    const std::size_t requests = relay.requests();
    auto only = instance(locks, 1h);
    ASSERT_TRUE(poll_until([&] { return relay.requests() > requests; }, 20s));
    only.request_stop();
    EXPECT_LT(time_of([&] { only.join(); }), 30s);
}

TEST_F(PeriodicJobs, do_not_await_a_hanging_quorum_once_they_are_cancelled) {
    const hand_off::ThreeNodes nodes;
    auto locks = nodes.client(nodes.urls(), {.operation_timeout = 60s});
    nodes[1].pause();
    nodes[2].pause();
    const std::size_t scripts = nodes[0].executed("evalsha");
    auto only = instance(locks, 1h);
    ASSERT_TRUE(poll_until([&] { return nodes[0].executed("evalsha") > scripts; }, 20s));
    only.request_stop();
    EXPECT_LT(time_of([&] { only.join(); }), 30s);
}

TEST_F(PeriodicJobs, go_on_after_lost_replies_and_a_full_server) {
    const RedisServer server;
    Relay relay{server.port()};
    Locks locks = client(relay, {.operation_timeout = 200ms});
    const auto only = instance(locks, 100ms);
    for (int replies = 1; replies <= 3; ++replies) {
        relay.drop_replies(replies, "SET");
        ASSERT_TRUE(runs_reach(runs() + 2));
    }
    {
        const OutOfMemory full{server};
        let_pass(300ms);
    }
    ASSERT_TRUE(runs_reach(runs() + 2));
    expect_a_period_for_each_run(100ms);
}

TEST_F(PeriodicJobs, keep_their_period_when_a_server_of_a_redlock_restarts_empty) {
    const hand_off::ThreeNodes nodes;
    auto locks = nodes.client();
    auto later = nodes.client();
    const auto first = instance(locks, 1500ms);
    ASSERT_TRUE(runs_reach(1));
    const auto has_record = [](const RedisServer& each) {
        return each.cli({"EXISTS", "lock:job@kunci-next-run"}) == "1";
    };
    ASSERT_TRUE(poll_until([&] { return nodes.all(has_record); }, 20s));
    nodes[0].restart();
    const auto second = instance(later, 1500ms);
    ASSERT_TRUE(runs_reach(runs() + 1));
    expect_a_period_for_each_run(1500ms);
}

// In the next tests the record goes during a run, since an instance looks at once after that, and else in a minute.
TEST_F(PeriodicJobs, are_not_repeated_when_the_server_restarts_empty) {
    RedisServer server;
    Locks locks = client(server);
    std::atomic<bool> has_restarted = false;
    auto only = instance(locks, 1h, [&](const std::stop_token&) {
        if (runs() == 1) server.restart();
        has_restarted = true;
    });
    ASSERT_TRUE(poll_until([&] { return has_restarted.load(); }, 20s));
    ASSERT_TRUE(poll_until([&] { return locks.holders("job@kunci-next-run").locked; }, 20s));
    ASSERT_TRUE(gone(server, "lock:job", 10s));
    only = {};
    EXPECT_EQ(runs(), 1U);
}

TEST_F(PeriodicJobs, run_again_after_a_break_of_their_record_on_a_redlock_with_a_server_down) {
    const hand_off::ThreeNodes nodes;
    auto locks = nodes.client();
    const LockAdmin admin{nodes.urls(), unhurried};
    nodes[0].kill();
    const auto only = instance(
        locks, 1h,
        [&](const std::stop_token&) { EXPECT_TRUE(runs() > 1 || admin.break_lock("job@kunci-next-run")); },
        30s);
    ASSERT_TRUE(runs_reach(2));
    EXPECT_FALSE(locks.holders("job@kunci-run-now").locked);
}

TEST_F(PeriodicJobs, go_on_after_a_failover_by_sentinel) {
    SentinelGroup group;
    Locks locks = client(group.url());
    const auto only = instance(locks, 100ms);
    ASSERT_TRUE(runs_reach(2));
    group.master().kill();
    EXPECT_TRUE(runs_reach(runs() + 3));
}

TEST_F(PeriodicJobs, run_in_a_cluster) {
    const Cluster cluster;
    Locks locks = client(cluster.url());
    const auto only = instance(locks, 100ms);
    EXPECT_TRUE(runs_reach(3));
}

TEST_F(PeriodicJobs, end_with_an_error_if_the_user_may_not_write_the_record) {
    const RedisServer server;
    const AclUser user{server, "app", {"on", ">secret", "+@all", "~lock:job", "~waiters*"}};
    Locks locks = client(scheme() + "app:secret@127.0.0.1:" + std::to_string(server.port()));
    const auto error = thrown_by([&] { run_every(locks, "job", 1h, {}, [] { FAIL(); }); });
    EXPECT_EQ(error.code(), Errc::acl_denied);
}

TEST_F(PeriodicJobs, have_a_record_that_is_no_lock_to_lists_and_bulk_breaks) {
    const RedisServer server;
    Locks locks = client(server);
    const auto only = instance(locks, 1h);
    ASSERT_TRUE(runs_reach(1));
    ASSERT_TRUE(gone(server, "lock:job", 10s));
    const LockAdmin admin{server.url(), unhurried};
    const LockPage page = admin.list();
    EXPECT_TRUE(page.locks.empty() && page.jobs.empty());
    EXPECT_EQ(page.run_every_jobs, std::vector<std::string>{"job"});
    EXPECT_TRUE(admin.select({.everything = true}).locks.empty());
    const auto seen = admin.status_of_all({"job@kunci-next-run"});
    EXPECT_GT(seen.at(0).time_left, 30min);
    EXPECT_FALSE(admin.break_locks(seen).at(0).is_broken());
    EXPECT_TRUE(admin.break_lock("job@kunci-next-run", {.notice = 0s}));
}

}  // namespace kunci::test::periodic_jobs
