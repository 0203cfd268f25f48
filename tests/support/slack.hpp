#pragma once

#include "repeat_if_stalled.hpp"
#include "stall_meter.hpp"

#include <stdlib.h>

#include <chrono>
#include <ostream>

namespace kunci::test {

/// For an emulator, which is slow without stalling.
inline const std::chrono::seconds extra_slack = []() noexcept {
    const char* const given = ::getenv("KUNCI_TEST_EXTRA_SLACK_SECONDS");
    return std::chrono::seconds{given != nullptr ? ::strtol(given, nullptr, 10) : 0};
}();

/// An upper bound on real time: `EXPECT_LT(took, 300ms + slack)`. Such an assertion needs no `repeat_if_stalled`,
/// because the bound adds that to the message of a failure.
class Bound {
  public:
    explicit constexpr Bound(Duration time) : time_{time} {}

    [[nodiscard]] Duration time() const { return time_ + extra_slack; }

    friend constexpr Bound operator+(Duration time, Bound bound) { return Bound{time + bound.time_}; }
    friend bool operator<(Duration took, Bound bound) { return took < bound.time(); }
    friend bool operator<=(Duration took, Bound bound) { return took <= bound.time(); }
    friend std::ostream& operator<<(std::ostream& out, Bound bound) {
        // Far below the slack, because a busy machine has many short stalls in a row.
        constexpr std::chrono::milliseconds least_stall{25};
        return out << bound.time().count() << " ns " << repeat_if_stalled(least_stall);
    }

  private:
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
