// The loop, the client, its guards and its operations may end in any order.
#include "event_loop.hpp"
#include "support/process_facts.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::test::on_loop::lifetime {

class AsyncLifetime : public OneServer {
  protected:
    /// Releases `guard`, and returns how much longer the loop runs.
    Duration time_to_run_dry(AsyncLockGuard& guard) {
        EXPECT_TRUE(loop_.await(guard.release()));
        return time_of([&] { EXPECT_TRUE(loop_.runs_dry()); });
    }

    /// Takes "k" after a wait in the server's queue, for which `locks` subscribes.
    AsyncLockGuard lock_after_a_wait(AsyncLockOperations& locks) {
        const LockToken held = blocking_.acquire("k", {.ttl = 5min});
        Answer<AsyncLockGuard> answer;
        locks.lock("k", sleepy, answer.handler());
        EXPECT_TRUE(queue_reaches(1));
        EXPECT_TRUE(blocking_.release(held));
        EXPECT_TRUE(loop_.ends(answer));
        return std::move(answer.value).value();
    }

    Locks blocking_ = client(server_);
};

TEST_F(AsyncLifetime, an_idle_client_gives_the_loop_no_work_and_a_guard_does) {
    EXPECT_TRUE(loop_.runs_dry(0ms + slack));
    const AsyncLockGuard guard = loop_.await(locks_.lock("k"));
    EXPECT_FALSE(loop_.runs_dry(50ms));
}

TEST_F(AsyncLifetime, the_loop_ends_right_after_the_last_release) {
    std::vector<Duration> plain;
    std::vector<Duration> subscribed;
    for (int i = 0; i < 9; ++i) {
        AsyncLockGuard guard = loop_.await(locks_.lock("k"));
        plain.push_back(time_to_run_dry(guard));
    }
    for (int i = 0; i < 9; ++i) {
        AsyncLockGuard guard = lock_after_a_wait(locks_);
        subscribed.push_back(time_to_run_dry(guard));
    }
    report("longest run after a release", std::ranges::max(plain));
    report("longest run after a wait and a release", std::ranges::max(subscribed));
    // A timer that was left behind would keep it for seconds.
    EXPECT_LT(std::ranges::min(plain), slack);
    EXPECT_LT(std::ranges::min(subscribed), slack);
}

TEST_F(AsyncLifetime, no_thread_stays_while_a_client_holds_and_waits) {
    const std::size_t before = threads_of_this_process();
    const AsyncLockGuard guard = loop_.await(locks_.lock("held"));
    occupy();
    Answer<AsyncLockGuard> waiter;
    locks_.lock("k", sleepy, waiter.handler());
    ASSERT_TRUE(queue_reaches(1));
    EXPECT_TRUE(loop_.run_until([&] { return threads_of_this_process() <= before; }));
}

TEST_F(AsyncLifetime, a_client_leaves_no_descriptor) {
    const auto use_a_client = [&] {
        AsyncDistributedLock locks = loop_.client(server_.url());
        static_cast<void>(lock_after_a_wait(locks));
    };
    use_a_client();  // the loop and the blocking client open their own
    ASSERT_TRUE(loop_.runs_dry());
    const std::size_t before = open_descriptors();
    for (int i = 0; i < 5; ++i) {
        use_a_client();
        ASSERT_TRUE(loop_.runs_dry());
    }
    EXPECT_TRUE(poll_until([&] { return open_descriptors() <= before; }, in_the_end));
    EXPECT_EQ(server_.command({"PUBSUB", "CHANNELS"}).elements().size(), 0U);
}

TEST_F(AsyncLifetime, a_guard_and_an_operation_outlive_their_client) {
    // The client is gone before its operation has begun.
    Task<AsyncLockGuard> task = loop_.client(server_.url(), observed()).lock("k", {.ttl = 3s});
    AsyncLockGuard guard = loop_.await(std::move(task));
    EXPECT_TRUE(observes(Event::Kind::refreshed));
    guard = {};
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(is_taken());
}

TEST_F(AsyncLifetime, a_handler_may_destroy_the_client_and_its_observer) {
    auto observer = std::make_unique<RecordingObserver>();
    std::optional locks{loop_.client(server_.url(), {.operation_timeout = 10s, .observer = observer.get()})};
    const std::function<void(std::error_code, AsyncLockGuard)> handler = [&](std::error_code, auto guard) {
        const std::size_t heard = observer->seen().size();
        guard = {};
        locks.reset();
        EXPECT_EQ(observer->seen().size(), heard) << "the handler may hold a mutex that the observer needs";
        observer.reset();
    };
    locks->lock("k", {}, handler);
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(observer || is_taken());
}

TEST_F(AsyncLifetime, a_dead_server_keeps_the_loop_busy_no_longer_than_the_client_lives) {
    {
        AsyncDistributedLock locks = loop_.client(server_.url());
        const AsyncLockGuard guard = loop_.await(locks.lock("k", {.ttl = 5min}));
        server_.kill();
    }
    EXPECT_TRUE(loop_.runs_dry());
}

TEST_F(AsyncLifetime, a_handler_that_throws_holds_up_no_other) {
    warm_up(locks_);
    const std::function<void(std::error_code, AsyncLockGuard)> thrower = [](std::error_code, AsyncLockGuard) {
        throw std::domain_error("the handler has failed");
    };
    Answer<AsyncLockGuard> other;
    locks_.lock("a", {}, thrower);
    locks_.lock("k", {}, other.handler());
    EXPECT_THROW(static_cast<void>(loop_.runs_dry()), std::domain_error);
    ASSERT_TRUE(loop_.ends(other));
    EXPECT_TRUE(loop_.await(other.value->release()));
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_EQ(keys_on(server_), 0);
}

TEST_F(AsyncLifetime, the_loop_ends_right_after_a_last_handler_that_throws) {
    const std::function<void(std::error_code, bool)> thrower = [](std::error_code, bool) {
        throw std::domain_error("the handler has failed");
    };
    AsyncLockGuard guard = loop_.await(locks_.lock("k"));
    guard.release(thrower);
    EXPECT_THROW(static_cast<void>(loop_.runs_dry()), std::domain_error);
    EXPECT_TRUE(loop_.runs_dry(slack));
}

TEST_F(AsyncLifetime, a_stopped_loop_goes_on_where_it_was) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k"));
    Answer<AsyncLockGuard> waiter;
    locks_.lock("k", sleepy, waiter.handler());
    call_after(loop_.executor(), 20ms, [&] { loop_.stop(); });
    loop_.run_on(1);
    guard = {};
    ASSERT_TRUE(loop_.ends(waiter));
    EXPECT_TRUE(waiter.value->held());
}

TEST_F(AsyncLifetime, a_destroyed_loop_destroys_what_runs_after_any_number_of_handlers) {
    warm_up(locks_);
    occupy();
    const std::size_t descriptors = open_descriptors();
    for (int steps = 0, begun = 0; begun == 0 || steps < 40; ++steps) {
        const auto owned = std::make_shared<int>();
        {
            Loop loop;
            AsyncDistributedLock locks = loop.client(server_.url());
            const Work work = [owned, &begun](AsyncLockGuard&) {
                ++begun;
                return sleep_for(1h);
            };
            const std::function<void(std::error_code, AsyncLockGuard)> handler = [owned](auto, auto) {};
            loop.spawn(locks.with_lock("works" + std::to_string(steps), {}, work));
            loop.spawn(locks.with_lock("k", sleepy, work));
            locks.lock("k", sleepy, handler);
            int left = steps;
            ASSERT_TRUE(loop.run_until([&] { return left-- == 0; }));
        }
        ASSERT_EQ(owned.use_count(), 1) << steps;
    }
    EXPECT_TRUE(poll_until([&] { return open_descriptors() <= descriptors; }, in_the_end));
}

}  // namespace kunci::test::on_loop::lifetime
