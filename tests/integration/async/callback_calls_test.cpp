// The callback client: each callback runs once, with its result or the full error, and where the application wants it.
#include "callback_bench.hpp"
#include "support/lasting_keys.hpp"
#include "support/standard_error.hpp"

#include <memory>
#include <stop_token>
#include <thread>
#include <vector>

namespace kunci::test::with_callbacks::calls {

using CallbackCalls = CallbackBench;

TEST_F(CallbackCalls, give_a_guard_on_another_thread_and_release_it) {
    const Answer<CallbackLockGuard> locked;
    locks_->lock("k", {.fencing = true}, locked);
    EXPECT_FALSE(locked.error());
    EXPECT_EQ(locked.error().message(), "");
    EXPECT_NE(locked.thread(), std::this_thread::get_id());
    CallbackLockGuard guard = locked.take();
    EXPECT_TRUE(guard.held());
    EXPECT_TRUE(guard.fencing_token());
    EXPECT_EQ(server_.command({"GET", "lock:k"}).text(), guard.token().token());

    const Answer<bool> released;
    guard.release(released);
    guard = {};  // the result comes without it
    EXPECT_TRUE(released.take());
    EXPECT_FALSE(is_taken("k"));
    locks_.reset();
    EXPECT_EQ(locked.calls() + released.calls(), 2);
}

TEST_F(CallbackCalls, report_a_busy_lock_as_an_error_of_lock_and_as_no_guard_of_try_lock) {
    occupy("k");
    const Answer<CallbackLockGuard> locked;
    locks_->lock("k", {}, locked);
    const CallbackError error = locked.take_error();
    EXPECT_TRUE(error == Errc::lock_held && error != Errc::cancelled);
    EXPECT_TRUE(mentions(error.message(), "lock:k"));
    EXPECT_GT(thrown_by<LockAcquisitionFailed>([&] { error.rethrow(); }).holder_ttl(), 1min);
    EXPECT_FALSE(locked.take().held());

    const Answer<std::optional<CallbackLockGuard>> tried;
    locks_->try_lock("k", {}, tried);
    EXPECT_FALSE(tried.error());
    EXPECT_FALSE(tried.take());
}

TEST_F(CallbackCalls, refuse_an_empty_callback_and_do_not_start) {
    const std::function<void(const CallbackError&, CallbackLockGuard)> empty;
    EXPECT_TRUE(mentions(words_of_refusal([&] { locks_->lock("k", {}, empty); }), "the callback is empty"));
    CallbackLockGuard guard = lock("k", {.ttl = 5min});
    void (*const null)(const CallbackError&, bool) = nullptr;
    EXPECT_THROW(guard.release(null), std::invalid_argument);
    EXPECT_TRUE(guard.held());
}

TEST_F(CallbackCalls, work_on_a_client_that_was_made_from_urls) {
    locks_.emplace(server_.url(), ClientOptions{.key_prefix = "lock:one:", .operation_timeout = 10s},
                   loop_.post());
    const Answer<std::optional<LockToken>> acquired;
    locks_->acquire("k", lasting, acquired);
    loop_.run_one();
    EXPECT_TRUE(acquired.take() && is_taken("one:k"));

    const RedisServer second;
    const RedisServer third;
    locks_.emplace(server_.url() + ' ' + second.url() + ' ' + third.url());
    server_.kill();
    EXPECT_TRUE(lock("k").held());
    EXPECT_TRUE(mentions(words_of_refusal([] { const CallbackLockClient none{""}; }), "is empty"));
    EXPECT_THROW((CallbackLockClient{second.url(), {.min_uptime = -1s}}), std::invalid_argument);
}

TEST_F(CallbackCalls, report_the_words_of_the_server) {
    server_.command({"CONFIG", "SET", "maxmemory", "1"});
    const Answer<std::optional<CallbackLockGuard>> tried;
    locks_->try_lock("k", {}, tried);
    const CallbackError error = tried.take_error();
    EXPECT_TRUE(mentions(error.message(), "maxmemory"));
    EXPECT_EQ(thrown_by<ServerError>([&] { error.rethrow(); }).code_word(), "OOM");
}

TEST_F(CallbackCalls, report_an_invalid_argument_to_the_callback_and_not_inside_the_call) {
    const auto expect_refusal = [](const auto& answer, const char* words) {
        const CallbackError error = answer.take_error();
        EXPECT_EQ(error.code(), std::errc::invalid_argument);
        EXPECT_TRUE(mentions(words_of_refusal([&] { error.rethrow(); }), words));
        EXPECT_NE(answer.thread(), std::this_thread::get_id());
    };
    std::stop_source stopped;
    stopped.request_stop();
    const Answer<CallbackLockGuard> bad_key;
    locks_->lock("", {}, stopped.get_token(), bad_key);
    expect_refusal(bad_key, "key");
    const Answer<std::optional<CallbackLockGuard>> bad_option;
    locks_->try_lock("k", {.ttl = 0s}, bad_option);
    expect_refusal(bad_option, "ttl");
    const Answer<CallbackMultiLockGuard> no_keys;
    locks_->lock_all({}, {}, no_keys);
    expect_refusal(no_keys, "keys");
    const Answer<bool> bad_ttl;
    locks_->refresh(lock("k").token(), -1s, bad_ttl);
    expect_refusal(bad_ttl, "ttl");
    const Answer<std::optional<LockHolders>> bad_query;
    locks_->holders("", bad_query);
    expect_refusal(bad_query, "key");
}

TEST_F(CallbackCalls, take_a_callback_that_owns_a_guard_and_destroy_it_afterwards) {
    const Answer<CallbackLockGuard> second;
    locks_->lock("second", lasting,
                 [first = lock("first"), second](CallbackError error, CallbackLockGuard guard) {
                     EXPECT_TRUE(first.held());
                     second(std::move(error), std::move(guard));
                 });
    EXPECT_TRUE(second.take().held());
    EXPECT_TRUE(is_freed("first"));
}

TEST_F(CallbackCalls, update_a_token_only_through_a_reference_wrapper) {
    const Answer<std::optional<LockToken>> acquired;
    locks_->acquire("k", {.ttl = 1min}, acquired);
    LockToken token = acquired.take().value();
    const TimePoint first_end = token.valid_until();
    const Answer<bool> of_copy;
    locks_->refresh(token, 1h, of_copy);
    EXPECT_TRUE(of_copy.take());
    EXPECT_EQ(token.valid_until(), first_end);
    const Answer<bool> in_place;
    locks_->refresh(std::ref(token), 1h, in_place);
    EXPECT_TRUE(in_place.take());
    EXPECT_GT(token.valid_until(), first_end + 30min);

    const Answer<bool> released;
    locks_->release(LockToken{token}, released);
    EXPECT_TRUE(released.take());
    EXPECT_FALSE(is_taken("k"));
}

TEST_F(CallbackCalls, tell_who_holds_a_lock) {
    const CallbackLockGuard guard = lock("k");
    const Answer<std::optional<LockHolders>> asked;
    locks_->holders("k", asked);
    EXPECT_EQ(asked.take().value().count, 1U);
}

TEST_F(CallbackCalls, of_an_empty_guard_end_inside_the_call) {
    const Answer<bool> released;
    CallbackLockGuard{}.release(released);
    ASSERT_EQ(released.calls(), 1);
    EXPECT_FALSE(released.error());
    EXPECT_FALSE(released.take());
}

#if KUNCI_TEST_CAN_FORK_AMONG_THREADS()
TEST_F(CallbackCalls, in_a_forked_child_fail_inside_the_call) {
    const CallbackLockGuard guard = lock("k");
    EXPECT_TRUE(holds_in_child([&] {
        const Answer<CallbackLockGuard> locked;
        locks_->lock("other", {}, locked);
        locks_.reset();
        return locked.calls() == 1 && locked.error().code() == Errc::misconfigured;
    }));
    EXPECT_TRUE(lock("other").held());
}
#endif

TEST_F(CallbackCalls, that_wait_take_no_threads) {
    occupy("k");
    const Answer<CallbackLockGuard> all;
    locks_->lock("k", lasting, all);
    ASSERT_TRUE(has_waiters("k"));
    const std::size_t threads = threads_of_this_process();
    for (int i = 0; i < 1000; ++i) locks_->lock("k", lasting, all);
    EXPECT_TRUE(lock("unrelated").held());
    EXPECT_LE(threads_of_this_process(), threads);
    EXPECT_EQ(all.calls(), 0);
}

// ---- cancelling -------------------------------------------------------------------------------------------

using CallbackStop = CallbackBench;

TEST_F(CallbackStop, before_the_call_sends_nothing) {
    std::stop_source cancel;
    cancel.request_stop();
    const Answer<CallbackLockGuard> locked;
    locks_->lock("k", lasting, cancel.get_token(), locked);
    EXPECT_EQ(locked.error().code(), Errc::cancelled);
    locks_.reset();
    EXPECT_EQ(server_.executed("set") + server_.executed("evalsha"), 0U);
}

TEST_F(CallbackStop, ends_a_wait_and_says_why) {
    occupy("k");
    std::stop_source cancel;
    const Answer<CallbackLockGuard> locked;
    locks_->lock("k", lasting, cancel.get_token(), locked);
    ASSERT_TRUE(has_waiters("k"));
    cancel.request_stop();
    const CallbackError error = locked.take_error();
    EXPECT_STREQ(thrown_by<WaitCancelled>([&] { error.rethrow(); }).what(),
                 "kunci: gave up waiting for the lock \"k\", because a stop was requested");
}

TEST_F(CallbackStop, frees_a_grant_that_waits_for_its_callback) {
    make_client(loop_.post());
    std::stop_source cancel;
    const Answer<CallbackLockGuard> locked;
    locks_->lock("k", {.ttl = 5min, .hold_at_least = 5min}, cancel.get_token(), locked);
    const std::function<void()> posted = loop_.take();
    EXPECT_TRUE(is_taken("k"));
    cancel.request_stop();
    EXPECT_TRUE(is_freed("k"));
    posted();
    EXPECT_EQ(locked.error().code(), Errc::cancelled);
    EXPECT_FALSE(locked.take().held());
}

TEST_F(CallbackStop, leaves_a_guard_alone_that_the_callback_has_got) {
    std::stop_source cancel;
    const Answer<CallbackLockGuard> locked;
    locks_->lock("k", lasting, cancel.get_token(),
                 [&cancel, locked](CallbackError error, CallbackLockGuard guard) {
                     cancel.request_stop();
                     locked(std::move(error), std::move(guard));
                 });
    CallbackLockGuard guard = locked.take();
    const Answer<bool> released;
    guard.release(released);
    EXPECT_TRUE(released.take());
}

TEST_F(CallbackStop, and_the_destructor_race_with_the_grants_of_many_threads) {
    constexpr std::size_t threads = 4;
    constexpr std::size_t each = 500;
    std::vector<std::atomic<int>> calls(threads * each);
    const auto call_many = [&](std::size_t first) {
        std::stop_source before;
        for (std::size_t i = first; i < first + each; ++i) {
            std::stop_source cancel;
            locks_->lock(std::to_string(i % 50), lasting, cancel.get_token(),
                         [&calls, i](const CallbackError& error, const CallbackLockGuard& guard) {
                             EXPECT_TRUE(guard.held() ? !error : error.code() == Errc::cancelled);
                             ++calls[i];
                         });
            if (i % 3 != 0) before.request_stop();
            before = cancel;
        }
    };
    {
        std::vector<std::jthread> callers;
        for (std::size_t i = 0; i < threads; ++i) callers.emplace_back(call_many, i * each);
    }
    locks_.reset();
    for (const std::atomic<int>& count : calls) ASSERT_EQ(count, 1);
    EXPECT_TRUE(lasting_keys(server_, "lock:*").empty());
}

// ---- on the application's own loop ------------------------------------------------------------------------

using CallbackPost = CallbackBench;

TEST_F(CallbackPost, runs_the_callback_in_the_loop_and_only_once) {
    make_client(loop_.post());
    const Answer<CallbackLockGuard> locked;
    locks_->lock("k", lasting, locked);
    const std::function<void()> posted = loop_.take();
    EXPECT_EQ(locked.calls(), 0);
    posted();
    posted();
    EXPECT_EQ(locked.calls(), 1);
    EXPECT_EQ(locked.thread(), std::this_thread::get_id());
    EXPECT_TRUE(locked.take().held());
}

TEST_F(CallbackPost, gives_no_lock_that_is_lost_or_has_expired_while_it_was_posted) {
    const CapturedErrors errors;
    make_client(loop_.post());
    const Answer<std::optional<CallbackLockGuard>> expired;
    locks_->try_lock("expired", {.ttl = 200ms, .wait_timeout = 10s, .auto_refresh = false}, expired);
    const Answer<std::optional<LockToken>> token;
    locks_->acquire("token", {.ttl = 200ms, .wait_timeout = 10s}, token);
    const Answer<CallbackMultiLockGuard> both;
    locks_->lock_all({"a", "b"}, {.ttl = 200ms, .wait_timeout = 10s, .auto_refresh = false}, both);
    const std::vector<std::function<void()>> posted{loop_.take(), loop_.take(), loop_.take()};
    ASSERT_TRUE(is_freed("expired") && is_freed("token") && is_freed("a"));
    for (const auto& each : posted) each();
    const auto expect_loss = [](const auto& answer, const char* key) {
        EXPECT_TRUE(mentions(thrown_by<LeaseLost>([&] { answer.error().rethrow(); }).what(), key));
        EXPECT_EQ(answer.error().code(), Errc::lease_lost);
    };
    expect_loss(expired, "lock:expired");
    expect_loss(token, "lock:token");
    expect_loss(both, "lock:");
    EXPECT_FALSE(expired.take() || token.take() || both.take().held());
    EXPECT_EQ(errors.text(), "");  // the callbacks have heard of it
}

TEST_F(CallbackPost, that_drops_the_function_frees_the_lock_and_the_callback) {
    make_client(loop_.post());
    auto captured = std::make_shared<int>();
    const std::weak_ptr<int> watched = captured;
    locks_->lock("k", lasting, [kept = std::move(captured)](const CallbackError&, const CallbackLockGuard&) {
        ADD_FAILURE() << "the loop has not called it";
    });
    static_cast<void>(loop_.take());
    EXPECT_TRUE(is_freed("k"));
    EXPECT_TRUE(poll_until([&] { return watched.expired(); }, in_the_end));
}

TEST_F(CallbackPost, passes_an_exception_of_the_callback_to_the_loop_and_releases) {
    make_client(loop_.post());
    locks_->lock("k", lasting,
                 [](const CallbackError&, const CallbackLockGuard&) { throw std::domain_error{"work"}; });
    EXPECT_THROW(loop_.run_one(), std::domain_error);
    EXPECT_TRUE(is_freed("k"));
}

}  // namespace kunci::test::with_callbacks::calls
