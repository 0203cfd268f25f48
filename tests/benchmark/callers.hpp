#pragma once

// The callers of a service, as threads of the blocking client and as coroutines on an event loop.

#include <kunci/asio.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "calls.hpp"
#include "spawn.hpp"

#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <asio/use_awaitable.hpp>
#include <asio/use_future.hpp>

#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::benchmark {

/// What some callers do again and again: acquire the lock, hold it, and release it.
struct Role {
    std::size_t callers = 1;
    bool shared = false;
    std::optional<std::int64_t> limit = std::nullopt;
    TimeSpan wait_timeout = TimeSpan::max();
    Duration tenure{};
    Duration spread{};           ///< The first calls lie evenly over this time.
    Duration period{};           ///< From one call of a caller to its next. With 0, it asks again at once.
    bool ends_by_scope = false;  ///< Otherwise the caller awaits `release()`.

    /// A caller skips the calls that it has missed. So a stall does not bring the callers into step.
    [[nodiscard]] Instant next_call(Instant last) const {
        const Instant now = Instant::clock::now();
        return period == Duration{} ? now : last + period * ((now - last) / period + 1);
    }
};

/// Clients with default options, and callers that use them until this is destroyed.
class Callers {
  public:
    static constexpr std::string_view key = "service";

    Callers() = default;
    Callers(const Callers&) = delete;
    Callers& operator=(const Callers&) = delete;
    virtual ~Callers() = default;

    /// Adds callers, evenly to all clients.
    const Calls& add(const Role& role, Instant begin = Instant::clock::now()) {
        Calls& calls = calls_.emplace_back();
        for (std::size_t i = 0; i < role.callers; ++i) {
            const Duration gap = role.spread / static_cast<Duration::rep>(role.callers);
            start(i, role, begin + gap * static_cast<Duration::rep>(i), calls);
        }
        return calls;
    }

    virtual void lock_all(const std::vector<std::string>& keys) = 0;
    /// Returns whether all keys of `lock_all` were still held.
    [[nodiscard]] virtual bool release_all() = 0;

  private:
    virtual void start(std::size_t number, const Role& role, Instant first, Calls& calls) = 0;

    std::deque<Calls> calls_;
};

class Threads final : public Callers {
  public:
    Threads(const std::string& url, std::size_t clients) {
        while (clients_.size() < clients) clients_.emplace_back(HiredisConnection{url});
    }
    ~Threads() override {
        // All before the first join, which may take a round trip.
        for (std::jthread& each : threads_) each.request_stop();
    }

    void lock_all(const std::vector<std::string>& keys) override {
        all_.emplace(clients_.front().lock_all(keys));
    }
    bool release_all() override { return all_ && all_->release(); }

  private:
    void start(std::size_t number, const Role& role, Instant first, Calls& calls) override {
        LockOperations& locks = clients_[number % clients_.size()];
        threads_.emplace_back([&locks, role, first, &calls](const std::stop_token& stop) {
            repeat(locks, role, first, calls, stop);
        });
    }

    static void repeat(LockOperations& locks, const Role& role, Instant due, Calls& calls,
                       const std::stop_token& stop) {
        const LockOptions how{
            .wait_timeout = role.wait_timeout, .cancel = stop, .shared = role.shared, .limit = role.limit};
        for (; sleep_until(due, stop); due = role.next_call(due)) {
            std::error_code error;
            const Instant began = Instant::clock::now();
            auto guard = locks.try_lock(key, how, error);
            calls.add(began, guard.has_value(), error);
            if (!guard) continue;
            sleep_until(Instant::clock::now() + role.tenure, stop);
            if (!role.ends_by_scope) static_cast<void>(guard->release(error));
        }
    }

    /// Returns false at once on a stop request.
    static bool sleep_until(Instant end, const std::stop_token& stop) {
        std::mutex mutex;
        std::unique_lock lock{mutex};
        std::condition_variable_any{}.wait_until(lock, stop, end, [] { return false; });
        return !stop.stop_requested();
    }

    std::deque<RedisLock> clients_;
    std::optional<MultiLockGuard> all_;
    std::vector<std::jthread> threads_;
};

/// All clients share one event loop, which has one thread.
class Coroutines final : public Callers {
  public:
    Coroutines(const std::string& url, std::size_t clients) {
        while (clients_.size() < clients)
            clients_.emplace_back(context_.get_executor(), HiredisConnection{url});
        loop_ = std::jthread{[this] {
            const auto work = asio::make_work_guard(context_);
            context_.run();
        }};
    }
    ~Coroutines() override { context_.stop(); }

    void lock_all(const std::vector<std::string>& keys) override {
        all_.emplace(clients_.front().lock_all(keys, {}, asio::use_future).get());
    }
    bool release_all() override { return all_ && all_->release(asio::use_future).get(); }

  private:
    void start(std::size_t number, const Role& role, Instant first, Calls& calls) override {
        spawn(context_, repeat(clients_[number % clients_.size()], role, first, calls));
    }

    Task repeat(AsyncLockOperations& locks, Role role, Instant due, Calls& calls) {
        const AsyncLockOptions how{
            .wait_timeout = role.wait_timeout, .shared = role.shared, .limit = role.limit};
        for (asio::steady_timer timer{context_};; due = role.next_call(due)) {
            timer.expires_at(due);
            co_await timer.async_wait(asio::use_awaitable);
            std::error_code error;
            const Instant began = Instant::clock::now();
            auto guard = co_await locks.try_lock(key, how, error);
            calls.add(began, guard.has_value(), error);
            if (!guard) continue;
            timer.expires_after(role.tenure);
            co_await timer.async_wait(asio::use_awaitable);
            if (!role.ends_by_scope) co_await guard->release(error);
        }
    }

    asio::io_context context_;
    std::deque<AsyncDistributedLock> clients_;
    std::optional<AsyncMultiLockGuard> all_;
    std::jthread loop_;
};

}  // namespace kunci::benchmark
