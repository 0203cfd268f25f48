#pragma once

#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>

#include "support/lasting_keys.hpp"
#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/process_facts.hpp"
#include "support/recording_observer.hpp"
#include "support/thrown_by.hpp"

#include <asio/experimental/awaitable_operators.hpp>
#include <asio/experimental/channel.hpp>
#include <asio/io_context.hpp>
#include <asio/io_context_strand.hpp>
#include <asio/this_coro.hpp>
#include <asio/thread_pool.hpp>
#include <asio/use_future.hpp>
#include <asio/version.hpp>
#include <gtest/gtest.h>
#if ASIO_VERSION >= 102400
#include <asio/deferred.hpp>
#else
#include <asio/experimental/deferred.hpp>
#endif

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <exception>
#include <functional>
#include <iterator>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <system_error>
#include <thread>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

// What the tests of the asynchronous clients share. No other file names Asio.
//
// Most tests run the loop step by step on their own thread. So they can look at the server between two steps.

namespace kunci::test::on_loop {

using namespace std::chrono_literals;

template <typename Value = void>
using Task = asio::awaitable<Value>;
using Executor = asio::any_io_executor;
using Cancellation = asio::cancellation_type;
using Signal = asio::cancellation_signal;
using Fork = asio::execution_context::fork_event;
using ThreadPool = asio::thread_pool;
using asio::bind_cancellation_slot;
using asio::bind_executor;
using asio::make_strand;
using asio::post;
using asio::use_future;
#if ASIO_VERSION >= 102400
using asio::deferred;
#else
using asio::experimental::deferred;
#endif

/// One type for most work, because each type instantiates `with_lock` anew.
using Work = std::function<Task<>(AsyncLockGuard&)>;

/// How long a test waits for what must come.
inline const Bound in_the_end = 10s + slack;
/// A waiter that only a message wakes in time.
inline const AsyncLockOptions sleepy{.ttl = 5min, .wait_timeout = 10min, .retry_interval = 1min};

inline Task<> sleep_for(Duration time) {
    asio::steady_timer timer{co_await asio::this_coro::executor, time};
    co_await timer.async_wait(asio::use_awaitable);
}

/// Waits for a message that never comes. A cancellation throws `channel_cancelled`, and not `operation_aborted`.
inline Task<> wait_on_a_channel() {
    const Executor executor = co_await asio::this_coro::executor;
    asio::experimental::channel<void(asio::error_code, int)> channel{executor};
    co_await channel.async_receive(asio::use_awaitable);
}

/// Lets the other handlers run.
inline Task<> yield() {
    const Executor executor = co_await asio::this_coro::executor;
    co_await asio::post(executor, asio::use_awaitable);
}

/// Sleeps until a cancellation of any type comes, and returns that type. The caller may await again.
inline Task<Cancellation> await_cancellation() {
    co_await asio::this_coro::reset_cancellation_state(asio::enable_total_cancellation());
    const asio::cancellation_state state = co_await asio::this_coro::cancellation_state;
    try {
        co_await sleep_for(1h);
    } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch): the state tells more
    }
    const Cancellation type = state.cancelled();
    co_await asio::this_coro::reset_cancellation_state();
    co_return type;
}

/// Calls `action` on `executor` after `time`.
inline void call_after(const Executor& executor, Duration time, std::function<void()> action) {
    const auto timer = std::make_shared<asio::steady_timer>(executor, time);
    timer->async_wait([timer, due = std::move(action)](std::error_code) { due(); });
}

template <typename Value>
Task<> store(Task<Value> task, std::optional<Value>& place) {
    place.emplace(co_await std::move(task));
}

/// Awaits `task || rival`. The result is empty if the rival has won.
template <typename Value>
Task<std::optional<Value>> race(Task<Value> task, Task<> rival) {
    using asio::experimental::awaitable_operators::operator||;
    auto both = std::move(task) || std::move(rival);
    std::variant<Value, std::monostate> first = co_await std::move(both);
    if (first.index() != 0) co_return std::nullopt;
    co_return std::get<0>(std::move(first));
}

/// A coroutine that has been started. Copies refer to the same one.
class Job {
  public:
    Job(const Executor& executor, Task<> task) {
        asio::co_spawn(executor, std::move(task),
                       bind_cancellation_slot(state_->signal.slot(), [state = state_](std::exception_ptr e) {
                           state->thrown = std::move(e);
                           state->has_ended = true;
                       }));
    }

    /// Call it on the coroutine's executor, or while the loop stands still.
    void cancel() const {
        if (!has_ended()) state_->signal.emit(Cancellation::terminal);
    }
    [[nodiscard]] bool has_ended() const { return state_->has_ended; }
    /// REQUIRES: has_ended().
    void rethrow() const {
        if (state_->thrown) std::rethrow_exception(state_->thrown);
    }

  private:
    struct State {
        Signal signal;
        std::exception_ptr thrown;
        std::atomic<bool> has_ended{false};
    };
    std::shared_ptr<State> state_ = std::make_shared<State>();
};

/// Keeps what a completion handler is called with. It must outlive the operation.
template <typename Value, typename Failure = std::error_code>
struct Answer {
    [[nodiscard]] std::function<void(Failure, Value)> handler() {
        return [this](Failure given_failure, Value given) {
            EXPECT_FALSE(has_ended()) << "a handler is called twice";
            error = std::move(given_failure);
            value.emplace(std::move(given));
        };
    }
    [[nodiscard]] auto cancellable() { return bind_cancellation_slot(signal.slot(), handler()); }
    [[nodiscard]] bool has_ended() const { return value.has_value(); }

    Signal signal;
    Failure error;
    std::optional<Value> value;
};

class Loop {
  public:
    [[nodiscard]] Executor executor() { return context_.get_executor(); }
    /// The loop's own executor, and the two kinds of strand on it.
    [[nodiscard]] std::vector<Executor> kinds_of_executor() {
        return {executor(), make_strand(context_), make_strand(executor())};
    }
    /// A strand that is no I/O executor.
    [[nodiscard]] asio::io_context::strand classic_strand() { return asio::io_context::strand{context_}; }

    [[nodiscard]] AsyncDistributedLock client(const std::string& url, ClientOptions options = unhurried) {
        return {executor(), HiredisConnection{url}, std::move(options)};
    }

    /// Runs one handler at a time. Returns whether `is_done` has come true in time.
    [[nodiscard]] bool run_until(const std::function<bool()>& is_done, const Patience& time = in_the_end) {
        const TimePoint start = SteadyClock::now();
        while (!is_done()) {
            if (time.is_over(start)) return false;
            context_.restart();
            if (context_.run_one_for(1ms) == 0 && context_.stopped()) let_pass(1ms);
        }
        return true;
    }
    /// Runs exactly one handler. Returns false if there is no work, or if none comes in time.
    [[nodiscard]] bool step(const Patience& time = in_the_end) {
        const TimePoint start = SteadyClock::now();
        context_.restart();
        while (context_.run_one_for(10ms) == 0) {
            if (context_.stopped() || time.is_over(start)) return false;
        }
        return true;
    }
    /// Runs handlers until none is ready.
    void run_ready() {
        context_.restart();
        context_.poll();
    }
    /// For tests in which nothing must happen for this long.
    void run_for(Duration time) {
        static_cast<void>(run_until([] { return false; }, time));
    }
    /// Returns whether the loop has run out of work in time.
    [[nodiscard]] bool runs_dry(const Patience& time = in_the_end) {
        const TimePoint start = SteadyClock::now();
        context_.restart();
        while (!context_.stopped() && !time.is_over(start)) context_.run_one_for(10ms);
        return context_.stopped();
    }
    /// Runs the loop on so many threads until it has no work left.
    void run_on(int count) {
        context_.restart();
        std::vector<std::jthread> threads;
        for (int i = 1; i < count; ++i) threads.emplace_back([this] { context_.run(); });
        context_.run();
    }
    void stop() { context_.stop(); }
    void notify_fork(Fork event) { context_.notify_fork(event); }

    Job spawn(Task<> task) { return {executor(), std::move(task)}; }

    /// Runs the loop until a `Job` has ended, or an `Answer` has come.
    [[nodiscard]] bool ends(const auto& pending) {
        return run_until([&] { return pending.has_ended(); });
    }
    /// Throws what the job has thrown.
    void join(const Job& job) {
        if (!ends(job)) throw std::logic_error("a coroutine does not end");
        job.rethrow();
    }

    /// Does what `co_await task` does in a coroutine.
    template <typename Value>
    Value await(Task<Value> task) {
        if constexpr (std::is_void_v<Value>) {
            join(spawn(std::move(task)));
        } else {
            std::optional<Value> value;
            join(spawn(store(std::move(task), value)));
            return *std::move(value);
        }
    }

  private:
    asio::io_context context_;
};

[[nodiscard]] inline bool is_abort(const std::system_error& error) {
    return error.code() == asio::error::operation_aborted;
}

/// Call it before a fork. Under a sanitizer, it waits until only so many threads are left, because a thread that
/// connects may hold a mutex of the sanitizer's allocator. One that stays longer repeats the releases of a
/// blocking client, and need only be asleep.
inline void prepare_to_fork(std::size_t idle_threads) {
    if (children_can_have_threads) return;
    if (poll_until([&] { return threads_of_this_process() <= idle_threads; }, 1s + slack)) return;
    const auto is_still = [](const auto& thread) {
        return thread.first == ::getpid() || sleeps(thread.first);
    };
    EXPECT_TRUE(poll_until([&] { return std::ranges::all_of(sleeps_of_threads(), is_still); }, in_the_end));
}

/// Shows a measured time in the output of the test.
inline void report(const std::string& what, Duration time) {
    std::printf("measured: %s: %.2f ms\n", what.c_str(),
                std::chrono::duration<double, std::milli>{time}.count());
}

/// A server, a loop, and a client with an observer.
class OneServer : public ::testing::Test {
  protected:
    [[nodiscard]] ClientOptions observed() { return {.operation_timeout = 10s, .observer = &observer_}; }
    [[nodiscard]] bool is_taken(const std::string& key = "k") const {
        return server_.command({"EXISTS", "lock:" + key}).integer() == 1;
    }
    [[nodiscard]] std::chrono::milliseconds ttl_left() const {
        return std::chrono::milliseconds{server_.command({"PTTL", "lock:k"}).integer()};
    }
    /// Lets somebody else hold the lock "k" for a minute.
    void occupy() const { server_.command({"SET", "lock:k", "other", "PX", "60000"}); }
    /// Runs the loop until so many clients wait for "k" in the server's queue.
    [[nodiscard]] bool queue_reaches(std::int64_t length) {
        return loop_.run_until(
            [&] { return server_.command({"ZCARD", "waiters-order:{lock:k}"}).integer() == length; });
    }
    /// Runs the loop until the observer has seen `kind` so many times.
    [[nodiscard]] bool observes(Event::Kind kind, std::size_t times = 1) {
        return loop_.run_until([&] { return observer_.count(kind) >= times; });
    }
    /// Connects, and lets the server learn the script of a release.
    void warm_up(AsyncLockOperations& locks) {
        AsyncLockGuard guard = loop_.await(locks.lock("warm-up", {.wait_timeout = 10s}));
        loop_.await(guard.release());
    }

    RedisServer server_;
    RecordingObserver observer_;
    Loop loop_;
    AsyncDistributedLock locks_ = loop_.client(server_.url(), observed());
};

}  // namespace kunci::test::on_loop
