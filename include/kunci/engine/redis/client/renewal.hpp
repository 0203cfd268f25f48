#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/is_locked.hpp>
#include <kunci/detail/os/cancellation.hpp>
#include <kunci/detail/start_thread.hpp>
#include <kunci/engine/redis/client/dispatcher.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/client/pipeline.hpp>
#include <kunci/engine/redis/client/sessions.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <new>
#include <optional>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>

namespace kunci::detail::redis {

/// Replaces a session before it reaches `HiredisOptions::max_connection_age`. A background thread does this,
/// so no command waits for the new session or checks the age of the old one.
class Renewal {
  public:
    /// A `max_age` of 0 means no limit and no thread. REQUIRES: `dispatcher` outlives this object.
    Renewal(Dispatcher& dispatcher, Duration max_age) : dispatcher_{dispatcher}, max_age_{max_age} {}
    Renewal(const Renewal&) = delete;
    Renewal& operator=(const Renewal&) = delete;
    ~Renewal() {
        const os::CancellationDeferred deferred;
        stop_.request_stop();
        wakeup_.signal();
        if (thread_.joinable()) thread_.join();
    }

    /// Starts the thread if it is needed and not running yet. Returns a fault if it cannot be started.
    [[nodiscard]] std::optional<Fault> start() {
        KUNCI_ASSERT(is_locked(dispatcher_.mutex));
        if (max_age_ == Duration::zero() || thread_.joinable()) return std::nullopt;
        try {
            thread_ = start_thread([this] { run(); });
        } catch (const std::system_error& error) {
            return dispatcher_.unsent(Errc::unreachable,
                                      std::string{"no thread for max_connection_age: "} + error.what());
        }
        return std::nullopt;
    }

  private:
    void run() {
        const std::stop_token stop = stop_.get_token();
        while (!stop.stop_requested()) {
            ClientLock lock{dispatcher_.mutex};
            const TimePoint next = step(stop, lock);
            dispatcher_.hand_over(lock);
            SystemClock::instance().watch_until(wakeup_, next);
        }
    }

    /// Replaces or retires the current session if it is due. Returns when to run again. A session that is
    /// established meanwhile is not due before that time.
    [[nodiscard]] TimePoint step(const std::stop_token& stop, ClientLock& lock) {
        const TimePoint now = SteadyClock::now();
        Pipeline* pipeline = dispatcher_.sessions.current();
        if (pipeline == nullptr) return saturating_add(now, max_age_ / 4);
        // The server's count includes the login. The cap leaves a slowly established session some time for
        // use.
        const TimePoint born = pipeline->made_at() - std::min(pipeline->connecting_took(), max_age_ / 2);
        const TimePoint due = saturating_add(born, max_age_ - max_age_ / 4);
        // This leaves time for the last replies.
        const TimePoint end = saturating_add(born, max_age_ - max_age_ / 20);
        if (now < due) return due;
        if (now >= end) {
            dispatcher_.sessions.retire(*pipeline);
            return now;
        }
        if (replace({end, &stop}, lock)) return now;
        constexpr Duration longest_pause = std::chrono::seconds{5};
        return std::min(end, SteadyClock::now() + std::min(max_age_ / 50, longest_pause));
    }

    /// Makes one attempt. Returns true if a new session now takes the commands.
    [[nodiscard]] bool replace(const Limit& limit, ClientLock& lock) {
        try {
            return dispatcher_.sessions.replace_current(limit, lock);
        } catch (const std::bad_alloc&) {
            return false;
        }
    }

    Dispatcher& dispatcher_;
    const Duration max_age_;
    std::stop_source stop_;
    Wakeup wakeup_;
    std::thread thread_;  // guarded by the mutex until the destructor
};

}  // namespace kunci::detail::redis
