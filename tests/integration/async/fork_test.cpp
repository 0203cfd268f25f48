// A forked child that runs its loop, after `notify_fork`.
#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <cstddef>
#include <cstdio>
#include <functional>
#include <stop_token>
#include <thread>

namespace kunci::test::on_loop::forking {

const AsyncLockOptions lasting{.ttl = 5min};

class AsyncNotifiedFork : public OneServer {
  protected:
    /// Fails unless `check` meets all its expectations in a child.
    void in_child(const std::function<void()>& check) {
        static_cast<void>(std::fflush(stdout));  // or the child would print it again
        prepare_to_fork(idle_threads_);
        loop_.notify_fork(Fork::fork_prepare);
        EXPECT_TRUE(holds_in_child([&] {
            loop_.notify_fork(Fork::fork_child);
            check();
            static_cast<void>(std::fflush(stdout));
            return !HasFailure();
        }));
        loop_.notify_fork(Fork::fork_parent);
    }

  private:
    const std::size_t idle_threads_ = threads_of_this_process();
};

TEST_F(AsyncNotifiedFork, ends_the_operations_of_the_child_and_none_of_the_parent) {
    AsyncLockGuard guard = loop_.await(locks_.lock("guard", lasting));
    bool has_begun = false;
    const Work work = [&](AsyncLockGuard&) {
        has_begun = true;
        return sleep_for(1h);
    };
    const Job job = loop_.spawn(locks_.with_lock("work", lasting, work));
    occupy();
    Answer<AsyncLockGuard> waiter;
    locks_.lock("k", sleepy, waiter.handler());
    ASSERT_TRUE(queue_reaches(1) && loop_.run_until([&] { return has_begun; }));

    const std::size_t events = observer_.seen().size();
    in_child([&] {
        ASSERT_TRUE(loop_.runs_dry());
        ASSERT_TRUE(waiter.has_ended() && job.has_ended());
        EXPECT_EQ(waiter.error, Errc::cancelled);
        EXPECT_THROW(job.rethrow(), LeaseLost);
        EXPECT_EQ(guard.valid_until(), TimePoint::min());
        EXPECT_EQ(observer_.seen().size(), events);
    });

    EXPECT_TRUE(is_taken("guard") && is_taken("work"));
    EXPECT_EQ(server_.command({"ZCARD", "waiters-order:{lock:k}"}).integer(), 1);
    EXPECT_TRUE(loop_.await(guard.release()));
    EXPECT_FALSE(waiter.has_ended() || job.has_ended());
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_TRUE(loop_.runs_dry());
}

TEST_F(AsyncNotifiedFork, refuses_new_operations_in_the_child) {
    AsyncLockGuard guard = loop_.await(locks_.lock("guard", lasting));
    const LockToken token = loop_.await(locks_.acquire("token", lasting));
    in_child([&] {
        EXPECT_FALSE(loop_.await(guard.release()));
        EXPECT_EQ(thrown_by([&] { return loop_.await(locks_.lock("k")); }).code(), Errc::misconfigured);
        EXPECT_EQ(thrown_by([&] { loop_.await(locks_.with_lock("k", {}, yield())); }).code(),
                  Errc::misconfigured);
        EXPECT_EQ(thrown_by([&] { loop_.await(locks_.refresh(token, 1h)); }).code(), Errc::misconfigured);
        EXPECT_EQ(thrown_by([&] { loop_.await(locks_.release(token)); }).code(), Errc::misconfigured);
        EXPECT_TRUE(loop_.runs_dry());
    });
    EXPECT_FALSE(is_taken());
    EXPECT_TRUE(loop_.await(guard.release()));
    EXPECT_TRUE(loop_.await(locks_.release(token)));
}

#if KUNCI_TEST_CHILDREN_CAN_HAVE_THREADS()
TEST_F(AsyncNotifiedFork, lets_the_child_make_a_client_of_its_own) {
    const AsyncLockGuard guard = loop_.await(locks_.lock("k", lasting));
    in_child([&] {
        AsyncDistributedLock own = loop_.client(server_.url());
        EXPECT_FALSE(loop_.await(own.try_lock("k")).was_free());
        EXPECT_TRUE(loop_.await(own.try_with_lock("child", lasting, yield())));
        EXPECT_TRUE(loop_.runs_dry());
    });
    EXPECT_EQ(server_.cli({"KEYS", "*"}), "lock:k");
}

TEST_F(AsyncNotifiedFork, lets_a_daemon_use_a_client_that_its_parent_has_only_made) {
    in_child([&] {
        AsyncLockGuard guard = loop_.await(locks_.lock("k", lasting));
        EXPECT_TRUE(guard.held());
        EXPECT_EQ(thrown_by([&] { return loop_.await(locks_.lock("k")); }).code(), Errc::lock_held);
        EXPECT_TRUE(loop_.await(guard.release()));
    });
    EXPECT_TRUE(loop_.await(locks_.lock("k")).held());
}

TEST_F(AsyncNotifiedFork, cancels_the_work_though_another_thread_was_asking_a_guard) {
    const AsyncLockGuard guard = loop_.await(locks_.lock("guard", lasting));
    bool has_begun = false;
    const Work work = [&](AsyncLockGuard&) {
        has_begun = true;
        return sleep_for(1h);
    };
    const Job job = loop_.spawn(locks_.with_lock("work", lasting, work));
    ASSERT_TRUE(loop_.run_until([&] { return has_begun; }));
    const std::jthread asker{[&](const std::stop_token& stop) {
        while (!stop.stop_requested() && guard.held()) {
        }
    }};
    for (int i = 0; i < 20 && !HasFailure(); ++i) in_child([&] { EXPECT_THROW(loop_.join(job), LeaseLost); });
}
#endif

}  // namespace kunci::test::on_loop::forking
