// A cancellation ends the waiting at once, and leaves no lock behind.
#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <array>
#include <optional>
#include <system_error>
#include <utility>

namespace kunci::test::on_loop::cancellation {

using AsyncCancellation = OneServer;

TEST_F(AsyncCancellation, of_a_wait_is_reported_in_each_form) {
    occupy();
    std::optional<AsyncLockGuard> unused;
    std::optional<MaybeGuard<AsyncLockGuard>> empty;
    std::error_code error;
    Answer<AsyncLockGuard> answer;
    const Job throwing = loop_.spawn(store(locks_.lock("k", sleepy), unused));
    const Job with_code = loop_.spawn(store(locks_.lock("k", sleepy, error), empty));
    locks_.lock("k", sleepy, answer.cancellable());
    ASSERT_TRUE(queue_reaches(1));

    answer.signal.emit(Cancellation::total);
    EXPECT_FALSE(answer.has_ended());
    throwing.cancel();
    with_code.cancel();
    const auto thrown = thrown_by([&] { loop_.join(throwing); });
    EXPECT_TRUE(is_abort(thrown));
    EXPECT_EQ(thrown.code(), Errc::cancelled);
    loop_.join(with_code);
    EXPECT_EQ(error, Errc::cancelled);
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_EQ(answer.error, Errc::cancelled);
    EXPECT_EQ(answer.error, std::errc::operation_canceled);
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_EQ(keys_on(server_), 1);
    EXPECT_EQ(observer_.count(Event::Kind::failed), 3U);
}

TEST_F(AsyncCancellation, of_an_acquire_in_flight_does_not_make_the_next_one_fail) {
    warm_up(locks_);
    for (int i = 0; i < 20; ++i) {
        Answer<AsyncLockGuard> cancelled;
        locks_.lock("k", {}, cancelled.cancellable());
        cancelled.signal.emit(Cancellation::terminal);
        ASSERT_TRUE(loop_.ends(cancelled));
        std::optional<AsyncLockGuard> next = loop_.await(locks_.try_lock("k"));
        ASSERT_TRUE(next) << i;
        loop_.await(next->release());
    }
}

TEST_F(AsyncCancellation, of_a_release_ends_only_the_wait_for_its_result) {
    AsyncLockGuard guard = loop_.await(locks_.lock("g", {.ttl = 5min}));
    LockToken token = loop_.await(locks_.acquire("t", {.ttl = 5min}));
    server_.pause();
    std::array<Answer<bool>, 2> answers;
    guard.release(answers[0].cancellable());
    locks_.release(token, answers[1].cancellable());
    for (auto& each : answers) {
        each.signal.emit(Cancellation::total);  // which promises that nothing has happened
        loop_.run_for(10ms);
        EXPECT_FALSE(each.has_ended());
        each.signal.emit(Cancellation::partial);
        ASSERT_TRUE(loop_.ends(each));
        EXPECT_EQ(each.error, Errc::cancelled);
    }
    EXPECT_FALSE(guard.held());
    server_.resume();
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_EQ(keys_on(server_), 0);
}

TEST_F(AsyncCancellation, of_a_refresh_leaves_the_token_as_it_was) {
    LockToken token = loop_.await(locks_.acquire("k"));
    const TimePoint end = token.valid_until();
    Answer<bool> answer;
    locks_.refresh(token, 10min, answer.cancellable());
    answer.signal.emit(Cancellation::terminal);
    ASSERT_TRUE(loop_.runs_dry());
    EXPECT_EQ(token.valid_until() == end, answer.error == Errc::cancelled);
    EXPECT_TRUE(loop_.await(locks_.release(token)));
}

TEST_F(AsyncCancellation, after_the_end_does_nothing) {
    Answer<AsyncLockGuard> answer;
    locks_.lock("k", {}, answer.cancellable());
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_FALSE(answer.signal.slot().has_handler());
    answer.signal.emit(Cancellation::terminal);
    EXPECT_TRUE(loop_.await(answer.value->release()));
}

/// Swallows a cancellation, so that the coroutine is already cancelled when it comes to `release`.
Task<> release_after_a_cancellation(Task<bool> release) {
    try {
        co_await sleep_for(1h);
    } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch): the next line throws again
    }
    co_await std::move(release);
}

TEST_F(AsyncCancellation, before_a_release_does_not_keep_the_lock) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k"));
    LockToken token = loop_.await(locks_.acquire("by-hand"));
    const std::array jobs{loop_.spawn(release_after_a_cancellation(guard.release())),
                          loop_.spawn(release_after_a_cancellation(locks_.release(token)))};
    loop_.run_for(10ms);
    EXPECT_TRUE(guard.held());
    for (const Job& each : jobs) {
        each.cancel();
        EXPECT_TRUE(is_abort(thrown_by([&] { loop_.join(each); })));
    }
    EXPECT_FALSE(guard.held());
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_EQ(keys_on(server_), 0);
}

TEST_F(AsyncCancellation, of_the_work_sets_the_error_code) {
    bool has_begun = false;
    const Work work = [&](AsyncLockGuard&) {
        has_begun = true;
        return sleep_for(1h);
    };
    std::error_code error;
    std::optional<bool> ran;
    const Job job = loop_.spawn(store(locks_.with_lock("k", {}, work, error), ran));
    ASSERT_TRUE(loop_.run_until([&] { return has_begun; }));
    job.cancel();
    loop_.join(job);
    EXPECT_EQ(error, Errc::cancelled);
    EXPECT_EQ(ran, false);
}

}  // namespace kunci::test::on_loop::cancellation
