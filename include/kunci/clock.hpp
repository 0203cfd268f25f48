#pragma once

#include <kunci/detail/immortal.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <utility>

namespace kunci {

/// What a sleeping thread is woken by. `signal()` before, during or after the sleep ends exactly one sleep,
/// so no wake-up is ever lost. One sleeper at a time; any number of signalling threads.
class Wakeup {
  public:
    /// Where a thread sleeps that waits for more than a signal.
    class Bed {
      public:
        Bed() = default;
        Bed(const Bed&) = delete;
        Bed& operator=(const Bed&) = delete;
        /// Ends the current sleep, or the next one. Thread-safe.
        virtual void wake() noexcept = 0;

      protected:
        ~Bed() = default;
    };

    /// While it lives, signals also wake who sleeps in `bed`; one that is pending does so at once. One at a time.
    class Elsewhere {
      public:
        Elsewhere(Wakeup& wakeup, Bed& bed) : wakeup_{wakeup} {
            if (wakeup_.move_to(&bed)) bed.wake();
        }
        Elsewhere(const Elsewhere&) = delete;
        Elsewhere& operator=(const Elsewhere&) = delete;
        ~Elsewhere() { wakeup_.move_to(nullptr); }

      private:
        Wakeup& wakeup_;
    };

    /// Ends the current sleep, or the next one if nobody sleeps now. Thread-safe.
    void signal() {
        {
            const std::lock_guard lock{mutex_};
            signalled_ = true;
            if (bed_ != nullptr) bed_->wake();
        }
        condition_.notify_one();
    }

    /// Sleeps on the operating system's clock until `signal()` or for `longest`; returns whether it was
    /// signalled.
    bool wait_for(Duration longest) {
        std::unique_lock lock{mutex_};
        condition_.wait_until(lock, std::chrono::steady_clock::now() + longest,
                              [this] { return signalled_; });
        return std::exchange(signalled_, false);
    }

    /// Sleeps until `signal()`, and takes the signal.
    void wait() {
        std::unique_lock lock{mutex_};
        condition_.wait(lock, [this] { return signalled_; });
        signalled_ = false;
    }

    /// Sleeps until `signal()`, and leaves it pending: for a clock that counts who sleeps, and takes the signal in
    /// the same step in which it ceases to count the sleeper.
    void await() {
        std::unique_lock lock{mutex_};
        condition_.wait(lock, [this] { return signalled_; });
    }

    /// Whether a signal has ended no sleep yet.
    [[nodiscard]] bool pending() const {
        const std::lock_guard lock{mutex_};
        return signalled_;
    }

    /// Takes the signal, if there is one; returns whether there was.
    bool take() {
        const std::lock_guard lock{mutex_};
        return std::exchange(signalled_, false);
    }

  private:
    /// Returns whether a signal was pending, which whoever sleeps there now takes.
    bool move_to(Bed* bed) {
        const std::lock_guard lock{mutex_};
        bed_ = bed;
        return bed != nullptr && std::exchange(signalled_, false);
    }

    mutable std::mutex mutex_;
    std::condition_variable condition_;
    bool signalled_ = false;  // guarded by mutex_
    Bed* bed_ = nullptr;      // guarded by mutex_
};

/// The time a lock lives by: the real one, or one that a test moves (`testing::ManualClock`).
/// Every member is called from several threads at once. A clock outlives everything that was given it.
class Clock {
  public:
    Clock() = default;
    Clock(const Clock&) = delete;
    Clock& operator=(const Clock&) = delete;
    virtual ~Clock() = default;

    [[nodiscard]] virtual TimePoint now() const noexcept = 0;

    /// Since 1970, as far as this machine knows; it may jump, and nothing that matters depends on it.
    [[nodiscard]] virtual Duration time_of_day() const noexcept {
        return std::chrono::system_clock::now().time_since_epoch();
    }

    /// Sleeps until `wakeup` is signalled or `until` has come, whichever is first; may return early. It may oversleep by
    /// the time for which the machine was suspended meanwhile.
    virtual void sleep_until(Wakeup& wakeup, TimePoint until) = 0;

    /// The same, for the one thread that watches for the others: if the machine was suspended, it returns soon after, with
    /// true. By default no machine ever is.
    virtual bool watch_until(Wakeup& wakeup, TimePoint until) {
        sleep_until(wakeup, until);
        return false;
    }
};

/// The real clock: `SteadyClock`.
class SystemClock final : public Clock {
  public:
    [[nodiscard]] TimePoint now() const noexcept override { return SteadyClock::now(); }

    void sleep_until(Wakeup& wakeup, TimePoint until) override {
        wakeup.wait_for(std::clamp(saturating_until(now(), until), Duration::zero(), longest_sleep));
    }

    // A condition variable waits on a clock that stands still while the machine is suspended. Nothing in user space is
    // told of that, so somebody has to look; one in a client is enough.
    bool watch_until(Wakeup& wakeup, TimePoint until) override {
        const Duration before = suspended();
        for (TimePoint now = this->now(); now < until; now = this->now()) {
            if (wakeup.wait_for((std::min)(saturating_until(now, until), between_looks))) return false;
            if (suspended() - before > shortest_suspend) return true;
        }
        return false;
    }

    /// The instance that locks use unless they are given another clock. It has no state, and is never destroyed:
    /// guards may live until the very end of the process.
    static SystemClock& instance() { return detail::immortal<SystemClock>(); }

  private:
    static constexpr Duration longest_sleep = std::chrono::hours{24};  // keeps the sum within range
    static constexpr Duration between_looks = std::chrono::seconds{1};
    static constexpr Duration shortest_suspend = std::chrono::milliseconds{100};

    /// For how long the machine was suspended since it was started, give or take the time between two looks at a clock.
    [[nodiscard]] static Duration suspended() {
        return SteadyClock::now().time_since_epoch() - std::chrono::steady_clock::now().time_since_epoch();
    }
};

}  // namespace kunci
