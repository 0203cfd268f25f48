// The calls of the callback client in a coroutine that knows nothing of kunci or Asio.
#include "callback_bench.hpp"

#include <coroutine>
#include <exception>
#include <limits>
#include <stop_token>
#include <thread>
#include <vector>

namespace kunci::test::with_callbacks::coroutines {

/// A coroutine that starts at once, and that its owner destroys wherever it stands.
class Job {
  public:
    struct promise_type {
        Job get_return_object() { return Job{std::coroutine_handle<promise_type>::from_promise(*this)}; }
        static std::suspend_never initial_suspend() { return {}; }
        static std::suspend_always final_suspend() noexcept { return {}; }
        static void return_void() {}
        void unhandled_exception() { thrown = std::current_exception(); }

        std::exception_ptr thrown;
    };

    Job(Job&& other) noexcept : handle_{std::exchange(other.handle_, {})} {}
    ~Job() {
        if (handle_) handle_.destroy();
    }

    /// Throws what the coroutine has thrown.
    void finish_on(OwnLoop& loop) const {
        while (!handle_.done()) loop.run_one();
        if (handle_.promise().thrown) std::rethrow_exception(handle_.promise().thrown);
    }

  private:
    explicit Job(std::coroutine_handle<promise_type> handle) : handle_{handle} {}

    std::coroutine_handle<promise_type> handle_;
};

Job use_each_call(CallbackLockClient& locks, std::vector<bool>& checks) {
    const std::thread::id home = std::this_thread::get_id();
    CallbackLockGuard guard = co_await locks.lock("k", {.ttl = 5min});
    checks.push_back(guard.held() && std::this_thread::get_id() == home);
    const std::optional<CallbackLockGuard> second = co_await locks.try_lock("k");
    checks.push_back(!second);
    const LockHolders who = co_await locks.holders("k");
    checks.push_back(who.count == 1);
    checks.push_back(co_await guard.release());

    const std::vector<std::string> keys{"a", "b"};
    CallbackMultiLockGuard both = co_await locks.lock_all(keys, {.fencing = true});
    checks.push_back(static_cast<bool>(both.fencing_token("b")));
    checks.push_back(co_await both.release());

    LockToken token = co_await locks.acquire("token");
    const bool is_held = co_await locks.refresh(std::ref(token), 1h);
    checks.push_back(is_held && token.valid_until() > SteadyClock::now() + 30min);
    checks.push_back(co_await locks.release(token));

    CallbackLockGuard empty;
    const bool was_held = co_await empty.release();
    checks.push_back(!was_held);
}

Job hold(CallbackLockClient& locks, std::string key, std::stop_token cancel = {}) {
    const CallbackLockGuard guard = co_await locks.lock(key, {.ttl = 5min, .wait_timeout = 10min}, cancel);
    co_await std::suspend_always{};
}

Job try_for_ever(CallbackLockClient& locks, int& failures) {
    while (true) {
        try {
            const CallbackLockGuard guard = co_await locks.lock("k", lasting);
        } catch (const Error&) {
            ++failures;
        }
    }
}

Job hold_and_try_for_ever(CallbackLockClient& locks) {
    const CallbackLockGuard held = co_await locks.lock("held", lasting);
    int failures = 0;
    const Job inner = try_for_ever(locks, failures);
    co_await std::suspend_always{};
}

/// Holds two locks and waits for a third. Then it repeats the release of each, until that has succeeded or has failed
/// `tries` times.
Job wait_and_clean_up(CallbackLockClient& locks, int tries, bool& has_ended) {
    std::vector<CallbackLockGuard> guards;
    for (const char* key : {"a", "b", "k"}) {
        try {
            guards.push_back(co_await locks.lock(key, lasting));
        } catch (const WaitCancelled&) {
            break;
        }
    }
    for (CallbackLockGuard& each : guards) {
        for (int failures = 0; failures < tries;) {
            try {
                co_await each.release();
                break;
            } catch (const WaitCancelled&) {
                ++failures;
            }
        }
    }
    has_ended = true;
}

template <typename Call>
Job await_later(Call call) {
    static_cast<void>(co_await std::move(call));
}

class CallbackCoroutines : public CallbackBench {
  protected:
    CallbackCoroutines() { make_client(loop_.post()); }
};

TEST_F(CallbackCoroutines, await_each_call_and_resume_in_their_own_loop) {
    std::vector<bool> checks;
    use_each_call(*locks_, checks).finish_on(loop_);
    EXPECT_EQ(checks, std::vector<bool>(9, true));
    EXPECT_TRUE(server_.command({"KEYS", "lock:*"}).elements().empty());
}

TEST_F(CallbackCoroutines, get_a_failure_as_an_exception) {
    EXPECT_THROW(hold(*locks_, "").finish_on(loop_), std::invalid_argument);
    occupy("k");
    std::stop_source cancel;
    const Job cancelled = hold(*locks_, "k", cancel.get_token());
    cancel.request_stop();
    EXPECT_THROW(cancelled.finish_on(loop_), WaitCancelled);
    const Job left_behind = hold(*locks_, "k");
    locks_.reset();
    EXPECT_THROW(left_behind.finish_on(loop_), WaitCancelled);
}

TEST_F(CallbackCoroutines, are_cancelled_if_the_client_ends_between_the_call_and_the_co_await) {
    auto call = locks_->lock("k");
    locks_.reset();
    EXPECT_THROW(await_later(std::move(call)).finish_on(loop_), WaitCancelled);
}

TEST_F(CallbackCoroutines, that_always_try_again_do_not_keep_the_destructor) {
    make_client();
    occupy("k");
    int failures = 0;
    const Job job = try_for_ever(*locks_, failures);
    locks_.reset();
    EXPECT_EQ(failures, 1 + 1000);
}

TEST_F(CallbackCoroutines, that_the_destructor_never_resumes_cost_no_guard_its_lock) {
    make_client();
    occupy("k");
    const CallbackLockGuard other = lock("other", {.ttl = 3s, .wait_timeout = 10s});
    std::optional job{hold_and_try_for_ever(*locks_)};
    ASSERT_TRUE(has_waiters("k"));
    locks_.reset();
    const TimePoint first_end = other.valid_until();
    EXPECT_TRUE(poll_until([&] { return other.valid_until() > first_end; }, in_the_end))
        << repeat_if_stalled(1s);
    EXPECT_TRUE(is_taken("held"));
    job.reset();
    EXPECT_TRUE(is_freed("held"));
}

TEST_F(CallbackCoroutines, that_clean_up_at_the_end_of_the_client_leave_other_guards_alone) {
    make_client();
    occupy("k");
    const CallbackLockGuard other = lock("other");
    bool has_ended = false;
    const Job job = wait_and_clean_up(*locks_, 300, has_ended);
    ASSERT_TRUE(has_waiters("k"));
    locks_.reset();
    EXPECT_TRUE(has_ended);
    EXPECT_TRUE(is_freed("a") && is_freed("b"));
    EXPECT_TRUE(other.held());
}

TEST_F(CallbackCoroutines, that_repeat_a_release_for_ever_do_not_keep_the_destructor) {
    make_client();
    occupy("k");
    bool has_ended = false;
    const Job job = wait_and_clean_up(*locks_, std::numeric_limits<int>::max(), has_ended);
    ASSERT_TRUE(has_waiters("k"));
    locks_.reset();
    EXPECT_TRUE(is_freed("a"));
}

TEST_F(CallbackCoroutines, that_are_destroyed_leave_the_queue) {
    occupy("k");
    std::optional job{hold(*locks_, "k")};
    ASSERT_TRUE(has_waiters("k"));
    job.reset();
    EXPECT_TRUE(poll_until([this] { return server_.command({"DBSIZE"}).integer() == 1; }, in_the_end));
}

TEST_F(CallbackCoroutines, that_are_destroyed_free_a_grant_that_is_posted_and_are_not_resumed) {
    std::optional job{hold(*locks_, "k")};
    const std::function<void()> posted = loop_.take();
    job.reset();
    EXPECT_TRUE(is_freed("k"));
    posted();
    EXPECT_FALSE(is_taken("k"));
}

TEST_F(CallbackCoroutines, need_not_await_a_release_but_an_acquire) {
    make_client();
    CallbackLockGuard guard = lock("k");
    static_cast<void>(locks_->lock("never"));
    static_cast<void>(guard.release());
    EXPECT_FALSE(guard.held());
    EXPECT_TRUE(is_freed("k"));
    EXPECT_FALSE(is_taken("never"));
}

}  // namespace kunci::test::with_callbacks::coroutines
