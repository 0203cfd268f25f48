// The blocking with_lock() runs the work under the lock, and reports a loss however the work has ended.
#include <kunci/hiredis.hpp>

#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/model_bench.hpp"
#include "support/process_facts.hpp"
#include "support/recording_observer.hpp"
#include "support/redis_server.hpp"
#include "support/server_faults.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>

namespace kunci::test::blocking_scope {

using namespace std::chrono_literals;

class BlockingWithLock : public ::testing::Test {
  protected:
    [[nodiscard]] bool is_taken(const std::string& key = "k") const {
        return server_.command({"EXISTS", "lock:" + key}).integer() == 1;
    }
    void occupy(const std::string& key = "k") const {
        server_.command({"SET", "lock:" + key, "other", "PX", "60000"});
    }

    RedisServer server_;
    RecordingObserver observer_;
    RedisLock locks_{server_.url(), {.operation_timeout = 10s, .observer = &observer_}};
    int runs_ = 0;
    const std::function<void()> count_ = [this] { runs_ += is_taken() ? 1 : 100; };
};

TEST_F(BlockingWithLock, runs_the_work_under_the_lock_and_leaves_it_free) {
    std::error_code error = make_error_code(std::errc::io_error);
    locks_.with_lock("k", {}, count_);
    EXPECT_TRUE(locks_.try_with_lock("k", {}, count_));
    EXPECT_TRUE(locks_.with_lock("k", {}, count_, error));
    EXPECT_TRUE(locks_.try_with_lock("k", {}, count_, error));
    locks_.with_lock_all({"k", "l"}, {}, count_);
    EXPECT_TRUE(locks_.try_with_lock_all({"k", "l"}, {}, count_));
    EXPECT_TRUE(locks_.with_lock_all({"k", "l"}, {}, count_, error));
    EXPECT_TRUE(locks_.try_with_lock_all({"k", "l"}, {}, count_, error));
    EXPECT_EQ(runs_, 8);
    EXPECT_FALSE(error || is_taken() || is_taken("l"));
    EXPECT_EQ(observer_.held(), 0);
}

TEST_F(BlockingWithLock, passes_what_the_work_takes_and_returns_its_value) {
    EXPECT_EQ(*locks_.with_lock("k", {}, [] { return std::make_unique<int>(7); }), 7);
    EXPECT_TRUE(
        locks_.with_lock("k", {}, [](const std::stop_token& stop) { return !stop.stop_requested(); }));
    EXPECT_EQ(locks_.try_with_lock("k", {}, [](LockGuard& guard) { return guard.held(); }), true);
    const auto fence = [](const std::stop_token&, const MultiLockGuard& both) {
        return both.fencing_token("l");
    };
    EXPECT_GT(locks_.with_lock_all({"k", "l"}, {.fencing = true}, fence), FencingToken{});
}

TEST_F(BlockingWithLock, does_not_run_the_work_if_the_lock_is_held) {
    occupy();
    EXPECT_THROW(locks_.with_lock("k", {}, count_), LockAcquisitionFailed);
    EXPECT_THROW(locks_.with_lock_all({"a", "k"}, {}, count_), LockAcquisitionFailed);
    EXPECT_FALSE(locks_.try_with_lock("k", {}, count_));
    EXPECT_FALSE(locks_.try_with_lock_all({"a", "k"}, {}, count_));
    std::error_code error;
    EXPECT_FALSE(locks_.with_lock("k", {}, count_, error));
    EXPECT_EQ(error, Errc::lock_held);
    EXPECT_FALSE(locks_.try_with_lock("k", {}, count_, error));
    EXPECT_FALSE(error);
    EXPECT_EQ(runs_, 0);
}

TEST_F(BlockingWithLock, throws_the_exception_of_the_work_after_the_release) {
    const auto fail = [] { throw std::domain_error("the work has failed"); };
    std::error_code error;
    EXPECT_THROW(locks_.with_lock("k", {}, fail), std::domain_error);
    EXPECT_THROW(locks_.with_lock("k", {}, fail, error), std::domain_error);
    EXPECT_FALSE(error || is_taken());
}

TEST_F(BlockingWithLock, stops_the_work_at_a_loss_and_nests_its_exception) {
    const auto work = [&](const std::stop_token& stop) {
        occupy();
        if (StopAwaiter{stop}.await()) throw std::domain_error("the work has stopped");
    };
    try {
        locks_.with_lock("k", {.ttl = 1s, .wait_timeout = 1min}, work);
        ADD_FAILURE() << "nothing was thrown";
    } catch (const LeaseLost& lost) {
        EXPECT_TRUE(mentions(lost.what(), "lock:k"));
        EXPECT_THROW(std::rethrow_if_nested(lost), std::domain_error);
    }
    EXPECT_TRUE(is_taken());
    EXPECT_EQ(observer_.held(), 0);
}

TEST_F(BlockingWithLock, reports_a_loss_that_only_the_release_finds) {
    const auto lose = [&] {
        occupy("l");
        return 7;
    };
    const auto thrown = thrown_by<LeaseLost>([&] { locks_.with_lock_all({"k", "l", "m"}, {}, lose); });
    EXPECT_TRUE(mentions(thrown.what(), "lock:l"));
    EXPECT_FALSE(is_taken() || is_taken("m"));
    server_.command({"DEL", "lock:l"});
    std::error_code error;
    EXPECT_EQ(locks_.try_with_lock("l", {}, lose, error), std::nullopt);
    EXPECT_EQ(error, Errc::lease_lost);
}

TEST_F(BlockingWithLock, stops_the_token_at_a_cancellation_and_at_the_end_of_the_work) {
    std::stop_source cancel;
    const auto work = [&](const std::stop_token& stop, const LockGuard& guard) {
        cancel.request_stop();
        return stop.stop_requested() && guard.held() && !guard.stop_token().stop_requested();
    };
    EXPECT_TRUE(locks_.with_lock("k", {.cancel = cancel.get_token()}, work));
    EXPECT_TRUE(locks_.with_lock("k", {}, [](std::stop_token stop) { return stop; }).stop_requested());
}

TEST_F(BlockingWithLock, lets_the_work_release_early_or_take_the_guard_away) {
    locks_.with_lock("k", {}, [&](LockGuard& guard) {
        EXPECT_TRUE(guard.release());
        occupy();
    });
    const LockGuard kept = locks_.with_lock("l", {}, [](LockGuard& guard) { return std::move(guard); });
    EXPECT_TRUE(is_taken() && is_taken("l") && kept.held());
}

TEST_F(BlockingWithLock, reports_a_failed_release_to_the_observer_and_repeats_it) {
    std::optional<Demoted> replica;
    EXPECT_TRUE(locks_.try_with_lock("k", {.ttl = 5min}, [&] { replica.emplace(server_); }));
    EXPECT_EQ(observer_.count(Event::Kind::release_failed), 1U) << "the caller waits for one try";
    replica.reset();
    EXPECT_TRUE(gone(server_, "lock:k", 10s + slack));
    EXPECT_TRUE(locks_.try_with_lock_all({"k", "l"}, {.ttl = 5min, .wait_timeout = 1min},
                                         [&] { replica.emplace(server_); }));
    EXPECT_EQ(observer_.count(Event::Kind::release_failed), 3U);
    replica.reset();
    EXPECT_TRUE(gone(server_, "lock:l", 10s + slack));
    EXPECT_TRUE(gone(server_, "lock:k", 10s + slack));
}

TEST_F(BlockingWithLock, stops_the_token_of_its_work_and_of_a_leader_in_a_forked_child) {
    const auto work = [&](const std::stop_token& stop) {
        EXPECT_TRUE(holds_in_child([&] { return stop.stop_requested(); }));
        EXPECT_FALSE(stop.stop_requested());
        ++runs_;
    };
    locks_.with_lock("k", {}, work);
    locks_.run_as_leader("k", {}, work);
    EXPECT_EQ(runs_, 2);
}

TEST_F(BlockingWithLock, stops_the_token_of_a_leader_before_the_release_if_its_work_throws) {
    std::optional<std::stop_callback<std::function<void()>>> on_stop;
    const auto work = [&](const std::stop_token& step_down) {
        on_stop.emplace(step_down, count_);
        throw std::domain_error("the work has failed");
    };
    EXPECT_THROW(locks_.run_as_leader("k", {}, work), std::domain_error);
    EXPECT_EQ(runs_, 1);
}

/// Uses up the lease of each lock that is granted.
struct LateObserver final : Observer {
    explicit LateObserver(testing::ManualClock& c) : clock{c} {}
    void on_event(const Event& event) override {
        if (event.kind == Event::Kind::acquired) clock.advance(1h);
    }
    testing::ManualClock& clock;
};

TEST(BlockingWithLockInMemory, does_not_begin_the_work_if_the_lease_is_over) {
    testing::ManualClock clock;
    testing::InMemoryServer server{clock};
    LateObserver observer{clock};
    DistributedLock locks{server.connect(), clock, {.observer = &observer}};
    const auto work = [] { ADD_FAILURE() << "the work has begun"; };
    EXPECT_THROW(locks.with_lock("k", {.auto_refresh = false}, work), LeaseLost);
}

}  // namespace kunci::test::blocking_scope
