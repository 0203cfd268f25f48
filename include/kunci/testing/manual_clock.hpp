#pragma once

#include <kunci/clock.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstddef>
#include <mutex>
#include <stdexcept>
#include <vector>

namespace kunci::testing {

/// A clock that moves only when a test advances it. Advancing it wakes every thread whose sleep has ended by
/// the new time, so a test can skip hours without waiting. All members are thread-safe.
class ManualClock final : public Clock {
  public:
    /// Starts the clock at a whole number of milliseconds, well after `TimePoint{}`.
    ManualClock() = default;

    /// Returns the time that the clock has been advanced to.
    [[nodiscard]] TimePoint now() const noexcept override { return TimePoint{Duration{now_.load()}}; }

    /// Advances the clock by `span`. Throws `std::invalid_argument` if `span` is negative: a lock's clock
    /// never runs backwards.
    void advance(TimeSpan span) {
        if (span < TimeSpan{}) throw std::invalid_argument("kunci: a manual clock cannot go backwards");
        const std::lock_guard lock{mutex_};
        move_to(saturating_add(now(), span));
    }

    /// Advances the clock to `instant`. Does nothing if the clock has reached it already.
    void advance_to(TimePoint instant) {
        const std::lock_guard lock{mutex_};
        if (instant > now()) move_to(instant);
    }

    /// Blocks until `wakeup` is signalled or the clock is advanced to `until`.
    void sleep_until(Wakeup& wakeup, TimePoint until) override {
        {
            const std::lock_guard lock{mutex_};
            if (now() >= until) return;
            sleepers_.push_back({&wakeup, until});
            changed_.notify_all();
        }
        // `wakeup` remembers a signal that arrives before await() blocks.
        wakeup.await();
        // The mutex also waits for an advance() that is still signalling. After the erase, no other thread
        // can reach `wakeup` through this clock.
        const std::lock_guard lock{mutex_};
        std::erase_if(sleepers_, [&](const Sleeper& sleeper) { return sleeper.wakeup == &wakeup; });
        wakeup.take();
    }

    /// Returns the number of threads that sleep on this clock. A thread that has been signalled counts as
    /// awake, even if it has not resumed yet.
    [[nodiscard]] std::size_t sleepers() const {
        const std::lock_guard lock{mutex_};
        return asleep();
    }

    /// Waits until at least `count` threads sleep on this clock. The test can then advance the clock without
    /// racing with them. Returns false if that takes longer than `patience`, in real time.
    ///
    /// A lock object that has guards runs these sleeping threads:
    /// - One timer thread, which reports lost locks.
    /// - One refresher thread, shared by all guards with `auto_refresh`. So with an `InMemoryConnection`,
    ///   `count` is 2 for any number of guards.
    /// - One refresher thread for each guard that does not use the shared one. That is a guard with
    ///   `own_refresher`, and every guard of a `DistributedLock` whose connection is not a
    ///   SubmittingConnection. So with a `FaultyConnection`, `count` is the number of guards plus 1.
    ///
    /// Add 1 for each thread that waits for a lock. Add 1 while a failed release is retried in the
    /// background.
    [[nodiscard]] bool await_sleepers(std::size_t count, TimeSpan patience = std::chrono::seconds{10}) const {
        std::unique_lock lock{mutex_};
        const auto until = std::chrono::steady_clock::now() + std::min<Duration>(patience, longest_wait);
        return changed_.wait_until(lock, until, [&] { return asleep() >= count; });
    }

  private:
    struct Sleeper {
        Wakeup* wakeup;
        TimePoint until;
    };
    static constexpr Duration longest_wait =
        std::chrono::hours{24};  // keeps now() + patience from overflowing

    // REQUIRES: mutex_ is held. That keeps the sleepers' Wakeup objects alive.
    [[nodiscard]] std::size_t asleep() const {
        return static_cast<std::size_t>(std::ranges::count_if(
            sleepers_, [](const Sleeper& sleeper) { return !sleeper.wakeup->pending(); }));
    }

    // Removes each thread that it wakes from sleepers_ at once, so that the test can await its next sleep.
    // REQUIRES: mutex_ is held. That keeps the sleepers' Wakeup objects alive.
    // Lock order: the clock's mutex, then a Wakeup's.
    void move_to(TimePoint instant) {
        now_.store(instant.time_since_epoch().count());
        std::erase_if(sleepers_, [&](const Sleeper& sleeper) {
            const bool due = sleeper.until <= instant;
            if (due) sleeper.wakeup->signal();
            return due;
        });
    }

    mutable std::mutex mutex_;
    mutable std::condition_variable changed_;
    std::atomic<Duration::rep> now_{Duration{std::chrono::hours{1000}}.count()};  // written under mutex_
    std::vector<Sleeper> sleepers_;                                               // guarded by mutex_
};

}  // namespace kunci::testing
