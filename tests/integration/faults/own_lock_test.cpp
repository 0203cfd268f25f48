// A thread that waits for its own lock: it fails where the wait would never end, and is told of the cause elsewhere.
#include <kunci/hiredis.hpp>

#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/recording_observer.hpp"
#include "support/redis_server.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>
#ifdef __GLIBC__
#include <ucontext.h>
#endif

#include <array>
#include <chrono>
#include <cstddef>
#include <functional>
#include <future>
#include <mutex>
#include <shared_mutex>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test::own_lock {

using namespace std::chrono_literals;

class OwnLock : public ::testing::Test {
  protected:
    static void expect_deadlock(const auto& call) {
        const auto error = thrown_by<Error>(call);
        EXPECT_EQ(error.code(), std::errc::resource_deadlock_would_occur);
        EXPECT_EQ(error.errc(), Errc::would_deadlock);
        EXPECT_TRUE(mentions(error.what(), "\"lock:k\": this thread holds it already")) << error.what();
    }

    /// Calls `action` on another thread, once a call has begun to wait.
    [[nodiscard]] std::jthread after_a_wait_begins(auto action) const {
        const auto before = observer_.count(Event::Kind::waiting);
        return std::jthread{[this, before, action = std::move(action)]() mutable {
            EXPECT_TRUE(observer_.await(Event::Kind::waiting, before + 1));
            action();
        }};
    }

    [[nodiscard]] std::string detail_of_last(Event::Kind kind) const {
        std::string detail = "no such event";
        for (const auto& each : observer_.seen()) {
            if (each.event.kind == kind) detail = each.detail;
        }
        return detail;
    }

    const LockOptions for_ever_{.wait_timeout = TimeSpan::max()};
    const RedisServer server_;
    RecordingObserver observer_;
    Locks locks_ = client(server_, {.operation_timeout = 10s, .observer = &observer_});
    DistributedMutex mutex_{locks_, "k"};
};

TEST_F(OwnLock, of_an_error_checking_mutex_is_a_deadlock_that_leaves_the_first_lock_as_it_is) {
    for (const LockOptions& options : {LockOptions{}, LockOptions{.wait_timeout = 1h, .max_hold = 1h}}) {
        DistributedMutex mutex{locks_, "k", options, MutexType::error_checking};
        const std::lock_guard outer{mutex};
        expect_deadlock([&] { mutex.lock(); });
        expect_deadlock([&] { mutex.lock_shared(); });
        EXPECT_TRUE(mentions(detail_of_last(Event::Kind::failed), "this thread holds it"));
        EXPECT_FALSE(mutex.try_lock() || mutex.try_lock_for(10ms));
        EXPECT_TRUE(mutex.held());
    }
    // The wait that has timed out may still be leaving the queue.
    EXPECT_TRUE(poll_until([&] { return server_.cli({"KEYS", "lock:*"}).empty(); }, 10s));
}

TEST_F(OwnLock, of_a_reader_may_be_shared_again_but_not_written) {
    DistributedMutex mutex{locks_, "k", {}, MutexType::error_checking};
    const std::shared_lock first{mutex};
    const std::shared_lock second{mutex};
    expect_deadlock([&] { mutex.lock(); });
}

TEST_F(OwnLock, that_ends_by_itself_is_awaited) {
    for (const LockOptions& ending : {LockOptions{.ttl = 700ms, .wait_timeout = 10s, .auto_refresh = false},
                                      LockOptions{.ttl = 700ms, .wait_timeout = 10s, .max_hold = 100ms}}) {
        std::error_code error;
        locks_.with_lock(
            "k", ending, [&] { EXPECT_NO_THROW(static_cast<void>(locks_.lock("k", for_ever_))); }, error);
        EXPECT_EQ(error, Errc::lease_lost);
    }
}

TEST_F(OwnLock, is_awaited_by_a_mutex_whose_lock_has_moved_to_another_thread) {
    const auto worker = after_a_wait_begins([moved = std::unique_lock{mutex_}]() mutable { moved.unlock(); });
    const std::lock_guard again{mutex_};
    EXPECT_TRUE(mutex_.held());
    EXPECT_EQ(detail_of_last(Event::Kind::waiting), "held by this client");
}

TEST_F(OwnLock, is_awaited_if_its_guard_has_gone_to_another_thread) {
    {
        const auto worker =
            after_a_wait_begins([guard = locks_.lock("k")]() mutable { EXPECT_TRUE(guard.release()); });
        EXPECT_TRUE(locks_.lock("k", for_ever_).held());
    }
    locks_.with_lock("k", {}, [&](LockGuard& guard) {
        const auto worker = after_a_wait_begins([&guard] { EXPECT_TRUE(guard.release()); });
        EXPECT_TRUE(locks_.lock("k", for_ever_).held());
    });
}

TEST_F(OwnLock, around_the_work_is_a_deadlock_for_each_kind_of_call) {
    const auto nested_calls = [&] {
        expect_deadlock([&] { return locks_.lock("k", for_ever_); });
        expect_deadlock([&] { return locks_.try_acquire("k", for_ever_); });
        expect_deadlock([&] { return locks_.lock_all({"a", "k"}, for_ever_); });
        expect_deadlock([&] { locks_.run_as_leader("k", {}, [](const std::stop_token&) {}); });
        expect_deadlock([&] { mutex_.lock(); });
        std::error_code error;
        EXPECT_FALSE(locks_.try_lock("k", for_ever_, error).was_free());
        EXPECT_EQ(error, std::errc::resource_deadlock_would_occur);
        EXPECT_FALSE(locks_.try_lock("k", {.wait_timeout = 10ms}).was_free())
            << "a wait with a limit ends as ever";
        EXPECT_TRUE(locks_.lock("a", for_ever_).held());
    };
    locks_.with_lock("k", for_ever_, nested_calls);
    locks_.with_lock_all({"b", "k"}, for_ever_, nested_calls);
    locks_.run_as_leader("k", {}, [&](const std::stop_token&) { nested_calls(); });
    EXPECT_TRUE(locks_.lock("k", for_ever_).held());
}

TEST_F(OwnLock, around_the_work_is_no_deadlock_for_another_thread) {
    std::future<bool> other;
    locks_.with_lock("k", {}, [&] {
        other = std::async(std::launch::async, [&] { return locks_.lock("k", for_ever_).held(); });
        EXPECT_TRUE(observer_.await(Event::Kind::waiting));
    });
    EXPECT_TRUE(other.get());
}

#if defined(__GLIBC__) && !defined(__SANITIZE_ADDRESS__) && \
    !defined(__SANITIZE_THREAD__)  // they must be told of fibers
/// Runs a function on a stack of its own, and on whichever thread resumes it.
class Fiber {
  public:
    explicit Fiber(std::function<void(Fiber&)> body) : body_{std::move(body)} {
        ::getcontext(&own_);
        own_.uc_stack = {.ss_sp = stack_.data(), .ss_flags = 0, .ss_size = stack_.size()};
        own_.uc_link = &resumer_;
        starting = this;
        ::makecontext(&own_, [] { starting->body_(*starting); }, 0);
        resume();
    }

    void resume() { ::swapcontext(&resumer_, &own_); }
    void yield() { ::swapcontext(&own_, &resumer_); }

  private:
    static inline Fiber* starting = nullptr;  // makecontext passes no pointer

    std::function<void(Fiber&)> body_;
    std::vector<char> stack_ = std::vector<char>(std::size_t{1} << 20U);
    ucontext_t own_{};
    ucontext_t resumer_{};
};

TEST_F(OwnLock, around_the_work_of_a_fiber_is_a_deadlock_only_for_that_fiber) {
    Fiber first{[&](Fiber& self) {
        locks_.with_lock("k", {}, [&] {
            expect_deadlock([&] { return locks_.lock("k", for_ever_); });
            self.yield();
        });
    }};
    const auto other_thread = after_a_wait_begins([&first] { first.resume(); });
    const Fiber second{[&](Fiber& /*self*/) { EXPECT_NO_THROW(locks_.with_lock("k", for_ever_, [] {})); }};
}
#endif

TEST_F(OwnLock, through_a_second_mutex_is_named_by_the_events_and_the_error) {
    const std::lock_guard outer{mutex_};
    std::stop_source stop;
    DistributedMutex second{locks_, "k", {.cancel = stop.get_token()}};
    const auto canceller = after_a_wait_begins([&stop] { stop.request_stop(); });
    const std::string what = thrown_by<WaitCancelled>([&] { second.lock(); }).what();
    for (const std::string& text :
         {what, detail_of_last(Event::Kind::waiting), detail_of_last(Event::Kind::failed)})
        EXPECT_TRUE(mentions(text, "held by this client")) << text;
}

TEST_F(OwnLock, is_named_to_the_user_of_a_semaphore_and_among_many_guards) {
    const LockOptions permit{.wait_timeout = 300ms, .limit = 2};
    const std::array permits{locks_.lock("k", permit), locks_.lock("k", permit)};
    EXPECT_FALSE(locks_.try_lock("k", permit).was_free());
    EXPECT_EQ(detail_of_last(Event::Kind::refused), "held by this client");
    std::vector<std::string> keys;
    for (int i = 0; i < 1000; ++i) keys.push_back(std::to_string(i));
    const MultiLockGuard many = locks_.lock_all(keys, {.ttl = 1h, .wait_timeout = 1min});
    EXPECT_TRUE(
        mentions(thrown_by<Error>([&] { return locks_.lock("k", permit); }).what(), "held by this client"));
}

TEST_F(OwnLock, is_awaited_by_a_leader_that_has_passed_its_token_on) {
    locks_.run_as_leader(
        "k", {}, [&, is_first = true](const std::stop_token&, const LockGuard& guard) mutable {
            if (!std::exchange(is_first, false)) return;
            const auto worker =
                after_a_wait_begins([this, token = guard.token()] { EXPECT_TRUE(locks_.release(token)); });
            EXPECT_NO_THROW(static_cast<void>(locks_.lock("k", for_ever_)));
        });
}

TEST_F(OwnLock, is_not_blamed_if_another_client_holds_it) {
    const LockGuard own = locks_.lock("another");
    const LockGuard others = client(server_).lock("k");
    std::stop_source stop;
    const auto canceller = after_a_wait_begins([&stop] { stop.request_stop(); });
    const LockOptions options{.wait_timeout = 1h, .cancel = stop.get_token()};
    EXPECT_TRUE(mentions(thrown_by<WaitCancelled>([&] { return locks_.lock("k", options); }).what(),
                         "somebody else"));
    EXPECT_EQ(detail_of_last(Event::Kind::waiting), "");
}

}  // namespace kunci::test::own_lock
