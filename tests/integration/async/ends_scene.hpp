#pragma once

#include "ends_servers.hpp"
#include "event_loop.hpp"

#include <gtest/gtest.h>

#include <array>
#include <exception>
#include <functional>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <type_traits>
#include <utility>

// One operation of one client, which ends_test.cpp runs step by step and then ends.

namespace kunci::test::on_loop::ends {

enum class Operation {
    lock,
    try_lock,
    acquire,
    wait,
    with_lock,
    release_guard,
    release_token,
    refresh,
    shutdown
};
inline constexpr std::array operation_names{"lock",          "try_lock",  "acquire",
                                            "wait",          "with_lock", "release_guard",
                                            "release_token", "refresh",   "shutdown"};

enum class Part { loop, client, guards };
using Order = std::array<Part, 3>;

struct Plan {
    Operation operation = Operation::lock;
    bool is_awaited = false;
    /// Whether the client holds another lock. If not, an acquire is the first thing that it does.
    bool has_bystander = true;
    Duration bystander_ttl = 5min;
    bool fencing = false;
    bool holds_at_least = false;
};

/// A loop, a client and its guards. The constructor starts the operation, and runs none of its handlers.
///
/// The TTL is longer than the test. So a key that is left behind stays.
class Scene {
  public:
    Scene(Servers& servers, const Plan& plan, std::string key)
        : servers_{servers}, plan_{plan}, key_{std::move(key)} {
        if (plan.operation == Operation::wait) servers.occupy(key_);
        servers.spare_open_connections();
        if (servers.size() == 1) {
            locks_ = &one_.emplace(loop().executor(), std::move(servers.connections().front()), unhurried);
        } else {
            locks_ = &several_.emplace(loop().executor(), servers.connections(), unhurried);
        }
        if (plan.has_bystander) {
            bystander_ =
                loop().await(locks_->lock(bystander_key(), {.ttl = plan.bystander_ttl, .wait_timeout = 10s}));
            bystander_loss_ = bystander_.stop_token();
        }
        prepare();
        plan.is_awaited ? start_coroutine() : start_with_callback();
    }
    Scene(const Scene&) = delete;
    Scene& operator=(const Scene&) = delete;

    [[nodiscard]] Loop& loop() { return loop_.value(); }
    [[nodiscard]] std::string bystander_key() const { return key_ + "-bystander"; }
    [[nodiscard]] bool has_ended() const { return has_ended_ || (job_ && job_->has_ended()); }
    [[nodiscard]] bool has_succeeded() const { return has_succeeded_; }
    /// Whether the application has got the lock.
    [[nodiscard]] bool is_granted() const { return is_granted_; }
    /// Whether the key is to outlive the scene.
    [[nodiscard]] bool keeps_key() const {
        const bool has_token = plan_.operation == Operation::acquire || plan_.operation == Operation::refresh;
        return is_granted_ && (plan_.holds_at_least || has_token);
    }

    /// Runs one handler, and lets the other holders react.
    [[nodiscard]] bool step() {
        if (!loop().step()) return false;
        ++steps_;
        if (plan_.operation == Operation::wait && (steps_ >= longest_wait || is_listening()))
            servers_.vacate();
        if (plan_.operation == Operation::shutdown && bystander_loss_.stop_requested()) bystander_ = {};
        return true;
    }
    [[nodiscard]] bool finish() {
        const TimePoint start = SteadyClock::now();
        while (!has_ended() && SteadyClock::now() - start <= in_the_end && step()) {
        }
        return has_ended();
    }

    void cancel() {
        if (job_) {
            job_->cancel();
        } else if (!has_ended_) {
            signal_.emit(Cancellation::terminal);
        }
    }

    /// The guards are let go only when they are told.
    void shut_down() {
        Answer<bool> answer;
        locks_->shutdown(answer.handler());
        const bool has_answer = loop().run_until([&] {
            expect_honest_guards();
            for (AsyncLockGuard* guard : {&guard_, &bystander_}) {
                if (guard->stop_token().stop_requested()) *guard = {};
            }
            return answer.has_ended();
        });
        EXPECT_TRUE(has_answer) << "shutdown() does not end";
        EXPECT_FALSE(answer.error || guard_.held() || bystander_.held());
        if (!has_answer) loop_.reset();  // the handler refers to the answer
    }

    void destroy(Part part) {
        if (part == Part::loop) loop_.reset();
        if (part == Part::client) {
            one_.reset();
            several_.reset();
        }
        if (part == Part::guards) {
            guard_ = {};
            bystander_ = {};
        }
    }
    [[nodiscard]] AsyncLockGuard take_bystander() { return std::move(bystander_); }

    /// A guard that says that it holds its lock is right.
    void expect_honest_guards() {
        const bool has_key = servers_.most_have(key_);
        EXPECT_TRUE(has_key || !guard_.held());
        const bool has_bystander_key = servers_.most_have(bystander_key());
        EXPECT_TRUE(has_bystander_key || !bystander_.held());
    }
    /// For the parent of a fork.
    void expect_to_hold() {
        expect_honest_guards();
        if (plan_.operation == Operation::shutdown) return;
        EXPECT_EQ(bystander_.held(), plan_.has_bystander);
        EXPECT_FALSE(bystander_loss_.stop_requested());
        const bool gives_guard = plan_.operation == Operation::lock ||
                                 plan_.operation == Operation::try_lock || plan_.operation == Operation::wait;
        EXPECT_EQ(guard_.held(), gives_guard);
    }
    /// For the child of a fork.
    [[nodiscard]] bool knows_that_it_holds_nothing() const {
        const bool is_told = !plan_.has_bystander || bystander_loss_.stop_requested();
        return is_told && !guard_.held() && !bystander_.held();
    }

  private:
    /// The steps after which the other holder releases, if the waiter has not subscribed by then.
    static constexpr int longest_wait = 12;

    [[nodiscard]] bool is_listening() { return servers_.waiters(key_) > 0 && servers_.has_subscriber(); }

    [[nodiscard]] AsyncLockOptions options() const {
        const bool tries_once = plan_.operation == Operation::try_lock;
        return {.ttl = 5min,
                .wait_timeout = tries_once ? 0min : 1min,
                .retry_interval = 10ms,
                .fencing = plan_.fencing,
                .hold_at_least = plan_.holds_at_least ? 4min : 0min};
    }

    /// Takes the lock for an operation that needs one.
    void prepare() {
        if (plan_.operation == Operation::release_guard) {
            static_cast<void>(keep(loop().await(locks_->lock(key_, options()))));
        } else if (plan_.operation == Operation::release_token || plan_.operation == Operation::refresh) {
            static_cast<void>(keep(loop().await(locks_->acquire(key_, options()))));
        } else if (plan_.operation == Operation::shutdown) {
            const Work endless = [this](AsyncLockGuard&) {
                is_granted_ = true;
                return sleep_for(1h);
            };
            loop().spawn(locks_->with_lock(key_, options(), endless));
            EXPECT_TRUE(loop().run_until([&] { return is_granted_; }));
        }
    }

    // Each keeps the result of an operation, and returns whether it is a success.
    [[nodiscard]] static bool keep(bool result) { return result; }
    [[nodiscard]] bool keep(AsyncLockGuard guard) {
        guard_ = std::move(guard);
        return is_granted_ = guard_.stop_token().stop_possible();
    }
    [[nodiscard]] bool keep(LockToken token) {
        token_ = std::move(token);
        return is_granted_ = true;
    }
    template <typename Value>
    [[nodiscard]] bool keep(std::optional<Value> result) {
        return result && keep(*std::move(result));
    }

    Task<> short_work() {
        is_granted_ = true;
        co_await yield();
    }

    template <typename Value>
    [[nodiscard]] auto callback() {
        return bind_cancellation_slot(signal_.slot(),
                                      std::function{[this](std::error_code error, Value result) {
                                          EXPECT_FALSE(std::exchange(has_ended_, true));
                                          has_succeeded_ = keep(std::move(result)) && !error;
                                      }});
    }
    void start_with_callback() {
        const std::function<void(std::exception_ptr)> after_work = [this](const std::exception_ptr& thrown) {
            EXPECT_FALSE(std::exchange(has_ended_, true));
            has_succeeded_ = !thrown;
        };
        switch (plan_.operation) {
            case Operation::lock:
            case Operation::wait:
                return locks_->lock(key_, options(), callback<AsyncLockGuard>());
            case Operation::try_lock:
                return locks_->try_lock(key_, options(), callback<std::optional<AsyncLockGuard>>());
            case Operation::acquire:
                return locks_->acquire(key_, options(), callback<std::optional<LockToken>>());
            case Operation::with_lock:
                return locks_->with_lock(key_, options(), work_,
                                         bind_cancellation_slot(signal_.slot(), after_work));
            case Operation::release_guard:
                return guard_.release(callback<bool>());
            case Operation::release_token:
                return locks_->release(token_.value(), callback<bool>());
            case Operation::refresh:
                return locks_->refresh(token_.value(), 6min, callback<bool>());
            case Operation::shutdown:
                return locks_->shutdown(callback<bool>());
        }
    }

    template <typename Value>
    Task<> see_through(Task<Value> operation) {
        try {
            if constexpr (std::is_void_v<Value>) {
                co_await std::move(operation);
                has_succeeded_ = true;
            } else {
                Value result = co_await std::move(operation);
                has_succeeded_ = keep(std::move(result));
            }
        } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch): it has not succeeded
        }
        has_ended_ = true;
    }
    [[nodiscard]] Task<> coroutine() {
        switch (plan_.operation) {
            case Operation::lock:
            case Operation::wait:
                return see_through(locks_->lock(key_, options()));
            case Operation::try_lock:
                return see_through(locks_->try_lock(key_, options()));
            case Operation::acquire:
                return see_through(locks_->acquire(key_, options()));
            case Operation::with_lock:
                return see_through(locks_->with_lock(key_, options(), work_));
            case Operation::release_guard:
                return see_through(guard_.release());
            case Operation::release_token:
                return see_through(locks_->release(token_.value()));
            case Operation::refresh:
                return see_through(locks_->refresh(token_.value(), 6min));
            case Operation::shutdown:
                break;
        }
        return see_through(locks_->shutdown());
    }
    void start_coroutine() { job_ = loop().spawn(coroutine()); }

    Servers& servers_;
    const Plan plan_;
    const std::string key_;
    const Work work_ = [this](AsyncLockGuard&) { return short_work(); };
    int steps_ = 0;
    bool is_granted_ = false;
    bool has_ended_ = false;
    bool has_succeeded_ = false;
    Signal signal_;
    std::optional<Job> job_;
    std::optional<LockToken> token_;
    std::stop_token bystander_loss_;
    AsyncLockGuard guard_;
    AsyncLockGuard bystander_;
    std::optional<AsyncDistributedLock> one_;
    std::optional<AsyncRedlock> several_;
    AsyncLockOperations* locks_ = nullptr;
    std::optional<Loop> loop_{std::in_place};
};

}  // namespace kunci::test::on_loop::ends
