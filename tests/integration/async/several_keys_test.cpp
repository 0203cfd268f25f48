// What only an event loop adds to several keys: work under the locks, handlers, a shutdown, and the end of the loop.
#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <functional>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test::on_loop::several_keys {

using WorkOnAll = std::function<Task<int>(AsyncMultiLockGuard&)>;

class AsyncSeveralKeys : public OneServer {
  protected:
    [[nodiscard]] bool becomes_empty() {
        return loop_.run_until([&] { return keys_on(server_) == 0; });
    }

    const std::vector<std::string> keys_{"k", "a", "b"};
    const AsyncLockOptions lasting_{.ttl = 5min, .wait_timeout = 5min, .hold_at_least = 5min};
    bool has_begun_ = false;
    const WorkOnAll seven_ = [this](AsyncMultiLockGuard& guard) -> Task<int> {
        EXPECT_TRUE(guard.held() && keys_on(server_) == 3);
        co_return 7;
    };
    const WorkOnAll sleep_ = [this](AsyncMultiLockGuard&) -> Task<int> {
        has_begun_ = true;
        co_await sleep_for(1h);
        co_return 0;
    };
};

TEST_F(AsyncSeveralKeys, are_held_around_the_work_in_each_form) {
    EXPECT_EQ(loop_.await(locks_.with_lock_all(keys_, {}, seven_)), 7);
    EXPECT_EQ(keys_on(server_), 0);
    Answer<int, std::exception_ptr> answer;
    locks_.with_lock_all(keys_, {}, seven_, answer.handler());
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_EQ(answer.value, 7);
    occupy();
    std::error_code error;
    EXPECT_FALSE(loop_.await(locks_.with_lock_all(keys_, {}, seven_, error)));
    EXPECT_EQ(error, Errc::lock_held);
    EXPECT_FALSE(loop_.await(locks_.try_with_lock_all(keys_, {}, seven_)));
}

TEST_F(AsyncSeveralKeys, cancel_the_work_when_one_is_lost) {
    std::optional<int> result;
    const Job job =
        loop_.spawn(store(locks_.with_lock_all(keys_, {.ttl = 1s, .wait_timeout = 1min}, sleep_), result));
    ASSERT_TRUE(loop_.run_until([&] { return has_begun_ || job.has_ended(); }));
    server_.command({"DEL", "lock:b"});
    EXPECT_TRUE(mentions(thrown_by<LeaseLost>([&] { loop_.join(job); }).what(), "lock:b"))
        << repeat_if_stalled(300ms);
    EXPECT_TRUE(becomes_empty());
}

TEST_F(AsyncSeveralKeys, leave_nothing_after_a_cancellation_at_any_step) {
    warm_up(locks_);
    for (int steps = 0;; ++steps) {
        Answer<AsyncMultiLockGuard> answer;
        locks_.lock_all(keys_, lasting_, answer.cancellable());
        for (int i = 0; i < steps && !answer.has_ended(); ++i) ASSERT_TRUE(loop_.step());
        if (answer.has_ended()) {
            EXPECT_TRUE(answer.value->held());
            break;
        }
        answer.signal.emit(Cancellation::terminal);
        ASSERT_TRUE(loop_.ends(answer));
        EXPECT_EQ(answer.error, Errc::cancelled);
        EXPECT_FALSE(answer.value->held());
        ASSERT_TRUE(loop_.runs_dry());
        ASSERT_TRUE(becomes_empty()) << steps;
    }
}

TEST_F(AsyncSeveralKeys, are_released_though_the_release_is_cancelled) {
    AsyncMultiLockGuard all = loop_.await(locks_.lock_all({"a", "b"}));
    EXPECT_EQ(keys_on(server_), 2);
    Answer<bool> answer;
    all.release(answer.cancellable());
    answer.signal.emit(Cancellation::terminal);
    EXPECT_FALSE(all.held());
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_EQ(answer.error, Errc::cancelled);
    EXPECT_TRUE(becomes_empty());
}

TEST_F(AsyncSeveralKeys, are_withdrawn_or_told_by_a_shutdown) {
    occupy();
    AsyncMultiLockGuard held = loop_.await(locks_.lock_all({"x", "y"}));
    const std::stop_token stop = held.stop_token();
    Answer<AsyncMultiLockGuard> waiter;
    locks_.lock_all(keys_, lasting_, waiter.handler());
    ASSERT_TRUE(queue_reaches(1));
    Answer<bool> shutdown;
    locks_.shutdown(shutdown.handler());
    ASSERT_TRUE(loop_.ends(waiter));
    EXPECT_EQ(waiter.error, Errc::cancelled);
    EXPECT_TRUE(stop.stop_requested() && !held.held());
    held = {};
    ASSERT_TRUE(loop_.ends(shutdown));
    EXPECT_FALSE(is_taken("a") || is_taken("b") || is_taken("x") || is_taken("y"));
    EXPECT_TRUE(is_abort(thrown_by([&] { return loop_.await(locks_.lock_all(keys_)); })));
}

TEST_F(AsyncSeveralKeys, are_withdrawn_at_the_end_of_the_loop) {
    occupy();
    Answer<AsyncMultiLockGuard> waiter;
    {
        Loop loop;
        AsyncDistributedLock locks = loop.client(server_.url(), observed());
        locks.lock_all(keys_, lasting_, waiter.handler());
        ASSERT_TRUE(loop.run_until([&] { return observer_.count(Event::Kind::waiting) != 0; }));
        EXPECT_TRUE(is_taken("a") && is_taken("b"));
    }
    EXPECT_FALSE(is_taken("a") || is_taken("b"));
}

}  // namespace kunci::test::on_loop::several_keys
