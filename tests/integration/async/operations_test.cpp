// Each operation in its three forms: throwing, with an error code, and with a completion token.
#include "event_loop.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <future>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::test::on_loop::operations {

using AsyncOperations = OneServer;
using Kind = Event::Kind;

TEST_F(AsyncOperations, lock_gives_a_guard_that_holds_until_its_release) {
    const TimePoint before = locks_.now();
    AsyncLockGuard guard = loop_.await(locks_.lock("k", {.ttl = 1min}));
    EXPECT_TRUE(guard.held());
    EXPECT_GT(guard.valid_until(), before + 53s);
    EXPECT_LT(guard.remaining(), 1min);
    EXPECT_EQ(guard.fencing_token(), FencingToken{});
    EXPECT_EQ(server_.command({"GET", "lock:k"}).text(), guard.token().token());
    const std::stop_token lost = guard.stop_token();

    EXPECT_TRUE(loop_.await(guard.release()));
    EXPECT_FALSE(guard.held());
    EXPECT_FALSE(is_taken());
    EXPECT_FALSE(loop_.await(guard.release()));
    EXPECT_FALSE(lost.stop_requested());
}

TEST_F(AsyncOperations, a_held_lock_throws_what_the_blocking_client_throws) {
    occupy();
    try {
        static_cast<void>(loop_.await(locks_.lock("k")));
        ADD_FAILURE() << "the lock was granted twice";
    } catch (const LockAcquisitionFailed& failure) {
        EXPECT_EQ(failure.attempts(), 1U);
        EXPECT_GT(failure.holder_ttl().value_or(0ms), 30s);
    }
    server_.command({"PERSIST", "lock:k"});  // the texts then have no time in them
    Locks blocking = client(server_);
    const auto expected = thrown_by([&] { static_cast<void>(blocking.lock("k")); });
    EXPECT_STREQ(thrown_by<LockAcquisitionFailed>([&] { return loop_.await(locks_.lock("k")); }).what(),
                 expected.what());
    EXPECT_STREQ(thrown_by<LockAcquisitionFailed>([&] { loop_.await(locks_.acquire("k")); }).what(),
                 expected.what());
}

TEST_F(AsyncOperations, a_held_lock_sets_the_code_unless_it_was_only_tried) {
    occupy();
    std::error_code error;
    EXPECT_FALSE(loop_.await(locks_.lock("k", {}, error)).was_free());
    EXPECT_EQ(error, Errc::lock_held);
    EXPECT_FALSE(loop_.await(locks_.try_lock("k", {}, error)).was_free());
    EXPECT_FALSE(error);
    EXPECT_FALSE(loop_.await(locks_.acquire("k", {}, error)));
    EXPECT_EQ(error, Errc::lock_held);
    EXPECT_FALSE(loop_.await(locks_.try_acquire("k", {}, error)));
    EXPECT_FALSE(error);
    EXPECT_FALSE(loop_.await(locks_.try_lock("k")).was_free());
    EXPECT_FALSE(loop_.await(locks_.try_acquire("k")));
}

TEST_F(AsyncOperations, a_success_clears_the_code) {
    std::error_code error;
    const auto stale = [&]() -> std::error_code& { return error = make_error_code(Errc::no_answer); };
    std::optional<AsyncLockGuard> guard = loop_.await(locks_.lock("k", {}, stale()));
    ASSERT_TRUE(guard && !error);
    EXPECT_TRUE(loop_.await(guard->release(stale())) && !error);
    std::optional<LockToken> token = loop_.await(locks_.acquire("k", {}, stale()));
    ASSERT_TRUE(token && !error);
    EXPECT_TRUE(loop_.await(locks_.refresh(*token, 1min, stale())) && !error);
    EXPECT_TRUE(loop_.await(locks_.release(*token, stale())) && !error);
}

TEST_F(AsyncOperations, a_server_error_is_a_failure_in_every_form) {
    LockToken token = loop_.await(locks_.acquire("t"));
    AsyncLockGuard guard = loop_.await(locks_.lock("g"));
    const Demoted replica{server_};
    Locks blocking = client(server_);
    EXPECT_STREQ(thrown_by<ServerError>([&] { return loop_.await(locks_.try_lock("k")); }).what(),
                 thrown_by([&] { static_cast<void>(blocking.try_lock("k")); }).what());
    EXPECT_EQ(thrown_by<ServerError>([&] { loop_.await(locks_.refresh(token, 1min)); }).code(),
              Errc::read_only);
    EXPECT_EQ(thrown_by<ServerError>([&] { loop_.await(guard.release()); }).code(), Errc::read_only);
    std::error_code error;
    EXPECT_FALSE(loop_.await(locks_.release(token, error)));
    EXPECT_EQ(error, Errc::read_only);
    Answer<AsyncLockGuard> answer;
    locks_.lock("k", {}, answer.handler());
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_EQ(answer.error, Errc::read_only);
    EXPECT_FALSE(answer.value->held());
}

TEST_F(AsyncOperations, no_handler_runs_inside_the_call) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k"));
    LockToken spent = loop_.await(locks_.acquire("t"));
    loop_.await(guard.release());
    loop_.await(locks_.release(spent));
    // Only the first of these needs the server. On the loop's thread, the others could complete at once.
    Answer<std::optional<AsyncLockGuard>> tried;
    Answer<bool> released;
    Answer<bool> refreshed;
    post(loop_.executor(), [&] {
        guard.release(released.handler());
        locks_.refresh(spent, 1s, refreshed.handler());
        locks_.try_lock("k", {}, tried.handler());
        EXPECT_FALSE(released.has_ended() || refreshed.has_ended() || tried.has_ended());
    });
    ASSERT_TRUE(loop_.ends(tried) && loop_.ends(released) && loop_.ends(refreshed));
    EXPECT_TRUE(tried.value->has_value());
    EXPECT_EQ(released.value, false);
    EXPECT_EQ(refreshed.value, false);
}

TEST_F(AsyncOperations, callbacks_get_a_token_and_release_it) {
    Answer<std::optional<LockToken>> acquired;
    Answer<std::optional<LockToken>> tried;
    std::string key = "k";
    locks_.acquire(key, {}, acquired.handler());
    key = "the key was copied";
    ASSERT_TRUE(loop_.ends(acquired) && *acquired.value);
    locks_.try_acquire("k", {}, tried.handler());
    ASSERT_TRUE(loop_.ends(tried));
    EXPECT_FALSE(tried.error || *tried.value);
    Answer<bool> released;
    locks_.release(**acquired.value, released.handler());
    ASSERT_TRUE(loop_.ends(released));
    EXPECT_EQ(released.value, true);
    EXPECT_EQ(keys_on(server_), 0);
}

TEST_F(AsyncOperations, a_future_has_the_guard_or_throws_the_code) {
    std::future<AsyncLockGuard> first = locks_.lock("k", {}, use_future);
    ASSERT_TRUE(loop_.run_until([&] { return first.wait_for(0s) == std::future_status::ready; }));
    const std::shared_future<AsyncLockGuard> second = locks_.lock("k", {}, use_future);
    ASSERT_TRUE(loop_.run_until([&] { return second.wait_for(0s) == std::future_status::ready; }));
    EXPECT_TRUE(first.get().held());
    EXPECT_EQ(thrown_by([&] { static_cast<void>(second.get()); }).code(), Errc::lock_held);
}

TEST_F(AsyncOperations, a_deferred_or_unawaited_operation_has_not_begun) {
    auto later = locks_.lock(std::string{"k"}, {}, deferred);
    static_cast<void>(locks_.lock("never awaited"));
    ASSERT_TRUE(loop_.runs_dry());
    EXPECT_EQ(keys_on(server_), 0);
    Answer<AsyncLockGuard> answer;
    std::move(later)(answer.handler());
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_TRUE(answer.value->held() && is_taken());
}

TEST_F(AsyncOperations, a_handler_runs_on_its_own_executor_and_keeps_that_busy) {
    Loop other;
    const auto strand = make_strand(other.executor());
    bool is_held = false;
    locks_.lock("k", {}, bind_executor(strand, [&](std::error_code, AsyncLockGuard guard) {
                    EXPECT_TRUE(strand.running_in_this_thread());
                    is_held = guard.held();
                }));
    EXPECT_FALSE(other.runs_dry(20ms));
    ASSERT_TRUE(observes(Kind::acquired));
    EXPECT_FALSE(is_held);
    EXPECT_TRUE(other.runs_dry());
    EXPECT_TRUE(is_held);
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(is_taken());
}

TEST_F(AsyncOperations, a_token_is_updated_unless_it_is_const) {
    LockToken token = loop_.await(locks_.acquire("k", {.ttl = 1min}));
    const TimePoint first_end = token.valid_until();
    EXPECT_TRUE(loop_.await(locks_.refresh(std::as_const(token), 10min)));
    EXPECT_GT(ttl_left(), 9min);
    EXPECT_EQ(token.valid_until(), first_end);
    EXPECT_TRUE(loop_.await(locks_.refresh(token, 20min)));
    EXPECT_GT(token.valid_until(), first_end + 17min);

    EXPECT_TRUE(loop_.await(locks_.release(token)));
    EXPECT_EQ(token.valid_until(), TimePoint::min());
    EXPECT_FALSE(loop_.await(locks_.refresh(token, 1min)));
    EXPECT_FALSE(is_taken());
}

TEST_F(AsyncOperations, a_token_of_a_blocking_client_works_and_a_wrong_one_does_not) {
    Locks blocking = client(server_);
    const LockToken token = blocking.acquire("k");
    EXPECT_FALSE(loop_.await(locks_.refresh(LockToken{token.key(), "wrong"}, 1min)));
    EXPECT_FALSE(loop_.await(locks_.release(LockToken{token.key(), "wrong"})));
    EXPECT_TRUE(is_taken());
    EXPECT_TRUE(loop_.await(locks_.release(LockToken{token.key(), token.token()})));
    EXPECT_FALSE(is_taken());
}

TEST_F(AsyncOperations, a_release_leaves_the_key_for_the_least_hold) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", {.ttl = 30s, .hold_at_least = 10min}));
    EXPECT_TRUE(loop_.await(guard.release()));
    EXPECT_GT(ttl_left(), 9min);
    EXPECT_TRUE(loop_.runs_dry());
}

TEST_F(AsyncOperations, an_invalid_argument_throws_from_the_call_in_every_form) {
    std::error_code error;
    Answer<AsyncLockGuard> answer;
    LockToken token{"lock:k", "secret"};
    const Work work;
    EXPECT_THROW(static_cast<void>(locks_.lock("")), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(locks_.try_lock("k", {.ttl = 0s}, error)), std::invalid_argument);
    EXPECT_THROW(locks_.lock("k", {.retry_interval = 0s}, answer.handler()), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(locks_.acquire("k", {.hold_at_least = -1s})), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(locks_.with_lock("k", {.max_hold = 0s}, work)), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(locks_.refresh(token, 0s)), std::invalid_argument);
    EXPECT_THROW(locks_.validate("", {}), std::invalid_argument);
    EXPECT_THROW(static_cast<void>(loop_.client(server_.url(), {.drift_factor = 1})), std::invalid_argument);
    EXPECT_THROW((AsyncDistributedLock{Executor{}, HiredisConnection{server_.url()}}), std::invalid_argument);
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(error || answer.has_ended());
    EXPECT_EQ(server_.executed("set"), 0U);
}

TEST_F(AsyncOperations, an_empty_guard_holds_nothing) {
    AsyncLockGuard empty;
    EXPECT_FALSE(empty.held() || empty.stop_token().stop_possible());
    EXPECT_EQ(empty.remaining(), 0s);
    EXPECT_EQ(empty.valid_until(), TimePoint::min());
    EXPECT_EQ(empty.fencing_token(), FencingToken{});
    EXPECT_FALSE(loop_.await(empty.release()));
    std::error_code error = make_error_code(Errc::no_answer);
    EXPECT_FALSE(loop_.await(empty.release(error)) || error);
}

TEST_F(AsyncOperations, the_guard_of_a_failed_lock_calls_back_on_the_loop) {
    occupy();
    Answer<AsyncLockGuard> failed;
    locks_.lock("k", {}, failed.handler());
    ASSERT_TRUE(loop_.ends(failed));
    const auto caller = std::make_shared<std::atomic<std::thread::id>>();
    const std::function<void(std::error_code, bool)> note = [caller](std::error_code, bool) {
        *caller = std::this_thread::get_id();
    };
    failed.value->release(note);
    ASSERT_TRUE(loop_.run_until([&] { return caller->load() != std::thread::id{}; }));
    EXPECT_EQ(caller->load(), std::this_thread::get_id());
}

TEST_F(AsyncOperations, an_assignment_gives_up_the_lock_that_the_guard_had) {
    AsyncLockGuard guard = loop_.await(locks_.lock("old"));
    guard = loop_.await(locks_.lock("new"));
    EXPECT_TRUE(loop_.run_until([&] { return !is_taken("old"); }));
    EXPECT_TRUE(guard.held() && is_taken("new"));
}

TEST_F(AsyncOperations, of_two_releases_at_once_the_first_succeeds) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k"));
    Answer<bool> first;
    Answer<bool> second;
    guard.release(first.handler());
    guard.release(second.handler());
    guard = {};
    ASSERT_TRUE(loop_.ends(first) && loop_.ends(second));
    EXPECT_EQ(first.value, true);
    EXPECT_EQ(second.value, false);
}

TEST_F(AsyncOperations, the_observer_hears_of_each_step_before_the_caller) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", {.ttl = 5min}));
    EXPECT_EQ(observer_.count(Kind::acquired), 1U);
    EXPECT_FALSE(loop_.await(locks_.try_lock("k", {.wait_timeout = 200ms})).was_free());
    loop_.await(guard.release());
    std::vector<Kind> kinds;
    for (const auto& seen : observer_.seen()) {
        EXPECT_EQ(seen.key, "lock:k");
        if (seen.event.kind != Kind::waiting && seen.event.kind != Kind::trouble)
            kinds.push_back(seen.event.kind);
    }
    EXPECT_EQ(kinds, (std::vector{Kind::acquired, Kind::refused, Kind::released}));
    EXPECT_EQ(observer_.count(Kind::waiting), 1U) << repeat_if_stalled(50ms);
}

}  // namespace kunci::test::on_loop::operations
