// The end of a callback client, on each thread that can bring it about.
#include "callback_bench.hpp"

#include <functional>
#include <optional>
#include <stop_token>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test::with_callbacks::ending {

class CallbackEnd : public CallbackBench {
  protected:
    CallbackEnd() {
        std::jthread{[] {}}.join();  // a sanitizer starts a thread of its own with the first one
        threads_ = threads_of_this_process() - threads_of_a_client;
    }

    [[nodiscard]] bool threads_end() const {
        return poll_until([this] { return threads_of_this_process() <= threads_; }, in_the_end);
    }

    /// Waits until a callback has entered `gate_`, and lets it go on only once the destructor has begun.
    void destroy_client_during_callback() {
        ASSERT_TRUE(gate_.is_entered());
        locks_->lock("queued", lasting, Answer<CallbackLockGuard>{});
        ASSERT_TRUE(poll_until([this] { return is_taken("queued"); }, in_the_end));
        const std::jthread opener{[this] {
            EXPECT_TRUE(is_freed("queued"));  // so the destructor has begun
            gate_.open();
        }};
        locks_.reset();
    }

  private:
    static constexpr std::size_t threads_of_a_client = 2;
    std::size_t threads_ = 0;
};

TEST_F(CallbackEnd, runs_the_callbacks_of_all_waits_and_finishes_the_releases) {
    occupy("busy");
    const Answer<CallbackLockGuard> waits;
    for (int i = 0; i < 100; ++i) locks_->lock("busy", lasting, waits);
    ASSERT_TRUE(has_waiters("busy"));
    static_cast<void>(lock("k"));
    locks_.reset();
    EXPECT_EQ(waits.calls(), 100);
    EXPECT_TRUE(mentions(waits.error().message(), "the lock client was destroyed"));
    EXPECT_FALSE(is_taken("k"));
    EXPECT_TRUE(threads_end());
}

TEST_F(CallbackEnd, cancels_the_wait_for_a_release_but_not_the_release) {
    CallbackLockGuard guard = lock("k");
    server_.pause();
    const Answer<bool> released;
    guard.release(released);
    locks_.reset();
    ASSERT_EQ(released.calls(), 1);
    EXPECT_EQ(released.error().code(), Errc::cancelled);
    EXPECT_TRUE(mentions(released.error().message(), "the release goes on"));
    server_.resume();
    guard = {};
    EXPECT_FALSE(is_taken("k"));
}

TEST_F(CallbackEnd, frees_a_grant_that_is_posted_to_a_loop_that_runs_only_later) {
    make_client(loop_.post());
    const Answer<CallbackLockGuard> locked;
    locks_->lock("k", lasting, locked);
    const std::function<void()> posted = loop_.take();
    locks_.reset();
    EXPECT_FALSE(is_taken("k"));
    EXPECT_TRUE(threads_end());
    posted();
    EXPECT_EQ(locked.error().code(), Errc::cancelled);
}

TEST_F(CallbackEnd, has_posted_the_callback_of_each_wait) {
    occupy("busy");
    make_client(loop_.post());
    const Answer<CallbackLockGuard> waits;
    for (int i = 0; i < 3; ++i) locks_->lock("busy", lasting, waits);
    locks_.reset();
    EXPECT_EQ(loop_.size(), 3U);
    EXPECT_EQ(waits.calls(), 0);
}

TEST_F(CallbackEnd, waits_for_a_running_callback_and_releases_its_guard) {
    std::atomic<bool> has_returned{false};
    locks_->lock("k", lasting, [&](const CallbackError&, const CallbackLockGuard&) {
        gate_.enter();
        has_returned = true;
    });
    ASSERT_NO_FATAL_FAILURE(destroy_client_during_callback());
    EXPECT_TRUE(has_returned);
    EXPECT_FALSE(is_taken("k"));
}

TEST_F(CallbackEnd, ends_the_calls_that_its_callbacks_start) {
    occupy("busy");
    CallbackLockClient& locks = *locks_;
    const Answer<CallbackLockGuard> again;
    const Answer<bool> released;
    locks.lock("busy", lasting,
               [&, held = lock("k")](const CallbackError&, const CallbackLockGuard&) mutable {
                   locks.lock("free", lasting, again);
                   held.release(released);
               });
    locks_.reset();
    ASSERT_EQ(again.calls() + released.calls(), 2);
    EXPECT_EQ(again.error().code(), Errc::cancelled);
    EXPECT_FALSE(is_taken("k") || is_taken("free"));
}

TEST_F(CallbackEnd, ends_a_loop_of_retries) {
    occupy("busy");
    for (const char* key : {"busy", ""}) {  // a call with an invalid key fails before it can be cancelled
        make_client();
        CallbackLockClient& locks = *locks_;
        int calls = 0;
        std::function<void(const CallbackError&, const CallbackLockGuard&)> try_again;
        try_again = [&](const CallbackError&, const CallbackLockGuard&) {
            ++calls;
            locks.lock(key, lasting, try_again);
        };
        locks.lock("busy", lasting, try_again);
        locks_.reset();
        EXPECT_EQ(calls, 1 + 1000) << "with retries of the key '" << key << "'";
    }
}

TEST_F(CallbackEnd, cancels_the_next_calls_of_a_worker_that_it_finds_at_work) {
    CallbackLockClient& locks = *locks_;
    const CallbackLockGuard unrelated = lock("unrelated");
    std::error_code release_error;
    const Answer<CallbackLockGuard> next_turn;
    locks.lock("k", lasting, [&](const CallbackError&, CallbackLockGuard guard) {
        gate_.enter();
        guard.release([&](const CallbackError& error, bool) {
            release_error = error.code();
            locks.lock("k", lasting, next_turn);
        });
        EXPECT_TRUE(is_freed("k"));  // so the server answers before this callback returns
    });
    ASSERT_NO_FATAL_FAILURE(destroy_client_during_callback());
    EXPECT_EQ(release_error, Errc::cancelled);
    ASSERT_EQ(next_turn.calls(), 1);
    EXPECT_EQ(next_turn.error().code(), Errc::cancelled);
    EXPECT_TRUE(unrelated.held());
}

TEST_F(CallbackEnd, lets_many_loops_that_end_by_themselves_run_to_their_ends) {
    occupy("busy");
    CallbackLockClient& locks = *locks_;
    int ended = 0;
    std::function<void(int)> try_up_to;
    try_up_to = [&](int times) {
        locks.lock("busy", lasting, [&, times](const CallbackError&, const CallbackLockGuard&) {
            times == 1 ? static_cast<void>(++ended) : try_up_to(times - 1);
        });
    };
    for (int i = 0; i < 10; ++i) try_up_to(500);
    locks_.reset();
    EXPECT_EQ(ended, 10);
}

TEST_F(CallbackEnd, ends_retries_that_multiply) {
    occupy("busy");
    CallbackLockClient& locks = *locks_;
    int calls = 0;
    std::function<void(const CallbackError&, const CallbackLockGuard&)> try_twice;
    try_twice = [&](const CallbackError&, const CallbackLockGuard&) {
        ++calls;
        for (const char* key : {"a", "b"}) locks.lock(key, lasting, try_twice);
    };
    locks.lock("busy", lasting, try_twice);
    locks_.reset();
    EXPECT_EQ(calls, 1 + 100'000);
}

TEST_F(CallbackEnd, lets_a_long_clean_up_release_one_guard_after_the_other) {
    occupy("busy");
    std::vector<CallbackLockGuard> guards;
    for (int i = 0; i < 1100; ++i) guards.push_back(lock(std::to_string(i)));
    std::function<void()> release_last;
    release_last = [&] {
        guards.back().release([&](const CallbackError&, bool) {
            guards.pop_back();
            if (!guards.empty()) release_last();
        });
    };
    locks_->lock("busy", lasting, [&](const CallbackError&, const CallbackLockGuard&) { release_last(); });
    locks_.reset();
    EXPECT_EQ(guards.size(), 0U);
    EXPECT_TRUE(is_freed("0"));
}

TEST_F(CallbackEnd, lets_a_long_clean_up_release_one_token_after_the_other) {
    occupy("busy");
    CallbackLockClient& locks = *locks_;
    std::vector<LockToken> tokens;
    for (int i = 0; i < 1100; ++i) {
        const Answer<std::optional<LockToken>> answer;
        locks.acquire(std::to_string(i), lasting, answer);
        tokens.push_back(answer.take().value());
    }
    std::function<void()> release_last;
    release_last = [&] {
        locks.release(tokens.back(), [&](const CallbackError&, bool) {
            tokens.pop_back();
            if (!tokens.empty()) release_last();
        });
    };
    locks.lock("busy", lasting, [&](const CallbackError&, const CallbackLockGuard&) { release_last(); });
    locks_.reset();
    EXPECT_EQ(tokens.size(), 0U);
    EXPECT_TRUE(is_freed("0"));
}

TEST_F(CallbackEnd, ends_a_loop_that_releases_one_guard_again_and_again) {
    occupy("busy");
    CallbackLockGuard guard = lock("k");
    int calls = 0;
    std::function<void(const CallbackError&, bool)> release_again;
    release_again = [&](const CallbackError&, bool) {
        ++calls;
        guard.release(release_again);
    };
    locks_->lock("busy", lasting,
                 [&](const CallbackError&, const CallbackLockGuard&) { guard.release(release_again); });
    locks_.reset();
    EXPECT_EQ(calls, 1 + 1000);
    EXPECT_TRUE(is_freed("k"));
}

TEST_F(CallbackEnd, tells_the_observer_of_the_last_releases) {
    RecordingObserver observer;
    make_client({}, &observer);
    {
        std::vector<CallbackLockGuard> guards;
        for (int i = 0; i < 20; ++i) guards.push_back(lock(std::to_string(i)));
    }
    locks_.reset();
    EXPECT_EQ(observer.count(Event::Kind::released), 20U);
}

TEST_F(CallbackEnd, in_the_last_guard_gives_its_release_the_result) {
    CallbackLockGuard guard = lock("k");
    locks_.reset();
    const Answer<bool> released;
    guard.release(released);
    guard = {};
    ASSERT_EQ(released.calls(), 1);
    EXPECT_TRUE(released.take());
}

TEST_F(CallbackEnd, inside_a_callback_is_never_left_to_the_call_that_has_not_returned) {
    for (int round = 0; round < 1000; ++round) {
        make_client();
        std::atomic<bool> has_returned{false};
        const Answer<bool> ended;
        // The callback of an invalid key comes soonest.
        locks_->lock("", {}, [&, ended](const CallbackError&, const CallbackLockGuard&) {
            locks_.reset();
            ended({}, poll_until([&] { return has_returned.load(); }, in_the_end));
        });
        has_returned = true;
        ASSERT_TRUE(ended.take()) << "the call has waited for its own callback, in round " << round;
    }
    EXPECT_TRUE(threads_end());
}

TEST_F(CallbackEnd, inside_a_callback_runs_the_others_first) {
    occupy("busy");
    const Answer<CallbackLockGuard> other;
    locks_->lock("busy", lasting, other);
    const Answer<bool> ended;
    locks_->lock("k", lasting, [&, ended](const CallbackError&, CallbackLockGuard guard) {
        gate_.enter();
        locks_.reset();
        EXPECT_EQ(other.calls(), 1);
        EXPECT_TRUE(guard.held());
        guard = {};
        ended({}, is_taken("k"));
    });
    gate_.open();  // the call has returned
    EXPECT_FALSE(ended.take());
    EXPECT_TRUE(threads_end());
}

TEST_F(CallbackEnd, inside_a_stop_callback_ends_all_threads) {
    CallbackLockGuard guard = lock("k", {.ttl = 1s, .wait_timeout = 10s});
    const Answer<bool> ended;
    const std::stop_callback on_loss{guard.stop_token(), [&] {
                                         locks_.reset();
                                         guard = {};
                                         ended({}, true);
                                     }};
    server_.command({"DEL", "lock:k"});
    EXPECT_TRUE(ended.take());
    EXPECT_TRUE(threads_end());
}

TEST_F(CallbackEnd, leaves_a_guard_its_refreshes_and_its_release) {
    CallbackLockGuard guard = lock("k", {.ttl = 3s, .wait_timeout = 10s});
    locks_.reset();
    const TimePoint first_end = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > first_end; }, in_the_end))
        << repeat_if_stalled(1s);
    const Answer<bool> released;
    guard.release(released);
    EXPECT_TRUE(released.take()) << repeat_if_stalled(1s);
    guard = {};
    EXPECT_TRUE(threads_end());
}

TEST_F(CallbackEnd, of_a_client_with_invalid_arguments_leaves_no_thread) {
    locks_.reset();
    EXPECT_THROW(CallbackLockClient(HiredisConnection{server_.url()}, {.drift_factor = -1}),
                 std::invalid_argument);
    EXPECT_THROW(CallbackLockClient{std::vector<HiredisConnection>{}}, std::invalid_argument);
    EXPECT_TRUE(threads_end());
}

}  // namespace kunci::test::with_callbacks::ending
