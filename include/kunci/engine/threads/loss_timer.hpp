#pragma once

#include <kunci/clock.hpp>
#include <kunci/engine/protocol/timers.hpp>
#include <kunci/engine/threads/background_thread.hpp>
#include <kunci/engine/threads/timer_queue.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::threads {

/// Detects in time that a lease has expired. One thread serves all leases of a client; the first lease starts
/// it. Thread-safe.
///
/// Nothing that hangs can delay the thread. It does no I/O and takes no mutex that is held during I/O. It
/// runs no application code, unless `CallbackExecutor` runs out of memory or threads.
///
/// A lease is polled at the expiry time that its last poll returned, and after the machine was suspended. A
/// refresh does not touch the timer. A new lease wakes the thread only if it expires before all others.
class LossTimer {
  public:
    /// An object with an expiry time that may move.
    class Watched : public protocol::Timers<Watched>::Entry {
      public:
        Watched() = default;
        Watched(const Watched&) = delete;
        Watched& operator=(const Watched&) = delete;
        virtual ~Watched() = default;

        /// Called on the timer's thread. If the lease is lost, starts the notification without waiting for
        /// it. Returns the time of the next poll, or nothing to stop watching.
        virtual std::optional<TimePoint> poll(TimePoint now) = 0;

        /// Whether this is a lease on the given lock key. Takes no mutex.
        [[nodiscard]] virtual bool is_of(std::string_view /*key*/) const { return false; }
    };

    /// `on_wake` is called on the timer's thread once it has started, and after each `wake()`. It must not
    /// throw.
    explicit LossTimer(
        Clock& clock, std::function<void()> on_wake = [] {})
        : state_{std::make_shared<State>(clock, std::move(on_wake))} {}
    LossTimer(const LossTimer&) = delete;
    LossTimer& operator=(const LossTimer&) = delete;
    ~LossTimer() {
        state_->stopping = true;
        state_->wakeup.signal();
        thread_.join_unless_self();
    }

    /// Adds `watched`, to be polled first at `at`. Throws `std::system_error` if the thread cannot be
    /// started.
    void watch(std::shared_ptr<Watched> watched, TimePoint at) {
        thread_.start_once(state_);
        if (state_->timers.add(std::move(watched), at)) wake();
    }

    /// Polls `watched` as soon as possible.
    void poll_now(const Watched& watched) {
        if (state_->timers.bring_forward(watched)) wake();
    }

    /// Polls all leases soon. See `protocol::Timers::spread_from`.
    void poll_all_soon() {
        state_->wants_all = true;
        wake();
    }

    /// Whether a lease on this lock key is watched. Linear in the number of leases.
    [[nodiscard]] bool watches(std::string_view key) {
        return state_->timers.has_any([key](const Watched& each) { return each.is_of(key); });
    }

    /// Makes the thread call `on_wake` soon.
    void wake() { state_->wakeup.signal(); }

    /// Stops watching `watched`. No new poll of it begins. Does not wait for a poll in progress.
    void cancel(const Watched& watched) { state_->timers.cancel(watched); }

    /// Like `cancel`, but also waits for a poll of `watched` in progress, unless called from that poll.
    /// REQUIRES: the caller holds no mutex that a poll may need.
    void cancel_and_wait(const Watched& watched) { state_->timers.cancel_and_wait(watched); }

    /// Waits until no poll is in progress. Returns at once if called from a poll.
    void await_poll() { state_->timers.await_poll(); }

  private:
    // Shared with the thread. The thread outlives the timer if it destroys the timer itself.
    struct State {
        State(Clock& c, std::function<void()> f) : clock{c}, on_wake{std::move(f)} {}

        void run() {
            while (true) {
                poll_due();
                if (stopping) return;  // the objects that on_wake uses may be gone
                on_wake();
                if (stopping) return;  // the clock may be gone
                const TimePoint until = timers.begin_sleep(clock.now());
                if (until == (TimePoint::max)()) {
                    clock.sleep_until(wakeup, until);
                } else if (clock.watch_until(wakeup, until)) {
                    timers.bring_all_forward();  // after a suspend, the other threads have overslept
                }
            }
        }

        void poll_due() {
            const TimePoint now = clock.now();
            if (wants_all.exchange(false)) timers.spread_from(now);
            while (!stopping) {
                std::shared_ptr<Watched> due = timers.begin_poll(now);
                if (!due) return;
                const std::optional<TimePoint> next = due->poll(now);
                timers.end_poll(std::move(due), next);
            }
        }

        Clock& clock;
        const std::function<void()> on_wake;
        Wakeup wakeup;
        TimerQueue<Watched> timers;
        std::atomic<bool> stopping{false};
        std::atomic<bool> wants_all{false};
    };

    std::shared_ptr<State> state_;
    ThreadOnDemand thread_;
};

}  // namespace kunci::detail::threads
