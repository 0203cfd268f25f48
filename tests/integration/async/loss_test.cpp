// A holder learns of a loss before the server can grant the lock again. A blocked loop delays only the notice.
#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <functional>
#include <stop_token>
#include <string>

namespace kunci::test::on_loop::loss {

using Kind = Event::Kind;

class AsyncLoss : public OneServer {
  protected:
    static inline const AsyncLockOptions brief{.ttl = 900ms, .wait_timeout = 1min};

    /// When the work was cancelled, and how long the lease was valid before and after the trouble.
    struct Times {
        TimePoint promised;
        TimePoint valid_until;
        TimePoint cancelled;
    };

    Times lose_by(AsyncLockOperations& locks, const std::function<void()>& trouble) {
        Times times;
        const Work work = [&](AsyncLockGuard& guard) -> Task<> {
            times.promised = guard.valid_until();
            const Duration on_server = ttl_left();
            EXPECT_LT(times.promised, SteadyClock::now() + on_server);
            trouble();
            co_await await_cancellation();
            times.cancelled = SteadyClock::now();
            times.valid_until = guard.valid_until();
            EXPECT_FALSE(guard.held());
            EXPECT_TRUE(guard.stop_token().stop_requested());
        };
        const auto thrown = thrown_by<LeaseLost>([&] { loop_.await(locks.with_lock("k", brief, work)); });
        EXPECT_TRUE(mentions(thrown.what(), "lock:k"));
        EXPECT_EQ(observer_.count(Kind::lost), 1U);
        EXPECT_LE(times.valid_until, times.promised);
        return times;
    }

    static void expect_notice_at_the_end_of_the_lease(const Times& times) {
        report("cancelled after valid_until()", times.cancelled - times.promised);
        EXPECT_GE(times.cancelled, times.promised);
        EXPECT_LT(times.cancelled - times.promised, slack);
    }

    [[nodiscard]] std::string detail_of(Kind kind) const {
        for (const auto& seen : observer_.seen()) {
            if (seen.event.kind == kind) return seen.detail;
        }
        return "no such event";
    }
};

TEST_F(AsyncLoss, to_a_stopped_server_cancels_the_work_at_the_end_of_the_lease) {
    expect_notice_at_the_end_of_the_lease(lose_by(locks_, [&] { server_.pause(); }));
    server_.resume();
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_TRUE(gone(server_, "lock:k", brief.ttl.value() + slack));
}

TEST_F(AsyncLoss, to_a_black_hole_cancels_the_work_at_the_end_of_the_lease) {
    Relay relay{server_.port()};
    AsyncDistributedLock locks = loop_.client(relay.url(), observed());
    expect_notice_at_the_end_of_the_lease(lose_by(locks, [&] { relay.drop(Relay::Way::both); }));
}

TEST_F(AsyncLoss, of_the_key_cancels_the_work_at_the_next_refresh) {
    TimePoint deleted;
    const Times times = lose_by(locks_, [&] {
        server_.command({"DEL", "lock:k"});
        deleted = SteadyClock::now();
    });
    report("cancelled after the key was deleted", times.cancelled - deleted);
    EXPECT_LT(times.cancelled - deleted, 300ms + slack);
    EXPECT_FALSE(is_taken());
}

TEST_F(AsyncLoss, stops_the_token_on_the_loop_where_the_callback_may_use_the_guard) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", brief));
    Answer<bool> released;
    const std::stop_callback on_loss{guard.stop_token(), [&] {
                                         EXPECT_FALSE(guard.held());
                                         guard.release(released.handler());
                                     }};
    occupy();
    ASSERT_TRUE(loop_.ends(released));
    EXPECT_EQ(released.value, false);
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_TRUE(is_taken());
}

TEST_F(AsyncLoss, ends_a_hold_that_is_too_long_and_lets_the_loop_end) {
    const AsyncLockGuard guard =
        loop_.await(locks_.lock("k", {.ttl = 600ms, .wait_timeout = 1min, .max_hold = 300ms}));
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(guard.held());
    EXPECT_TRUE(guard.stop_token().stop_requested());
    EXPECT_EQ(observer_.count(Kind::lost), 1U);
}

TEST_F(AsyncLoss, to_a_blocked_loop_shows_at_once_and_is_final) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", brief));
    const std::stop_token lost = guard.stop_token();
    server_.command({"PEXPIRE", "lock:k", "60000"});  // so a late refresh would succeed
    post(loop_.executor(), [&] {
        let_pass(1800ms);
        EXPECT_FALSE(guard.held());
    });
    ASSERT_TRUE(observes(Kind::lost));
    EXPECT_TRUE(lost.stop_requested());
    EXPECT_TRUE(mentions(detail_of(Kind::trouble), "the event loop was blocked for "));
    EXPECT_TRUE(mentions(detail_of(Kind::lost), "the event loop was blocked for "));
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(guard.held());
    EXPECT_EQ(observer_.count(Kind::refreshed), 0U);
}

TEST_F(AsyncLoss, to_work_that_blocks_the_loop_is_explained_in_the_exception) {
    const Work work = [](AsyncLockGuard&) -> Task<> {
        let_pass(1800ms);
        co_return;
    };
    const auto thrown = thrown_by<LeaseLost>([&] { loop_.await(locks_.with_lock("k", brief, work)); });
    EXPECT_TRUE(mentions(thrown.what(), "the event loop was blocked for "));
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_TRUE(mentions(detail_of(Kind::trouble), "the event loop was blocked for "));
}

TEST_F(AsyncLoss, does_not_follow_from_a_short_block) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", {.ttl = 3s}));
    let_pass(1700ms);  // the refresh is due after 1 s, and is late by more than ttl / 6
    ASSERT_TRUE(observes(Kind::refreshed)) << repeat_if_stalled(400ms);
    EXPECT_TRUE(mentions(detail_of(Kind::trouble), "the event loop was blocked for "));
    EXPECT_TRUE(loop_.await(guard.release()));
}

TEST_F(AsyncLoss, is_not_hidden_by_a_grant_that_waited_in_the_socket) {
    warm_up(locks_);
    Answer<AsyncLockGuard> answer;
    locks_.lock("k", {.ttl = 100ms}, answer.handler());
    ASSERT_TRUE(poll_until([&] { return server_.executed("set") == 2; }, in_the_end));
    ASSERT_TRUE(gone(server_, "lock:k", in_the_end));
    occupy();
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_TRUE(answer.error);
    EXPECT_FALSE(answer.value->held());
}

TEST_F(AsyncLoss, between_the_grant_and_the_work_keeps_the_work_from_beginning) {
    struct Slow final : Observer {
        void on_event(const Event& event) override {
            if (event.kind == Kind::acquired) let_pass(900ms);
        }
    } slow;
    AsyncDistributedLock locks = loop_.client(server_.url(), {.operation_timeout = 10s, .observer = &slow});
    bool has_begun = false;
    const Work work = [&](AsyncLockGuard&) {
        has_begun = true;
        return yield();
    };
    static_cast<void>(thrown_by<LeaseLost>([&] { loop_.await(locks.with_lock("k", brief, work)); }));
    EXPECT_FALSE(has_begun);
}

}  // namespace kunci::test::on_loop::loss
