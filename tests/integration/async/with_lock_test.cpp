// with_lock() runs the work under the lock, and ends when the lock is free again.
#include "event_loop.hpp"
#include "support/server_faults.hpp"
#include "support/standard_error.hpp"

#include <gtest/gtest.h>

#include <exception>
#include <future>
#include <memory>
#include <optional>
#include <stdexcept>
#include <system_error>
#include <utility>

namespace kunci::test::on_loop::scoped {

/// Neither default-constructible nor copyable.
struct Receipt {
    explicit Receipt(int given) : number{std::make_unique<int>(given)} {}
    std::unique_ptr<int> number;
};

Task<Receipt> receipt(int number) {
    co_await yield();
    co_return Receipt{number};
}
Task<int> seven() {
    co_return 7;
}
Task<> fail(AsyncLockGuard& /*guard*/) {
    co_await yield();
    throw std::domain_error("the work has failed");
}

class WithLock : public OneServer {
  protected:
    /// Returns when the work has begun.
    Job start(const Work& work, const AsyncLockOptions& options = {}) {
        const Job job = loop_.spawn(locks_.with_lock("k", options, work));
        EXPECT_TRUE(loop_.run_until([&] { return runs_ != 0; }));
        return job;
    }

    int runs_ = 0;
    const Work count_ = [this](AsyncLockGuard& guard) -> Task<> {
        EXPECT_TRUE(guard.held() && is_taken());
        ++runs_;
        co_return;
    };
    const Work sleep_ = [this](AsyncLockGuard&) {
        ++runs_;
        return sleep_for(1h);
    };
    const Work fail_ = fail;
};

TEST_F(WithLock, runs_the_work_under_the_lock_and_leaves_it_free) {
    loop_.await(locks_.with_lock("k", {}, count_));
    EXPECT_FALSE(is_taken());
    EXPECT_TRUE(loop_.await(locks_.try_with_lock("k", {}, count_)));
    EXPECT_FALSE(is_taken());
    EXPECT_EQ(runs_, 2);
}

TEST_F(WithLock, returns_the_value_of_an_awaitable_or_of_a_function) {
    EXPECT_EQ(*loop_.await(locks_.with_lock("k", {}, receipt(1))).number, 1);
    EXPECT_EQ(*loop_.await(locks_.try_with_lock("k", {}, receipt(2))).value().number, 2);
    EXPECT_EQ(loop_.await(locks_.with_lock("k", {}, seven)), 7);
}

TEST_F(WithLock, does_not_run_the_work_if_the_lock_is_held) {
    occupy();
    EXPECT_TRUE(mentions(
        thrown_by<LockAcquisitionFailed>([&] { loop_.await(locks_.with_lock("k", {}, count_)); }).what(),
        "lock:k"));
    EXPECT_FALSE(loop_.await(locks_.try_with_lock("k", {}, count_)));
    EXPECT_FALSE(loop_.await(locks_.try_with_lock("k", {}, receipt(1))));
    std::error_code error;
    EXPECT_FALSE(loop_.await(locks_.with_lock("k", {}, count_, error)));
    EXPECT_EQ(error, Errc::lock_held);
    EXPECT_FALSE(loop_.await(locks_.try_with_lock("k", {}, count_, error)));
    EXPECT_FALSE(error);
    EXPECT_EQ(runs_, 0);
}

TEST_F(WithLock, throws_the_exception_of_the_work_after_the_release) {
    EXPECT_THROW(loop_.await(locks_.with_lock("k", {}, fail_)), std::domain_error);
    EXPECT_FALSE(is_taken());
    std::error_code error;
    EXPECT_THROW(loop_.await(locks_.with_lock("k", {}, fail_, error)), std::domain_error);
    EXPECT_FALSE(error || is_taken());
    const Work fails_to_begin = [](AsyncLockGuard&) -> Task<> { throw std::range_error("no coroutine"); };
    EXPECT_THROW(loop_.await(locks_.with_lock("k", {}, fails_to_begin)), std::range_error);
    EXPECT_FALSE(is_taken());
}

TEST_F(WithLock, gives_a_handler_the_exception_first) {
    Answer<bool, std::exception_ptr> failed;
    locks_.try_with_lock("k", {}, fail_, failed.cancellable());
    ASSERT_TRUE(loop_.ends(failed) && failed.error);
    EXPECT_THROW(std::rethrow_exception(failed.error), std::domain_error);
    EXPECT_EQ(failed.value, false);
}

TEST_F(WithLock, fulfils_a_future) {
    std::future<int> value = locks_.with_lock("k", {}, seven, use_future);
    ASSERT_TRUE(loop_.runs_dry());
    EXPECT_EQ(value.get(), 7);
    occupy();
    value = locks_.with_lock("k", {}, seven, use_future);
    ASSERT_TRUE(loop_.runs_dry());
    EXPECT_THROW(value.get(), LockAcquisitionFailed);
}

TEST_F(WithLock, nests) {
    const Work outer = [&](AsyncLockGuard&) { return locks_.with_lock("k", {}, sleep_); };
    const Job job = loop_.spawn(locks_.with_lock("outer", {}, outer));
    ASSERT_TRUE(loop_.run_until([&] { return runs_ == 1; }));
    EXPECT_EQ(keys_on(server_), 2);
    job.cancel();
    EXPECT_TRUE(is_abort(thrown_by([&] { loop_.join(job); })));
    EXPECT_EQ(keys_on(server_), 0);
}

TEST_F(WithLock, lets_the_work_release_early) {
    const Work work = [&](AsyncLockGuard& guard) -> Task<> {
        const bool was_ours = co_await guard.release();
        EXPECT_TRUE(was_ours);
        occupy();
    };
    EXPECT_TRUE(loop_.await(locks_.try_with_lock("k", {}, work)));
    EXPECT_TRUE(is_taken());
}

TEST_F(WithLock, lets_the_work_take_the_guard_away) {
    AsyncLockGuard kept;
    const Work work = [&](AsyncLockGuard& guard) {
        kept = std::move(guard);
        return yield();
    };
    EXPECT_TRUE(loop_.await(locks_.try_with_lock("k", {}, work)));
    EXPECT_TRUE(kept.held());
    EXPECT_TRUE(loop_.await(kept.release()));
}

TEST_F(WithLock, reports_a_failed_release_to_the_observer_and_repeats_it) {
    std::optional<Demoted> replica;
    const Work work = [&](AsyncLockGuard&) {
        replica.emplace(server_);
        return yield();
    };
    EXPECT_TRUE(loop_.await(locks_.try_with_lock("k", {.ttl = 5min}, work)));
    EXPECT_GE(observer_.count(Event::Kind::release_failed), 1U);
    replica.reset();
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(is_taken());
    EXPECT_EQ(observer_.held(), 0);
}

Task<> without_implicit_throw(Task<> task) {
    co_await asio::this_coro::throw_if_cancelled(false);
    co_await std::move(task);
}

TEST_F(WithLock, a_leader_does_not_stand_again_if_a_cancellation_has_met_its_loss) {
    bool winds_up = false;
    const Work lead = [&](AsyncLockGuard&) -> Task<> {
        ++runs_;
        co_await await_cancellation();
        winds_up = true;
        co_await await_cancellation();
    };
    const Job job = loop_.spawn(without_implicit_throw(locks_.run_as_leader("k", {.ttl = 1s}, lead)));
    ASSERT_TRUE(loop_.run_until([&] { return runs_ == 1; }));
    server_.command({"DEL", "lock:k"});
    ASSERT_TRUE(loop_.run_until([&] { return winds_up; }));
    job.cancel();
    EXPECT_TRUE(is_abort(thrown_by([&] { loop_.join(job); })));
    EXPECT_EQ(runs_, 1);
}

// ---- cancellation ----------------------------------------------------------------------------------------

TEST_F(WithLock, cancelled_while_it_waits_never_runs_the_work) {
    occupy();
    const Job job = loop_.spawn(locks_.with_lock("k", sleepy, count_));
    ASSERT_TRUE(queue_reaches(1));
    job.cancel();
    EXPECT_TRUE(is_abort(thrown_by([&] { loop_.join(job); })));
    EXPECT_TRUE(queue_reaches(0));
    EXPECT_EQ(runs_, 0);
}

TEST_F(WithLock, cancelled_in_the_work_ends_after_the_release) {
    const Job job = start(sleep_);
    server_.pause();
    job.cancel();
    loop_.run_for(50ms);
    EXPECT_FALSE(job.has_ended());
    server_.resume();
    EXPECT_TRUE(is_abort(thrown_by([&] { loop_.join(job); })));
    EXPECT_FALSE(is_taken());
}

TEST_F(WithLock, cancelled_in_the_release_keeps_the_result_of_the_work) {
    const Work work = [&](AsyncLockGuard&) {
        server_.pause();
        ++runs_;
        return yield();
    };
    Answer<bool, std::exception_ptr> answer;
    locks_.try_with_lock("k", {}, work, answer.cancellable());
    ASSERT_TRUE(loop_.run_until([&] { return runs_ == 1; }));
    loop_.run_ready();  // ends the work
    answer.signal.emit(Cancellation::terminal);
    server_.resume();
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_EQ(answer.value, true);
    EXPECT_FALSE(is_taken());
}

TEST_F(WithLock, passes_the_type_of_a_cancellation_on) {
    for (const Cancellation type : {Cancellation::terminal, Cancellation::partial, Cancellation::total}) {
        std::optional<Cancellation> seen;
        runs_ = 0;
        const Work work = [&](AsyncLockGuard&) {
            ++runs_;
            return store(await_cancellation(), seen);
        };
        Answer<bool, std::exception_ptr> answer;
        locks_.try_with_lock("k", {}, work, answer.cancellable());
        ASSERT_TRUE(loop_.run_until([&] { return runs_ == 1; }));
        answer.signal.emit(type);
        ASSERT_TRUE(loop_.ends(answer));
        EXPECT_EQ(seen, type);
    }
}

TEST_F(WithLock, misses_no_cancellation_between_two_handlers) {
    warm_up(locks_);
    // The last round cancels in the work. A delay of the loop only repeats a round.
    for (int steps = 0; runs_ == 0; ++steps) {
        const Job job =
            loop_.spawn(locks_.with_lock("k", {.wait_timeout = 1min, .hold_at_least = 1min}, sleep_));
        int left = steps;
        ASSERT_TRUE(loop_.run_until([&] { return left-- == 0; }));
        job.cancel();
        EXPECT_TRUE(is_abort(thrown_by([&] { loop_.join(job); }))) << steps;
        ASSERT_TRUE(loop_.runs_dry());
        // Work that has not begun must not keep others from doing it.
        ASSERT_EQ(is_taken(), runs_ != 0) << steps;
    }
}

// ---- loss ------------------------------------------------------------------------------------------------

TEST_F(WithLock, throws_a_loss_that_only_the_release_finds) {
    const Work work = [&](AsyncLockGuard&) {
        occupy();
        return yield();
    };
    const auto thrown = thrown_by<LeaseLost>([&] { loop_.await(locks_.with_lock("k", {}, work)); });
    EXPECT_TRUE(mentions(thrown.what(), "before the work was done"));
    EXPECT_TRUE(is_taken());
    server_.command({"DEL", "lock:k"});
    std::error_code error;
    EXPECT_FALSE(loop_.await(locks_.with_lock("k", {}, work, error)));
    EXPECT_EQ(error, Errc::lease_lost);
}

TEST_F(WithLock, throws_a_loss_although_the_cancelled_work_returns) {
    std::optional<Cancellation> seen;
    const Work work = [&](AsyncLockGuard&) {
        ++runs_;
        return store(await_cancellation(), seen);
    };
    const Job job = start(work, {.ttl = 1s, .wait_timeout = 1min, .auto_refresh = false});
    EXPECT_THROW(loop_.join(job), LeaseLost);
    EXPECT_EQ(seen, Cancellation::terminal);
}

TEST_F(WithLock, throws_the_loss_and_nests_the_exception_of_the_work) {
    const Work work = [&](AsyncLockGuard&) -> Task<> {
        ++runs_;
        occupy();
        co_await await_cancellation();
        throw std::domain_error("the work has failed");
    };
    try {
        loop_.join(start(work, {.ttl = 1s, .wait_timeout = 1min}));
        ADD_FAILURE() << "nothing was thrown";
    } catch (const LeaseLost& lost) {
        EXPECT_THROW(std::rethrow_if_nested(lost), std::domain_error);
    }
}

TEST_F(WithLock, a_leader_that_waits_on_a_channel_stands_again_after_a_loss_and_returns_at_shutdown) {
    const Work lead = [&](AsyncLockGuard&) {
        ++runs_;
        return wait_on_a_channel();
    };
    const Job job = loop_.spawn(locks_.run_as_leader("k", {.ttl = 1s}, lead));
    ASSERT_TRUE(loop_.run_until([&] { return runs_ == 1; }));
    server_.command({"DEL", "lock:k"});
    ASSERT_TRUE(loop_.run_until([&] { return runs_ >= 2; }));
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_NO_THROW(loop_.join(job));
}

TEST_F(WithLock, work_that_waits_on_a_channel_counts_as_cancelled_at_shutdown) {
    const Job job = start([&](AsyncLockGuard&) {
        ++runs_;
        return wait_on_a_channel();
    });
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_TRUE(is_abort(thrown_by([&] { loop_.join(job); })));
}

TEST_F(WithLock, cancels_the_work_for_a_loss_after_it_has_survived_a_cancellation) {
    const Work work = [&](AsyncLockGuard&) -> Task<> {
        ++runs_;
        co_await await_cancellation();
        occupy();
        co_await sleep_for(1h);
    };
    const Job job = start(work, {.ttl = 2s, .wait_timeout = 1min});
    job.cancel();
    EXPECT_THROW(loop_.join(job), LeaseLost);
}

TEST_F(WithLock, writes_no_line_for_the_loss_that_it_throws) {
    const CapturedErrors errors;
    AsyncDistributedLock unobserved{loop_.executor(), server_.url(), {.operation_timeout = 10s}};
    const auto lose = [&](bool goes_on) -> Task<> {
        server_.command({"FLUSHALL"});
        if (goes_on) co_await sleep_for(1h);
    };
    EXPECT_THROW(loop_.await(unobserved.with_lock("k", {}, lose(false))), LeaseLost);
    EXPECT_THROW(loop_.await(unobserved.with_lock_all({"a", "b"}, {}, lose(true))), LeaseLost);
    EXPECT_TRUE(loop_.await(unobserved.shutdown()));
    EXPECT_EQ(errors.text(), "");
}

TEST_F(WithLock, writes_a_line_for_the_failed_release_that_it_does_not_throw) {
    const CapturedErrors errors;
    AsyncDistributedLock unobserved = loop_.client(server_.url(), {});
    warm_up(unobserved);
    loop_.await(
        unobserved.with_lock("k", {.wait_timeout = 10s}, [&]() -> Task<> { co_return server_.kill(); }));
    EXPECT_TRUE(mentions(errors.text(), "may have lost \"lock:k\""));
}

}  // namespace kunci::test::on_loop::scoped
