#pragma once

#include <kunci/detail/immortal.hpp>
#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <memory>
#include <mutex>
#include <string_view>
#include <utility>

namespace kunci {

/// A signal that wakes a sleeping thread, for implementations of `Clock`.
///
/// A signal is never lost: it stays pending until it has ended one sleep. Only one thread may sleep at a
/// time. Any number of threads may signal.
class Wakeup {
  public:
    /// Interface to another way of sleeping, for a thread that waits for more than a signal.
    class Bed {
      public:
        Bed() = default;
        Bed(const Bed&) = delete;
        Bed& operator=(const Bed&) = delete;
        /// Ends the current sleep, or the next one if no thread sleeps now. Thread-safe.
        virtual void wake() noexcept = 0;

      protected:
        ~Bed() = default;
    };

    /// Forwards the signals of a `Wakeup` to a `Bed` for a scope. A `Wakeup` may have only one at a time.
    class Elsewhere {
      public:
        /// Starts forwarding. A pending signal is consumed, and wakes `bed` at once.
        Elsewhere(Wakeup& wakeup, Bed& bed) : wakeup_{wakeup} {
            if (wakeup_.move_to(&bed)) bed.wake();
        }
        Elsewhere(const Elsewhere&) = delete;
        Elsewhere& operator=(const Elsewhere&) = delete;
        ~Elsewhere() { wakeup_.move_to(nullptr); }

      private:
        Wakeup& wakeup_;
    };

    /// Ends the current sleep, or the next one if no thread sleeps now. Thread-safe.
    void signal() {
        {
            const std::lock_guard lock{mutex_};
            signalled_ = true;
            if (bed_ != nullptr) bed_->wake();
        }
        condition_.notify_one();
    }

    /// Sleeps until a signal arrives, for at most `longest` on the operating system's clock. Consumes the
    /// signal, and returns true if there was one.
    bool wait_for(Duration longest) {
        std::unique_lock lock{mutex_};
        condition_.wait_for(lock, longest, [this] { return signalled_; });
        return std::exchange(signalled_, false);
    }

    /// Sleeps until a signal arrives, and consumes the signal.
    void wait() {
        std::unique_lock lock{mutex_};
        condition_.wait(lock, [this] { return signalled_; });
        signalled_ = false;
    }

    /// Sleeps until a signal arrives, and leaves the signal pending. This lets a clock that counts its
    /// sleepers consume the signal and lower the count in one step.
    void await() {
        std::unique_lock lock{mutex_};
        condition_.wait(lock, [this] { return signalled_; });
    }

    /// Returns true if a signal has arrived and has not been consumed yet.
    [[nodiscard]] bool pending() const {
        const std::lock_guard lock{mutex_};
        return signalled_;
    }

    /// Consumes the pending signal, and returns true if there was one.
    bool take() {
        const std::lock_guard lock{mutex_};
        return std::exchange(signalled_, false);
    }

  private:
    /// Sets the bed, or removes it if `bed` is null. Returns true if a pending signal was consumed for `bed`.
    bool move_to(Bed* bed) {
        const std::lock_guard lock{mutex_};
        bed_ = bed;
        return bed != nullptr && std::exchange(signalled_, false);
    }

    mutable std::mutex mutex_;
    detail::os::ConditionVariable condition_;
    bool signalled_ = false;  // guarded by mutex_
    Bed* bed_ = nullptr;      // guarded by mutex_
};

/// The source of time for locks. The default is `SystemClock`. Tests use `testing::ManualClock`.
///
/// An implementation must be thread-safe. A clock must outlive every object that it is passed to.
class Clock {
  public:
    Clock() = default;
    Clock(const Clock&) = delete;
    Clock& operator=(const Clock&) = delete;
    virtual ~Clock() = default;

    /// Returns the current time, which never goes backwards.
    [[nodiscard]] virtual TimePoint now() const noexcept = 0;

    /// Returns this machine's wall-clock time since 1970. It may jump: no guarantee of a lock depends on it.
    [[nodiscard]] virtual Duration time_of_day() const noexcept {
        return std::chrono::system_clock::now().time_since_epoch();
    }

    /// Returns true for a clock of tests. Their results must not depend on the host and the process, so a client with
    /// such a clock gives its guards no default label. Nor does it wait out the restart grace of a server, since nothing
    /// may move the clock meanwhile.
    [[nodiscard]] virtual bool is_for_tests() const noexcept { return false; }

    /// Sleeps until `wakeup` is signalled or the time is `until`. It may return early. If the machine is
    /// suspended meanwhile, it may return late by the length of the suspension.
    virtual void sleep_until(Wakeup& wakeup, TimePoint until) = 0;

    /// Sleeps like `sleep_until()`, but detects a suspension of the machine. Returns true soon after the
    /// machine resumes, and false if it was not suspended. One thread of a client calls this on behalf of the
    /// others. The default implementation never reports a suspension.
    virtual bool watch_until(Wakeup& wakeup, TimePoint until) {
        sleep_until(wakeup, until);
        return false;
    }

    /// Tells the clock of a thread that works for a lock, until the result is destroyed. That may be after the
    /// clock's end. This lets a clock for tests know when all work is done. The default implementation does
    /// nothing.
    ///
    /// The thread is idle while it sleeps on `wakeup`, and never if that is null. `key` is the lock that it
    /// acquires, without the prefix. It is empty for a thread in the background.
    [[nodiscard]] virtual std::shared_ptr<void> track_thread(const Wakeup* /*wakeup*/,
                                                             std::string_view /*key*/) {
        return nullptr;
    }
};

/// The real clock, which reads `SteadyClock`.
class SystemClock final : public Clock {
  public:
    [[nodiscard]] TimePoint now() const noexcept override { return SteadyClock::now(); }

    void sleep_until(Wakeup& wakeup, TimePoint until) override {
        wakeup.wait_for(saturating_until(now(), until));
    }

    // A condition variable waits on a clock that stops while the machine is suspended. User space is not
    // notified of a suspension, so a thread has to poll. One such thread for each client is enough.
    bool watch_until(Wakeup& wakeup, TimePoint until) override {
        const Duration before = suspended();
        for (TimePoint now = this->now(); now < until; now = this->now()) {
            if (wakeup.wait_for(std::min(saturating_until(now, until), poll_interval))) return false;
            if (suspended() - before > shortest_suspend) return true;
        }
        return false;
    }

    /// Returns the clock that locks use by default. It has no state and is never destroyed, so guards may
    /// live until the very end of the process.
    static SystemClock& instance() { return detail::immortal<SystemClock>(); }

  private:
    static constexpr Duration poll_interval = std::chrono::seconds{1};
    static constexpr Duration shortest_suspend = std::chrono::milliseconds{100};

    /// Returns the total time that the machine has been suspended since it booted. The result is inexact by
    /// the time between the two clock readings.
    [[nodiscard]] static Duration suspended() {
        return SteadyClock::now().time_since_epoch() - std::chrono::steady_clock::now().time_since_epoch();
    }
};

}  // namespace kunci
