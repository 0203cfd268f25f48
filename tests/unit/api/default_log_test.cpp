// What only the blocking client has of the lines on the standard error. promises/default_log_test.cpp has the rest.
#include <kunci/batch_mutex.hpp>
#include <kunci/kunci.hpp>
#include <kunci/recursive_mutex.hpp>
#include <kunci/run_every.hpp>
#include <kunci/testing.hpp>

#include "support/mentions.hpp"
#include "support/model_bench.hpp"
#include "support/standard_error.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::test::default_log {

using namespace std::chrono_literals;

class BlockingLog : public ::testing::Test {
  protected:
    void flush() const { server_.command({"FLUSHALL"}); }
    /// Lets the loss come to light while the work goes on.
    void outlast(const std::stop_token& lost) {
        StopAwaiter stopped{lost};
        flush();
        clock_.advance(1min);
        EXPECT_TRUE(stopped.await());
    }
    template <typename Mutex>
    void expect_a_line_for(const std::string& key) {
        Mutex mutex{locks_, key};
        {
            const std::lock_guard lock{mutex};
            flush();
        }
        EXPECT_TRUE(mentions(errors_.text(), "lost \"lock:" + key + '"'));
    }

    const CapturedErrors errors_;
    testing::ManualClock clock_;
    testing::InMemoryServer server_{clock_};
    DistributedLock<testing::InMemoryConnection> locks_{server_.connect(), clock_};
};

TEST_F(BlockingLog, has_the_loss_of_each_mutex) {
    expect_a_line_for<DistributedMutex>("plain");
    expect_a_line_for<RecursiveMutex>("recursive");
    expect_a_line_for<BatchMutex>("batch");
    EXPECT_EQ(errors_.lines(), 3);
}

TEST_F(BlockingLog, has_the_loss_of_a_periodic_job) {
    std::stop_source end;
    run_every(locks_, "job", 1h, {.cancel = end.get_token()}, [&] {
        flush();
        end.request_stop();
    });
    EXPECT_TRUE(mentions(errors_.text(), "lost \"lock:job\""));
}

TEST_F(BlockingLog, lacks_a_loss_that_with_lock_reports) {
    const auto short_work = [&] { flush(); };
    const auto long_work = [&](const std::stop_token& lost) { outlast(lost); };
    const auto failing_work = [&](const std::stop_token& lost) {
        outlast(lost);
        throw std::domain_error("the work has failed");
    };
    EXPECT_THROW(locks_.with_lock("k", {}, short_work), LeaseLost);
    EXPECT_THROW(locks_.with_lock("k", {}, long_work), LeaseLost);
    EXPECT_THROW(locks_.with_lock("k", {}, failing_work), LeaseLost);
    EXPECT_THROW(locks_.with_lock_all({"a", "b"}, {}, long_work), LeaseLost);
    std::error_code error;
    EXPECT_FALSE(locks_.with_lock_all({"a", "b"}, {}, short_work, error));
    EXPECT_EQ(error, Errc::lease_lost);
    EXPECT_EQ(errors_.text(), "");
}

TEST_F(BlockingLog, has_the_failed_release_of_with_lock) {
    testing::FaultPlan faults{clock_};
    DistributedLock locks{testing::FaultyConnection{server_.connect(), faults}, clock_};
    locks.with_lock("k", {}, [&] { faults.cut_link(); });
    EXPECT_TRUE(mentions(errors_.text(), "may have lost \"lock:k\""));
    EXPECT_EQ(errors_.lines(), 1);
}

TEST_F(BlockingLog, has_the_loss_of_a_guard_that_was_taken_out_of_with_lock) {
    std::optional<LockGuard> taken;
    locks_.with_lock("k", {}, [&](LockGuard& guard) { taken = std::move(guard); });
    outlast(taken->stop_token());
    taken.reset();
    EXPECT_EQ(errors_.lines(), 1);
}

TEST_F(BlockingLog, names_the_option_that_has_ended_a_lease) {
    for (const LockOptions& each : {LockOptions{.auto_refresh = false}, LockOptions{.max_hold = 1s}}) {
        const LockGuard guard = locks_.lock("k", each);
        clock_.advance(1min);
    }
    EXPECT_TRUE(mentions(errors_.text(), "auto_refresh is off"));
    EXPECT_TRUE(mentions(errors_.text(), "max_hold has run out"));
}

TEST_F(BlockingLog, has_a_few_lines_for_many_losses_and_their_number_in_the_end) {
    {
        DistributedLock locks{server_.connect(), clock_};
        std::vector<LockGuard> guards;
        for (int i = 0; i < 1000; ++i) guards.push_back(locks.lock(std::to_string(i)));
        flush();
    }
    EXPECT_EQ(errors_.lines(), 9);
    EXPECT_TRUE(errors_.text().ends_with(": 992\n")) << errors_.text();
}

TEST(EventAsText, is_one_line_whatever_its_key_and_detail) {
    const Event event{.kind = Event::Kind::lost,
                      .key = "lock:a\nb\"",
                      .error = make_error_code(Errc::lease_lost),
                      .detail = "c\x1b[2J"};
    EXPECT_EQ(to_string(event), R"(lost "lock:a\x0ab\x22": lease_lost: c\x1b[2J)");
    EXPECT_EQ(to_string(Event{.kind = Event::Kind::server_back, .server = "a:1"}), R"(server_back "a:1")");
}

}  // namespace kunci::test::default_log
