#pragma once

#include <kunci/clock.hpp>
#include <kunci/testing/simulation/threads.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace kunci::testing::detail {

/// The true time of day at the start of a simulation: in November 2023.
inline constexpr std::chrono::seconds beginning_of_time{1'700'000'000};

/// The drift of a clock, in millionths. A positive value is too fast, a negative one too slow.
class Rate {
  public:
    explicit Rate(std::int64_t millionths = 0) : millionths_{millionths} {}

    /// Returns the time that the clock shows at `true_time`.
    [[nodiscard]] Duration shown(Duration true_time) const {
        return true_time + Duration{true_time.count() / million * millionths_ +
                                    true_time.count() % million * millionths_ / million};
    }
    /// Returns the first true time at which the clock shows at least `shown_time`.
    [[nodiscard]] Duration true_time(Duration shown_time) const {
        const auto part = static_cast<double>(million) / static_cast<double>(million + millionths_);
        Duration at{static_cast<Duration::rep>(static_cast<double>(shown_time.count()) * part)};
        while (shown(at) >= shown_time) --at;
        while (shown(at) < shown_time) ++at;
        return at;
    }

    /// Returns the time that a corrected clock shows at `true_time`. Such a clock drifts one way for
    /// `period`, then back for `period`, and so on.
    [[nodiscard]] Duration shown(Duration true_time, Duration period) const {
        const Duration since = true_time % (2 * period);
        const Duration gained = std::min(since, 2 * period - since);
        return true_time + (shown(gained) - gained);
    }

  private:
    static constexpr std::int64_t million = 1'000'000;

    std::int64_t millionths_;
};

/// A client's clock. `now()` is the time for leases, and has no date.
class SimulatedClock final : public Clock {
  public:
    /// `ahead` is the offset of this clock's time of day from the true one.
    SimulatedClock(const Timeline& timeline, Threads& threads, Rate rate, Duration ahead)
        : timeline_{timeline}, threads_{threads}, rate_{rate}, ahead_{ahead} {}

    [[nodiscard]] TimePoint now() const noexcept override { return at(timeline_.now()); }
    [[nodiscard]] TimePoint at(Duration true_time) const { return TimePoint{start + rate_.shown(true_time)}; }
    [[nodiscard]] Duration time_of_day() const noexcept override {
        return beginning_of_time + timeline_.now() + ahead_;
    }

    /// Returns the first true time at which this clock shows `instant`. Returns `Duration::max()` if that is
    /// later than any simulation lasts.
    [[nodiscard]] Duration true_time(TimePoint instant) const {
        constexpr Duration horizon = std::chrono::hours{24 * 365};
        if (instant > TimePoint{start + horizon}) return Duration::max();
        if (instant <= TimePoint{start}) return Duration::zero();
        return rate_.true_time(instant.time_since_epoch() - start);
    }

    void sleep_until(Wakeup& wakeup, TimePoint until) override {
        if (now() >= until) return threads_.note_spin();
        Bed bed{threads_};
        const Wakeup::Elsewhere elsewhere{wakeup, bed};
        threads_.sleep_until(true_time(until));
    }

  private:
    /// Lets a `Wakeup` wake the simulated thread that created this object.
    class Bed final : public Wakeup::Bed {
      public:
        explicit Bed(Threads& threads) : threads_{threads}, sleeper_{threads.calling_task()} {}
        void wake() noexcept override { threads_.wake(sleeper_); }

      private:
        Threads& threads_;
        Threads::Task& sleeper_;
    };

    static constexpr Duration start = std::chrono::hours{1000};

    const Timeline& timeline_;
    Threads& threads_;
    Rate rate_;
    Duration ahead_;
};

}  // namespace kunci::testing::detail
