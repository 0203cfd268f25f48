#pragma once

#include "stall_meter.hpp"

#include <stdlib.h>

#include <chrono>
#include <optional>
#include <ostream>

namespace kunci::test {

/// For an emulator, which is slow without standing still.
inline const std::chrono::seconds extra_slack = []() noexcept {
    const char* const given = ::getenv("KUNCI_TEST_EXTRA_SLACK_SECONDS");
    return std::chrono::seconds{given != nullptr ? ::strtol(given, nullptr, 10) : 0};
}();

/// How much later than in theory something may happen: a fixed part, and the longest time that this process has stood
/// still, as far as is known at the moment of the comparison. A machine that stands still for a second so fails no
/// test, and one that does not allows it nothing.
class Slack {
  public:
    explicit constexpr Slack(std::chrono::milliseconds fixed) : fixed_{fixed} {}

    [[nodiscard]] constexpr std::chrono::milliseconds fixed() const { return fixed_; }
    [[nodiscard]] std::chrono::milliseconds now() const {
        return fixed_ + extra_slack +
               std::chrono::ceil<std::chrono::milliseconds>(StallMeter::instance().longest());
    }

  private:
    std::chrono::milliseconds fixed_;
};

/// For a busy machine with a sanitizer. The only such figure.
inline constexpr Slack slack{std::chrono::milliseconds{500}};
/// Where the least or the median of several is compared.
inline constexpr Slack standstill{std::chrono::milliseconds{0}};

/// Measuring begins with the program.
inline const StallMeter& stall_meter = StallMeter::instance();

/// Whether this process has stood still for so long that what it wanted to see may not have been there to be seen.
[[nodiscard]] inline bool stood_still(std::chrono::nanoseconds least) {
    return StallMeter::instance().longest() >= least;
}

/// An upper bound on a time: `300ms + slack`. How much slack there is, is known when it is compared.
class Bound {
  public:
    Bound(Slack more) : more_{more} {}  // NOLINT: implicit, slack alone is a bound
    Bound(std::chrono::nanoseconds time, Slack more) : time_{time}, more_{more} {}

    [[nodiscard]] std::chrono::nanoseconds now() const { return time_ + more_.now(); }

  private:
    std::chrono::nanoseconds time_{0};
    Slack more_;
};

inline bool operator<(std::chrono::nanoseconds took, const Bound& bound) {
    return took < bound.now();
}
inline bool operator<=(std::chrono::nanoseconds took, const Bound& bound) {
    return took <= bound.now();
}
inline std::ostream& operator<<(std::ostream& out, const Bound& bound) {
    return out << bound.now().count() << " ns";
}

/// For how long to wait for something: a time, or a bound, which grows while the process stands still.
class Patience {
  public:
    template <typename Rep, typename Period>
    Patience(std::chrono::duration<Rep, Period> time) : time_{time} {}  // NOLINT: implicit, any time will do
    Patience(Bound bound) : bound_{bound} {}                            // NOLINT: implicit, or any bound
    Patience(Slack more) : bound_{more} {}                              // NOLINT: implicit

    [[nodiscard]] std::chrono::nanoseconds now() const { return bound_ ? bound_->now() : time_; }

  private:
    std::chrono::nanoseconds time_{0};
    std::optional<Bound> bound_;
};

template <typename Rep, typename Period>
[[nodiscard]] Bound operator+(std::chrono::duration<Rep, Period> time, Slack more) {
    return {time, more};
}

/// A lower bound on what is left of a time that runs.
template <typename Rep, typename Period>
[[nodiscard]] std::chrono::nanoseconds operator-(std::chrono::duration<Rep, Period> time, Slack more) {
    return time - more.now();
}

/// The last instant at which something may happen. REQUIRES: it has happened, or should have.
template <typename AnyClock, typename Span>
[[nodiscard]] auto operator+(std::chrono::time_point<AnyClock, Span> at, Slack more) {
    return at + std::chrono::nanoseconds{more.now()};
}

}  // namespace kunci::test
