#pragma once

#include <kunci/clock.hpp>
#include <kunci/engine/driver/background_thread.hpp>
#include <kunci/engine/driver/timer_queue.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::driver {

/// Notices in time that a lease has ended. One thread for all leases of a client, started by the first; it does no
/// I/O, takes no lock that is held during I/O, and runs no code of the application, so nothing that hangs can delay
/// it. Thread-safe.
///
/// A lease is looked at when it would have ended as of the last look, and when the machine was suspended. Refreshing it
/// does not touch the timer, and a new lease wakes the thread only if it ends before all others.
class LossTimer {
  public:
    /// Something that ends at an instant which may move.
    class Watched : public TimerQueue<Watched>::Entry {
      public:
        Watched() = default;
        Watched(const Watched&) = delete;
        Watched& operator=(const Watched&) = delete;
        virtual ~Watched() = default;

        /// Called on the timer's thread: has the loss told if there is one, without waiting for that. Returns when to
        /// look next, or nothing if there is nothing more to watch.
        virtual std::optional<TimePoint> poll(TimePoint now) = 0;

        /// Whether it is the lease of this lock key. Takes no lock.
        [[nodiscard]] virtual bool is_of(std::string_view /*key*/) const { return false; }
    };

    /// `chore`: called on the timer's thread once it has started, and after each `wake()`. It must not throw.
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

    /// Looks at `watched` from `at` on. Throws `std::system_error` if the thread cannot be started.
    void watch(std::shared_ptr<Watched> watched, TimePoint at) {
        thread_.start_once(state_);
        if (state_->timers.add(std::move(watched), at)) wake();
    }

    /// Looks at `watched` as soon as possible.
    void poll_now(const Watched& watched) {
        if (state_->timers.bring_forward(watched)) wake();
    }

    /// Looks at everything soon, 25 000 leases a second. A look may cause a refresh, and those that are due must not wait behind many.
    void poll_all_soon() {
        state_->wants_all = true;
        wake();
    }

    /// Whether a lease of this lock key is watched. Its time grows with the number of leases.
    [[nodiscard]] bool watches(std::string_view key) {
        return state_->timers.has_any([key](const Watched& each) { return each.is_of(key); });
    }

    /// Has the chore done soon.
    void wake() { state_->wakeup.signal(); }

    /// No look begins after this; one that is under way is not waited for.
    void cancel(const Watched& watched) { state_->timers.cancel(watched); }

    /// The same, but returns when no look at `watched` is under way (unless called from it). Not with anything held
    /// that a look may want.
    void cancel_and_wait(const Watched& watched) { state_->timers.cancel_and_wait(watched); }

    /// Returns when no look is under way, unless called from one.
    void await_poll() { state_->timers.await_poll(); }

  private:
    // Shared with the thread, which may outlive the timer when the timer is destroyed on it.
    struct State {
        State(Clock& c, std::function<void()> f) : clock{c}, on_wake{std::move(f)} {}

        void run() {
            while (true) {
                poll_due();
                if (stopping) return;  // then there may be nobody any more for whom to do the chore
                on_wake();
                if (stopping) return;  // and no clock
                const TimePoint until = timers.begin_sleep(clock.now());
                if (until == (TimePoint::max)()) {
                    clock.sleep_until(wakeup, until);
                } else if (clock.watch_until(wakeup, until)) {
                    timers.bring_all_forward();  // after a suspend the others have overslept
                }
            }
        }

        void poll_due() {
            const TimePoint now = clock.now();
            if (wants_all.exchange(false)) timers.spread_from(now, 250, std::chrono::milliseconds{10});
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

}  // namespace kunci::driver
