#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/detach_thread.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/asio/nodes.hpp>
#include <kunci/engine/interface/async_engine.hpp>
#include <kunci/time.hpp>

#include <exception>
#include <mutex>
#include <optional>
#include <stop_token>
#include <thread>

namespace kunci::detail::asio {

/// Runs an engine whose event loop is gone. It finishes the releases, and tells the guards that are left of their
/// loss. Its thread exists only while the engine has such work. Guarded by the host's mutex.
class StandIn {
    using Lock = std::unique_lock<std::mutex>;

  public:
    /// Both arguments must outlive this.
    StandIn(Nodes& nodes, AsyncEngine& engine) : nodes_{nodes}, engine_{engine} {}
    StandIn(const StandIn&) = delete;
    StandIn& operator=(const StandIn&) = delete;
    ~StandIn() {
        if (thread_.joinable())
            detail::join_or_detach_self(thread_);  // it has let go of the host, and so is about to end
    }

    /// Sends what needs no waiting, and leaves the rest to the thread. If none can be started, the keys expire.
    void go_on() noexcept {
        try {
            static_cast<void>(nodes_.run(engine_, true));
            changed_.notify_all();
            if (is_running_ || (engine_.is_idle() && !engine_.has_deliveries())) return;
            join();
            thread_ = detail::start_thread([this, host = nodes_.host.lock()] { run(*host); });
            is_running_ = true;
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch)
        }
    }

    /// Waits for a bounded time. `is_last`: the client is closed, so the thread ends too. It must not outlive that,
    /// because the process may exit next.
    ///
    /// A stop callback does not wait. Those of two clients may each destroy the other's last guard.
    void await_releases(Lock& lock, bool is_last) noexcept {
        if (is_own_thread) return;
        const os::CancellationDeferred deferred;
        const auto is_awaited = [&] {
            return is_last || (nodes_.sends_anywhere() && engine_.awaits_releases());
        };
        changed_.wait(lock, [&] { return !is_running_ || !is_awaited(); });
        if (!is_running_) join();
    }

  private:
    void join() {
        KUNCI_ASSERT(!is_running_);
        const os::CancellationDeferred deferred;
        if (thread_.joinable()) thread_.join();
    }

    void run(Host& host) noexcept {
        is_own_thread = true;
        Lock lock{host.mutex};
        try {
            while (take_turn(lock)) {
            }
        } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): no memory; the keys will expire
        }
        is_running_ = false;
        changed_.notify_all();
    }

    /// Returns false if the engine has nothing left to do.
    [[nodiscard]] bool take_turn(Lock& lock) {
        const TimePoint next = nodes_.run(engine_, true);
        static_cast<void>(engine_.take_deliveries());  // no call has a handler any more
        changed_.notify_all();
        if (std::optional<std::stop_source> lost = engine_.take_loss()) {
            lock.unlock();
            lost->request_stop();
            lock.lock();
        } else if (engine_.is_idle()) {
            return false;
        } else if (nodes_.has_commands()) {
            nodes_.sleep(lock, next);
        } else {
            changed_.wait_for(lock, sleep_from(SteadyClock::now(), next));
        }
        return true;
    }

    Nodes& nodes_;
    AsyncEngine& engine_;
    os::ConditionVariable changed_;  // the engine has run
    std::thread thread_;
    bool is_running_ = false;
    static inline thread_local bool is_own_thread = false;
};

}  // namespace kunci::detail::asio
