// The ends that only an event loop has: `shutdown()`, and the loop's destruction.
#include "event_loop.hpp"
#include "support/at_destruction.hpp"
#include "support/cluster.hpp"
#include "support/server_faults.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <cstddef>
#include <exception>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

namespace kunci::test::on_loop::shutting_down {

const AsyncLockOptions lasting{.ttl = 5min};
const AsyncLockOptions sticky{.ttl = 5min, .hold_at_least = 4min};

using OnGuard = std::function<void(std::error_code, AsyncLockGuard)>;
using OnBool = std::function<void(std::error_code, bool)>;

/// The code that a future throws.
[[nodiscard]] std::error_code failure_of(auto future) {
    if (future.wait_for(in_the_end.time()) != std::future_status::ready)
        return make_error_code(std::errc::timed_out);
    // A shared future keeps the exception until it is read. ThreadSanitizer cannot see the exception's own count.
    const auto shared = future.share();
    return thrown_by([&] { static_cast<void>(shared.get()); }).code();
}

// ---- shutdown() ----

using AsyncShutdown = OneServer;

TEST_F(AsyncShutdown, of_an_idle_client_succeeds_in_each_form_and_sends_nothing) {
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    std::error_code error = make_error_code(std::errc::io_error);
    EXPECT_TRUE(loop_.await(locks_.shutdown(error)));
    EXPECT_FALSE(error);

    Answer<bool> answer;
    locks_.shutdown(answer.handler());
    EXPECT_FALSE(answer.has_ended());
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_EQ(answer.value, true);
    EXPECT_EQ(server_.executed("set") + server_.executed("evalsha") + server_.executed("eval"), 0U);
}

TEST_F(AsyncShutdown, ends_a_leader_and_a_candidate_without_an_error) {
    int terms = 0;
    const Work lead = [&](AsyncLockGuard&) {
        ++terms;
        return sleep_for(1h);
    };
    occupy();
    const Job candidate = loop_.spawn(locks_.run_as_leader("k", lasting, lead));
    const Job leader = loop_.spawn(locks_.run_as_leader("free", lasting, lead));
    ASSERT_TRUE(queue_reaches(1));
    ASSERT_TRUE(loop_.run_until([&] { return terms == 1; }));
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    loop_.join(candidate);
    loop_.join(leader);
    EXPECT_EQ(terms, 1);
    EXPECT_FALSE(is_taken("free"));
}

TEST_F(AsyncShutdown, cancels_waits_and_later_acquires) {
    occupy();
    Answer<AsyncLockGuard> waiter;
    locks_.lock("k", sleepy, waiter.handler());
    ASSERT_TRUE(queue_reaches(1));
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_EQ(server_.command({"ZCARD", "waiters-order:{lock:k}"}).integer(), 0);
    ASSERT_TRUE(loop_.ends(waiter));
    EXPECT_EQ(waiter.error, Errc::cancelled);

    EXPECT_EQ(thrown_by([&] { return loop_.await(locks_.lock("later")); }).code(), Errc::cancelled);
    EXPECT_EQ(thrown_by([&] { loop_.await(locks_.try_acquire("later")); }).code(), Errc::cancelled);
    EXPECT_EQ(thrown_by([&] { loop_.await(locks_.with_lock("later", {}, yield())); }).code(),
              Errc::cancelled);
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(is_taken("later"));
}

TEST_F(AsyncShutdown, tells_each_guard_and_releases_no_key_before_its_holder_lets_go) {
    AsyncLockGuard released = loop_.await(locks_.lock("released", lasting));
    AsyncLockGuard destroyed = loop_.await(locks_.lock("destroyed", lasting));
    const std::stop_token first = released.stop_token();
    const std::stop_token second = destroyed.stop_token();
    Answer<bool> answer;
    Answer<bool> repeated;
    locks_.shutdown(answer.handler());
    locks_.shutdown(repeated.handler());
    ASSERT_TRUE(loop_.run_until([&] { return first.stop_requested() && second.stop_requested(); }));
    EXPECT_FALSE(released.held() || destroyed.held());
    EXPECT_FALSE(loop_.runs_dry(50ms));
    EXPECT_TRUE(is_taken("released") && is_taken("destroyed"));

    loop_.await(released.release());
    EXPECT_TRUE(loop_.run_until([&] { return !is_taken("released"); }));
    EXPECT_FALSE(answer.has_ended() || repeated.has_ended());
    destroyed = {};
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_EQ(keys_on(server_), 0);
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_EQ(answer.value, true);
    EXPECT_EQ(repeated.value, true);
}

TEST_F(AsyncShutdown, ends_with_the_lease_of_a_holder_that_never_lets_go) {
    const AsyncLockGuard guard = loop_.await(locks_.lock("k", {.ttl = 600ms, .wait_timeout = 10s}));
    const TimePoint lease_end = guard.valid_until();
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_GE(SteadyClock::now(), lease_end);
    EXPECT_LE(SteadyClock::now() - lease_end, slack);
    EXPECT_FALSE(is_taken());
    EXPECT_TRUE(loop_.runs_dry());
}

TEST_F(AsyncShutdown, repeats_a_release_that_has_failed_before) {
    AsyncLockGuard guard = loop_.await(locks_.lock("k", lasting));
    {
        const Demoted replica{server_};
        EXPECT_THROW(loop_.await(guard.release()), ServerError);
    }
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_FALSE(is_taken());
    EXPECT_EQ(observer_.held(), 0);
}

TEST_F(AsyncShutdown, is_false_if_a_release_that_has_failed_before_fails_again) {
    AsyncDistributedLock locks = loop_.client(server_.url(), {.operation_timeout = 300ms});
    AsyncLockGuard guard = loop_.await(locks.lock("k", {.ttl = 5min, .wait_timeout = 10s}));
    const Demoted replica{server_};
    EXPECT_THROW(loop_.await(guard.release()), Error);
    EXPECT_FALSE(loop_.await(locks.shutdown()));
    EXPECT_TRUE(is_taken());
}

TEST_F(AsyncShutdown, is_false_and_keeps_the_key_until_a_holder_with_a_lock_delay_lets_go) {
    AsyncLockGuard guard =
        loop_.await(locks_.lock("k", {.ttl = 600ms, .wait_timeout = 10s, .lock_delay = 5min}));
    EXPECT_FALSE(loop_.await(locks_.shutdown()));
    EXPECT_TRUE(is_taken());
    guard = {};
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_FALSE(is_taken());
}

TEST_F(AsyncShutdown, is_true_beside_a_guard_whose_key_another_has_taken) {
    const AsyncLockGuard guard =
        loop_.await(locks_.lock("k", {.ttl = 3s, .wait_timeout = 10s, .lock_delay = 5min}));
    occupy();
    ASSERT_TRUE(observes(Event::Kind::lost));
    EXPECT_TRUE(loop_.await(locks_.shutdown())) << repeat_if_stalled(1s);
    EXPECT_TRUE(is_taken());
}

TEST_F(AsyncShutdown, ends_each_tenure_once_and_reports_no_error) {
    occupy();
    Answer<AsyncLockGuard> waiter;
    locks_.lock("k", sleepy, waiter.handler());
    const Work work = [](AsyncLockGuard&) { return sleep_for(1h); };
    static_cast<void>(loop_.spawn(locks_.with_lock("job", lasting, work)));
    ASSERT_TRUE(loop_.run_until([&] { return observer_.held() == 1; }));
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_EQ(observer_.held(), 0);
    EXPECT_EQ(observer_.count(Event::Kind::failed), 1U);
    for (const auto& seen : observer_.seen()) EXPECT_FALSE(seen.event.is_error()) << seen.event.error_name();
}

TEST_F(AsyncShutdown, ends_each_tenure_once_although_it_gives_up_their_releases) {
    RecordingObserver observer;
    AsyncDistributedLock locks =
        loop_.client(server_.url(), {.operation_timeout = 300ms, .observer = &observer});
    std::vector<AsyncLockGuard> guards(600);  // more releases than have room
    for (std::size_t i = 0; i < guards.size(); ++i)
        guards[i] = loop_.await(locks.lock(std::to_string(i), {.ttl = 5min, .wait_timeout = 10s}));
    server_.pause();
    guards.clear();
    EXPECT_FALSE(loop_.await(locks.shutdown()));
    server_.resume();
    EXPECT_EQ(observer.held(), 0);
    // A release times out at about the instant at which the shutdown gives up. Either may come first.
    EXPECT_EQ(observer.count(Event::Kind::release_failed) + observer.count(Event::Kind::abandoned), 600U);
}

TEST_F(AsyncShutdown, abandons_a_release_that_has_more_time_than_itself) {
    RecordingObserver observer;
    AsyncDistributedLock locks =
        loop_.client(server_.url(), {.operation_timeout = 1min, .observer = &observer});
    AsyncLockGuard guard = loop_.await(locks.lock("k", lasting));
    server_.pause();
    guard.release([](std::error_code /*error*/, bool /*was_ours*/) {});
    EXPECT_FALSE(loop_.await(locks.shutdown()));
    server_.resume();
    EXPECT_EQ(observer.held(), 0);
    EXPECT_EQ(observer.count(Event::Kind::abandoned), 1U);
}

TEST_F(AsyncShutdown, keeps_a_token_and_hold_at_least) {
    const LockToken token = loop_.await(locks_.acquire("token", lasting));
    static_cast<void>(loop_.await(locks_.lock("k", sticky)));
    loop_.await(locks_.shutdown());
    EXPECT_TRUE(is_taken() && is_taken("token"));
    EXPECT_TRUE(loop_.await(locks_.release(token)));
    EXPECT_FALSE(is_taken("token"));
}

TEST_F(AsyncShutdown, cancels_the_work_of_with_lock) {
    bool has_begun = false;
    const Work work = [&](AsyncLockGuard&) {
        has_begun = true;
        return sleep_for(1h);
    };
    const Job job = loop_.spawn(locks_.with_lock("k", lasting, work));
    ASSERT_TRUE(loop_.run_until([&] { return has_begun; }));
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_FALSE(is_taken());
    EXPECT_TRUE(is_abort(thrown_by([&] { loop_.join(job); })));
    EXPECT_TRUE(loop_.runs_dry());
}

TEST_F(AsyncShutdown, lets_the_work_of_with_lock_clean_up_under_its_lock) {
    bool has_begun = false;
    bool had_key = false;
    const Work work = [&](AsyncLockGuard&) -> Task<> {
        has_begun = true;
        co_await await_cancellation();
        co_await sleep_for(50ms);
        had_key = is_taken();
    };
    const Job job = loop_.spawn(locks_.with_lock("k", lasting, work));
    ASSERT_TRUE(loop_.run_until([&] { return has_begun; }));
    EXPECT_TRUE(loop_.await(locks_.shutdown()));
    EXPECT_TRUE(had_key);
    EXPECT_FALSE(is_taken());
    EXPECT_NO_THROW(loop_.join(job));
}

TEST_F(AsyncShutdown, gives_up_on_a_server_that_hangs) {
    constexpr auto timeout = 200ms;
    AsyncDistributedLock locks = loop_.client(server_.url(), {.operation_timeout = timeout});
    AsyncLockGuard guard = loop_.await(locks.lock("k", {.ttl = 5min, .wait_timeout = 10s}));
    server_.pause();
    guard = {};
    EXPECT_LT(time_of([&] { EXPECT_FALSE(loop_.await(locks.shutdown())); }), timeout + 50ms + slack);
    EXPECT_TRUE(loop_.runs_dry(timeout + slack));
    server_.resume();
}

TEST_F(AsyncShutdown, takes_back_a_grant_that_waits_for_its_handler) {
    Loop other;
    Answer<std::optional<LockToken>> answer;
    locks_.acquire("k", sticky, bind_executor(other.executor(), answer.handler()));
    ASSERT_TRUE(observes(Event::Kind::acquired));
    loop_.await(locks_.shutdown());
    ASSERT_TRUE(other.ends(answer));
    EXPECT_EQ(answer.error, Errc::cancelled);
    EXPECT_TRUE(loop_.runs_dry());
    EXPECT_FALSE(is_taken());
}

TEST_F(AsyncShutdown, frees_the_healthy_masters_of_a_cluster_in_which_one_hangs) {
    const Cluster cluster;
    AsyncDistributedLock locks = loop_.client(cluster.url(), {.operation_timeout = 1s});
    std::vector<Answer<AsyncLockGuard>> answers(1000);
    for (std::size_t i = 0; i < answers.size(); ++i)
        locks.lock(std::to_string(i), {.ttl = 5min, .wait_timeout = 1min}, answers[i].handler());
    for (const auto& each : answers) ASSERT_TRUE(loop_.ends(each) && !each.error);
    cluster.first().pause();
    answers.clear();
    EXPECT_FALSE(loop_.await(locks.shutdown()));
    EXPECT_EQ(keys_on(cluster.second()), 0);
    cluster.first().resume();
}

// ---- the loop's destruction ----

/// The client's loop can be destroyed. That of `OneServer` stays.
class AsyncLoopEnd : public OneServer {
  protected:
    std::optional<Loop> doomed_{std::in_place};
    AsyncDistributedLock orphan_ = doomed_->client(server_.url(), observed());
};

TEST_F(AsyncLoopEnd, destroys_handlers_without_calling_them) {
    occupy();
    const auto calls = std::make_shared<int>(0);
    orphan_.lock("k", sleepy, OnGuard{[calls](auto, auto) { ++*calls; }});
    orphan_.lock("free", sticky, OnGuard{[calls](auto, auto) { ++*calls; }});
    orphan_.shutdown(OnBool{[calls](auto, auto) { ++*calls; }});
    doomed_.reset();
    EXPECT_EQ(calls.use_count(), 1);
    EXPECT_EQ(*calls, 0);
    EXPECT_EQ(keys_on(server_), 1);
}

TEST_F(AsyncLoopEnd, of_a_thread_pool_releases_the_locks_of_its_coroutines) {
    std::atomic<int> begun{0};
    const Work work = [&](AsyncLockGuard&) {
        ++begun;
        return sleep_for(1h);
    };
    {
        ThreadPool pool{2};
        AsyncDistributedLock locks{pool.get_executor(), HiredisConnection{server_.url()}, unhurried};
        for (int i = 0; i < 100; ++i) {
            const Job job{make_strand(pool), locks.with_lock(std::to_string(i), lasting, work)};
        }
        EXPECT_TRUE(poll_until([&] { return begun >= 50; }, in_the_end));
    }
    EXPECT_EQ(keys_on(server_), 0);
}

TEST_F(AsyncLoopEnd, a_later_operation_is_cancelled_if_its_handler_has_an_executor) {
    const LockToken token = doomed_->await(orphan_.acquire("token", lasting));
    doomed_.reset();
    EXPECT_EQ(failure_of(orphan_.lock("k", lasting, use_future)), Errc::cancelled);
    EXPECT_EQ(failure_of(orphan_.try_acquire("k", lasting, use_future)), Errc::cancelled);
    EXPECT_EQ(failure_of(orphan_.refresh(token, 1h, use_future)), Errc::cancelled);
    const Work work = [](AsyncLockGuard&) {
        ADD_FAILURE() << "the work has begun";
        return yield();
    };
    EXPECT_EQ(failure_of(orphan_.with_lock("k", lasting, work, use_future)), Errc::cancelled);

    Answer<AsyncLockGuard> answer;
    orphan_.lock("k", lasting, bind_executor(loop_.executor(), answer.handler()));
    ASSERT_TRUE(loop_.ends(answer));
    EXPECT_EQ(answer.error, Errc::cancelled);
    EXPECT_EQ(thrown_by([&] { return loop_.await(orphan_.lock("k")); }).code(), Errc::cancelled);
    EXPECT_EQ(thrown_by([&] { loop_.await(orphan_.with_lock("k", {}, work)); }).code(), Errc::cancelled);

    EXPECT_FALSE(is_taken());
    EXPECT_LE(server_.command({"PTTL", "lock:token"}).integer(), 300'000);
}

TEST_F(AsyncLoopEnd, a_later_operation_destroys_any_other_handler) {
    doomed_.reset();
    const auto calls = std::make_shared<int>(0);
    orphan_.lock("k", lasting, OnGuard{[calls](auto, auto) { ++*calls; }});
    orphan_.shutdown(OnBool{[calls](auto, auto) { ++*calls; }});
    orphan_.with_lock("k", lasting, yield(), [calls](const std::exception_ptr&) { ++*calls; });
    EXPECT_EQ(calls.use_count(), 1);
    EXPECT_EQ(*calls, 0);
    EXPECT_FALSE(is_taken());
}

TEST_F(AsyncLoopEnd, a_later_release_is_done_and_the_observer_hears_nothing) {
    std::size_t events = 0;
    {
        AsyncDistributedLock locks = std::move(orphan_);
        LockToken token = doomed_->await(locks.acquire("token", lasting));
        AsyncLockGuard released = doomed_->await(locks.lock("released", lasting));
        const AsyncLockGuard destroyed = doomed_->await(locks.lock("destroyed", lasting));
        doomed_.reset();
        events = observer_.seen().size();
        EXPECT_TRUE(released.held() && destroyed.held());
        EXPECT_EQ(keys_on(server_), 3);
        locks.release(token, OnBool{[](auto, auto) {}});
        released.release(OnBool{[](auto, auto) {}});
        EXPECT_FALSE(released.held());
    }
    EXPECT_EQ(keys_on(server_), 0);
    EXPECT_EQ(observer_.seen().size(), events);
}

TEST_F(AsyncLoopEnd, the_destructor_of_a_handler_may_start_operations) {
    occupy();
    LockToken of_waiter = doomed_->await(orphan_.acquire("of-waiter", lasting));
    LockToken of_timer = doomed_->await(orphan_.acquire("of-timer", lasting));
    int destructions = 0;
    const auto farewell = [&](LockToken& token) {
        return at_destruction([&, held = &token] {
            orphan_.release(*held, OnBool{[](auto, auto) {}});
            orphan_.lock("late", sticky, OnGuard{[](auto, auto) {}});
            orphan_.with_lock("late", sticky, yield(), [](const std::exception_ptr&) {});
            ++destructions;
        });
    };
    // The client destroys the first handler. Asio destroys the second one later.
    orphan_.lock("k", sleepy, OnGuard{[owned = farewell(of_waiter)](auto, auto) {}});
    call_after(doomed_->executor(), 1h, [owned = farewell(of_timer)] {});
    doomed_.reset();
    EXPECT_EQ(destructions, 2);
    {
        const AsyncDistributedLock last = std::move(orphan_);
    }
    EXPECT_FALSE(is_taken("of-waiter") || is_taken("of-timer") || is_taken("late"));
}

TEST_F(AsyncLoopEnd, another_thread_may_start_operations_meanwhile) {
    for (int round = 0; round < 30; ++round) {
        const auto owned = std::make_shared<int>();
        {
            std::optional<Loop> loop{std::in_place};
            AsyncDistributedLock locks = loop->client(server_.url());
            std::vector<AsyncLockGuard> guards;
            const int held =
                round % 3 == 0 ? 0 : 20;  // without any, the other thread is the client's first user
            for (int i = 0; i < held; ++i)
                guards.push_back(loop->await(locks.lock(std::to_string(i), lasting)));
            std::atomic<int> started{0};
            const std::jthread other{[&](const std::stop_token& stop) {
                while (!stop.stop_requested() && started < 500) {
                    const std::string key = "new" + std::to_string(started++);
                    locks.lock(key, sticky, OnGuard{[owned](auto, auto) {}});
                    locks.with_lock(key + "-work", sticky, yield(), [owned](const std::exception_ptr&) {});
                    if (guards.empty()) continue;
                    guards.back().release(OnBool{[owned](auto, auto) {}});
                    guards.pop_back();
                }
            }};
            // Relaxed: an ordered read would hide the earlier operations from ThreadSanitizer.
            while (started.load(std::memory_order_relaxed) <= round % 10) std::this_thread::yield();
            loop.reset();
        }
        ASSERT_EQ(owned.use_count(), 1) << round;
        ASSERT_EQ(server_.cli({"KEYS", "*"}), "") << round;
    }
}

TEST_F(AsyncLoopEnd, logs_in_again_without_calling_the_application) {
    const auto calls = std::make_shared<std::atomic<int>>(0);
    const HiredisOptions options{.credentials = [calls] {
        ++*calls;
        return RedisCredentials{"locker", "secret"};
    }};
    server_.command({"ACL", "SETUSER", "locker", "on", ">secret", "~*", "+@all"});
    AsyncLockGuard guard = doomed_->await(
        AsyncDistributedLock{doomed_->executor(), HiredisConnection{server_.url(), options}, unhurried}.lock(
            "k", lasting));
    kill_connections(server_);
    doomed_.reset();
    guard = {};
    EXPECT_FALSE(is_taken());
    EXPECT_EQ(*calls, 1);
}

TEST_F(AsyncLoopEnd, leaves_work_alone_that_runs_in_a_classic_strand_of_another_loop) {
    bool has_begun = false;
    bool may_end = false;
    bool has_ended = false;
    const Work work = [&](AsyncLockGuard&) -> Task<> {
        has_begun = true;
        while (!may_end) co_await sleep_for(1ms);
    };
    orphan_.with_lock("k", lasting, work,
                      bind_executor(loop_.classic_strand(),
                                    [&](const std::exception_ptr& thrown) { has_ended = !thrown; }));
    ASSERT_TRUE(loop_.run_until([&] {
        doomed_->run_for(1ms);
        return has_begun;
    }));
    doomed_.reset();
    may_end = true;
    EXPECT_TRUE(loop_.run_until([&] { return has_ended; }));
    EXPECT_TRUE(gone(server_, "lock:k", in_the_end));
}

TEST_F(AsyncLoopEnd, a_guard_knows_of_its_loss_while_the_loop_is_only_stopped) {
    const AsyncLockGuard guard = doomed_->await(orphan_.lock("k", {.ttl = 200ms, .wait_timeout = 10s}));
    doomed_->stop();
    ASSERT_TRUE(gone(server_, "lock:k", in_the_end));
    EXPECT_FALSE(guard.held());
    EXPECT_TRUE(guard.stop_token().stop_requested());
}

}  // namespace kunci::test::on_loop::shutting_down
