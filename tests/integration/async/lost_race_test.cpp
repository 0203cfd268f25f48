// A grant that no handler gets is given back, and `hold_at_least` does not keep it.
#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>

namespace kunci::test::on_loop::lost_race {

const AsyncLockOptions sticky{.ttl = 5min, .hold_at_least = 4min};

class AsyncLostRace : public OneServer {
  protected:
    /// Ends so many handlers after the server has granted `key`.
    Task<> rival(std::string key, int handlers) const {
        while (!is_taken(key)) co_await yield();
        for (int i = 0; i < handlers; ++i) co_await yield();
    }

    /// The rival ends later each time, until it loses.
    void race_at_each_step(const auto& acquire) {
        warm_up(locks_);
        for (int handlers = 0; !HasFailure(); ++handlers) {
            const std::string key = std::to_string(handlers);
            if (loop_.await(race(acquire(key), rival(key, handlers)))) return;
            EXPECT_TRUE(loop_.runs_dry());
            EXPECT_FALSE(is_taken(key)) << "after " << handlers << " handlers";
        }
    }

    /// The handler is on a loop that stands still until the grant is made.
    template <typename Value>
    void cancel_between_grant_and_handler(const auto& start) {
        Loop other;
        Answer<Value> answer;
        start(bind_executor(other.executor(), answer.cancellable()));
        ASSERT_TRUE(observes(Event::Kind::acquired));
        answer.signal.emit(Cancellation::terminal);
        ASSERT_TRUE(other.ends(answer));
        EXPECT_EQ(answer.error, Errc::cancelled);
        EXPECT_TRUE(loop_.runs_dry());
        EXPECT_FALSE(is_taken());
    }
};

TEST_F(AsyncLostRace, a_token_is_given_back) {
    race_at_each_step([&](const std::string& key) { return locks_.acquire(key, sticky); });
}

TEST_F(AsyncLostRace, a_guard_is_given_back_without_hold_at_least) {
    race_at_each_step([&](const std::string& key) { return locks_.lock(key, sticky); });
}

TEST_F(AsyncLostRace, a_timer_that_is_due_with_the_grant_leaves_nothing) {
    warm_up(locks_);
    for (int i = 0; i < 300; ++i) {
        const std::string key = std::to_string(i);
        const bool has_won = loop_.await(race(locks_.acquire(key, sticky), sleep_for(i * 2us))).has_value();
        ASSERT_TRUE(loop_.runs_dry());
        ASSERT_EQ(is_taken(key), has_won) << i;
    }
}

TEST_F(AsyncLostRace, a_token_whose_handler_is_cancelled_in_its_queue_is_given_back) {
    cancel_between_grant_and_handler<std::optional<LockToken>>(
        [&](auto handler) { locks_.acquire("k", sticky, std::move(handler)); });
}

TEST_F(AsyncLostRace, a_guard_whose_handler_is_cancelled_in_its_queue_is_given_back) {
    cancel_between_grant_and_handler<AsyncLockGuard>(
        [&](auto handler) { locks_.lock("k", sticky, std::move(handler)); });
}

TEST_F(AsyncLostRace, a_token_whose_handler_is_destroyed_in_its_queue_is_given_back) {
    Answer<std::optional<LockToken>> answer;
    {
        Loop other;
        locks_.acquire("k", sticky, bind_executor(other.executor(), answer.handler()));
        ASSERT_TRUE(loop_.runs_dry());
        EXPECT_TRUE(is_taken());
    }
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(answer.has_ended() || is_taken());
}

}  // namespace kunci::test::on_loop::lost_race
