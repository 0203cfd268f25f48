#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/owed_releases.hpp>
#include <kunci/engine/protocol/release_queue.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/engine/threads/pump.hpp>
#include <kunci/lock_key.hpp>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::detail::threads {

/// Releases the leases whose release no caller waits for. It shares `protocol::OwedReleases` between threads,
/// and runs a `protocol::ReleaseQueue` on a thread that exists only while there is work. Thread-safe.
class BackgroundReleaser {
  public:
    /// Called with the key of a lock that may have become free. Never called after the destructor returns.
    using OnFree = std::function<void(const LockKey&)>;

    BackgroundReleaser(
        std::shared_ptr<Transport> transport, Clock& clock, Duration operation_timeout,
        OnFree on_free = [](const LockKey&) {})
        : state_{
              std::make_shared<State>(std::move(transport), clock, operation_timeout, std::move(on_free))} {}
    BackgroundReleaser(const BackgroundReleaser&) = delete;
    BackgroundReleaser& operator=(const BackgroundReleaser&) = delete;

    /// Waits for the last round. See `protocol::ReleaseQueue::stop`.
    ~BackgroundReleaser() {
        state_->stopped_at.store(state_->clock.now());
        state_->wakeup.signal();
        thread_.join_unless_self();
    }

    /// Shortens the last round, if one comes. See `protocol::ReleaseQueue::stop`.
    void end_by(Deadline latest) noexcept { state_->ends_by.store(latest); }

    /// Called in a forked child instead of the destructor. Drops the reference to the connections.
    void leave_to_parent() noexcept { state_->transport = nullptr; }

    /// See `protocol::OwedReleases::add`. If no thread can be started, the key is left to expire.
    void take(protocol::Lease&& lease, protocol::HolderIs holder) noexcept {
        try {
            const std::lock_guard lock{state_->mutex};
            if (!state_->owed.add(std::move(lease), holder, state_->clock.now())) return;
            state_->publish();
            if (!state_->running) {
                thread_.start([state = state_] { state->run(); });
                state_->running = true;
            }
        } catch (...) {  // NOLINT(bugprone-empty-catch): no memory or no thread; the key will expire
        }
        state_->wakeup.signal();
    }

    /// See `protocol::ReleaseQueue::note_failover`.
    void note_failover() noexcept {
        state_->has_failover = true;
        state_->wakeup.signal();
    }

    /// Whether any release is unfinished. Takes no mutex.
    [[nodiscard]] bool has_unfinished() const {
        return state_->has_unfinished.load(std::memory_order_acquire);
    }

    /// See `protocol::OwedReleases::blocking`.
    [[nodiscard]] std::vector<protocol::Lease> unfinished(const LockKey& key) const {
        if (!has_unfinished()) return {};
        const std::lock_guard lock{state_->mutex};
        return state_->owed.blocking(key.view());
    }

  private:
    struct State {
        State(std::shared_ptr<Transport> t, Clock& c, Duration timeout, OnFree f)
            : transport{std::move(t)},
              clock{c},
              on_free{std::move(f)},
              releases{transport->nodes(), timeout},
              owed{timeout} {}

        void run() noexcept {
            Pump pump{*transport, clock, &wakeup};
            while (begin_batch()) {
                try {
                    pump.step_together(*this) ? pump.deliver_ready(*this) : rest();
                } catch (...) {  // out of memory: the keys will expire
                    releases.clear();
                    const std::lock_guard lock{mutex};
                    owed.finish_all();
                    publish();
                }
            }
        }

        /// Returns false if there is no work. The thread must then touch nothing more, because another thread
        /// may have been started.
        bool begin_batch() noexcept {
            const std::lock_guard lock{mutex};
            running = queue().begin_batch(owed.take_new(), clock.now());
            return running;
        }

        void rest() {
            if (const auto until = queue().rest(clock.now())) clock.sleep_until(wakeup, *until);
        }

        /// Returns `releases`, which then knows of a failover, and whether the destructor is waiting.
        [[nodiscard]] protocol::ReleaseQueue& queue() {
            if (const TimePoint at = stopped_at.load(); at != (TimePoint::max)()) releases.stop(at, ends_by);
            if (has_failover.load() && has_failover.exchange(false)) releases.note_failover(clock.now());
            return releases;
        }

        /// REQUIRES: `mutex` is held.
        void publish() noexcept { has_unfinished.store(owed.size() != 0, std::memory_order_release); }

        // ---- the queue as Pump needs it ----------------------------------------------------------------

        [[nodiscard]] std::optional<protocol::Request> next_request(TimePoint now) {
            auto request = queue().next_request(now);
            for (const protocol::Lease& lease : releases.take_finished()) {
                const std::lock_guard lock{mutex};
                owed.finish(lease);
                publish();
            }
            return request;
        }
        void on_outcome(protocol::NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
            if (const LockKey* key = queue().on_outcome(node, id, outcome, now)) on_free(*key);
        }
        [[nodiscard]] TimePoint wake_at() { return queue().wake_at(clock.now()); }
        [[nodiscard]] bool awaits_outcomes() { return queue().awaits_outcomes(clock.now()); }
        void forget_requests() { releases.forget_requests(); }

        std::shared_ptr<Transport> transport;
        Clock& clock;
        const OnFree on_free;
        Wakeup wakeup;
        std::atomic<TimePoint> stopped_at{(TimePoint::max)()};
        std::atomic<Deadline> ends_by{(Deadline::max)()};
        std::atomic<bool> has_failover{false};
        protocol::ReleaseQueue releases;  // used only by the thread

        std::mutex mutex;
        protocol::OwedReleases owed;              // guarded by mutex
        std::atomic<bool> has_unfinished{false};  // written with mutex held
        bool running = false;                     // guarded by mutex
    };

    std::shared_ptr<State> state_;
    BackgroundThread thread_;  // guarded by state_->mutex until the destructor
};

}  // namespace kunci::detail::threads
