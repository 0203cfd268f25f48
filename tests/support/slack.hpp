#pragma once

#include "repeat_if_stalled.hpp"
#include "stall_meter.hpp"

#include <stdlib.h>

#include <algorithm>
#include <chrono>
#include <ostream>

namespace kunci::test {

/// For an emulator, which is slow without stalling.
inline const std::chrono::seconds extra_slack = []() noexcept {
    const char* const given = ::getenv("KUNCI_TEST_EXTRA_SLACK_SECONDS");
    return std::chrono::seconds{given != nullptr ? ::strtol(given, nullptr, 10) : 0};
}();

/// An upper bound on real time: `EXPECT_LT(took, 300ms + slack)`. Such an assertion needs no `repeat_if_stalled`:
/// the bound adds that to the message of a failure, for a stall that can explain the excess.
class Bound {
  public:
    explicit constexpr Bound(Duration time) : time_{time} {}

    [[nodiscard]] Duration time() const { return time_ + extra_slack; }

    friend constexpr Bound operator+(Duration time, Bound bound) { return Bound{time + bound.time_}; }
    friend bool operator<(Duration took, Bound bound) { return bound.excess_of(took) < Duration::zero(); }
    friend bool operator<=(Duration took, Bound bound) { return bound.excess_of(took) <= Duration::zero(); }

    /// GoogleTest calls this right after a comparison that has failed.
    friend std::ostream& operator<<(std::ostream& out, Bound bound) {
        constexpr int stalls_in_a_row = 4;
        const auto least_stall = std::chrono::ceil<std::chrono::milliseconds>(last_excess_ / stalls_in_a_row);
        return out << bound.time().count() << " ns " << repeat_if_stalled(least_stall);
    }

  private:
    [[nodiscard]] Duration excess_of(Duration took) const {
        last_excess_ = std::max(took, Duration::min() + time()) - time();
        return last_excess_;
    }

    static inline thread_local Duration last_excess_{0};
    Duration time_;
};

/// How much later than in theory something may happen, on a busy machine with a sanitizer. The only such figure.
inline constexpr Bound slack{std::chrono::milliseconds{500}};

/// For how long to wait for a condition. With a `Bound`, the longest stall during the wait does not count.
class Patience {
  public:
    template <typename Rep, typename Period>
    Patience(std::chrono::duration<Rep, Period> time) : time_{time} {}  // NOLINT: implicit, any time will do
    Patience(Bound bound) : time_{bound.time()}, skips_stall_{true} {}  // NOLINT: implicit, or any bound

    [[nodiscard]] bool is_over(TimePoint wait_begun) const {
        const Duration waited = SteadyClock::now() - wait_begun;
        if (waited < time_) return false;
        return !skips_stall_ || waited - stall_meter.longest_since(wait_begun) >= time_;
    }

  private:
    Duration time_;
    bool skips_stall_ = false;
};

}  // namespace kunci::test
