#pragma once

#include <kunci/callback.hpp>
#include <kunci/hiredis.hpp>

#include "support/answer.hpp"
#include "support/locks_on_redis.hpp"
#include "support/mentions.hpp"
#include "support/process_facts.hpp"
#include "support/recording_observer.hpp"
#include "support/thrown_by.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <stdexcept>
#include <string>
#include <utility>

// What the tests of the callback client share. tests/integration/promises has what it promises like the other clients.

namespace kunci::test::with_callbacks {

using namespace std::chrono_literals;

/// How long a test waits for what must come.
inline const Bound in_the_end = 10s + slack;
/// No refresh and no timeout is due during a test.
inline const AsyncLockOptions lasting{.ttl = 5min, .wait_timeout = 10min};

/// The event loop of an application, which a test turns by hand.
class OwnLoop {
  public:
    [[nodiscard]] CallbackLockClient::Post post() {
        return [this](std::function<void()> function) {
            const std::lock_guard lock{mutex_};
            posted_.push_back(std::move(function));
        };
    }

    /// Waits for the next function, and throws if none comes.
    [[nodiscard]] std::function<void()> take() {
        if (!poll_until([this] { return size() > 0; }, in_the_end))
            throw std::runtime_error{"nothing was posted"};
        const std::lock_guard lock{mutex_};
        std::function<void()> first = std::move(posted_.front());
        posted_.pop_front();
        return first;
    }
    void run_one() { take()(); }

    [[nodiscard]] std::size_t size() const {
        const std::lock_guard lock{mutex_};
        return posted_.size();
    }

  private:
    mutable std::mutex mutex_;
    std::deque<std::function<void()>> posted_;
};

/// Holds up the threads that enter it, until it is opened.
class Gate {
  public:
    void enter() {
        ++entered_;
        is_open_.wait(false);
    }
    [[nodiscard]] bool is_entered(int times = 1) const {
        return poll_until([&] { return entered_ >= times; }, in_the_end);
    }
    void open() {
        is_open_ = true;
        is_open_.notify_all();
    }

  private:
    std::atomic<int> entered_{0};
    std::atomic<bool> is_open_{false};
};

/// A server, and a client that a test may destroy or replace.
class CallbackBench : public ::testing::Test {
  protected:
    CallbackBench() { make_client(); }
    ~CallbackBench() override {
        gate_.open();
        locks_.reset();
    }

    void make_client(CallbackLockClient::Post post = {}, Observer* observer = nullptr) {
        locks_.emplace(HiredisConnection{server_.url()},
                       ClientOptions{.operation_timeout = 10s, .observer = observer}, std::move(post));
    }

    /// REQUIRES: callbacks are not posted to `loop_`.
    [[nodiscard]] CallbackLockGuard lock(const std::string& key, const AsyncLockOptions& options = lasting) {
        const Answer<CallbackLockGuard> answer;
        locks_->lock(key, options, answer);
        answer.take_error().rethrow();
        return answer.take();
    }

    void occupy(const std::string& key) {
        server_.command({"SET", "lock:" + key, "stranger", "PX", "600000"});
    }
    [[nodiscard]] bool is_taken(const std::string& key) const {
        return server_.command({"EXISTS", "lock:" + key}).integer() == 1;
    }
    [[nodiscard]] bool has_waiters(const std::string& key) const {
        const std::string queue = "waiters-order:{lock:" + key + "}";
        return poll_until([&] { return server_.command({"EXISTS", queue}).integer() == 1; }, in_the_end);
    }
    [[nodiscard]] bool is_freed(const std::string& key) const {
        return poll_until([&] { return !is_taken(key); }, in_the_end);
    }

    RedisServer server_;
    OwnLoop loop_;
    Gate gate_;
    std::optional<CallbackLockClient> locks_;
};

}  // namespace kunci::test::with_callbacks
