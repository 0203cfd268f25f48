#pragma once

#include "runs.hpp"

#include <algorithm>
#include <chrono>
#include <ostream>
#include <ratio>
#include <vector>

namespace kunci::benchmark {

/// How long something took, each time; told in that unit.
template <typename Unit>
class Times {
  public:
    /// Returns what `action` does.
    template <typename Action>
    decltype(auto) measure(Action action) {
        const Stopwatch stopwatch{times_};
        return action();
    }
    /// Measures until the result is destroyed. This is for a coroutine, which cannot await inside `measure`.
    [[nodiscard]] auto start() { return Stopwatch{times_}; }
    [[nodiscard]] double p50() const { return percentile(times_, 50).count(); }
    /// Median, minimum and maximum, as one cell of a table.
    friend std::ostream& operator<<(std::ostream& out, const Times& times) {
        const auto [least, most] = std::ranges::minmax(times.times_);
        return out << times.p50() << " (" << least.count() << " to " << most.count() << ")";
    }

  private:
    using Span = std::chrono::duration<double, Unit>;

    struct Stopwatch {
        explicit Stopwatch(std::vector<Span>& all) : times{all} {}
        Stopwatch(const Stopwatch&) = delete;
        Stopwatch& operator=(const Stopwatch&) = delete;
        ~Stopwatch() { times.emplace_back(std::chrono::steady_clock::now() - begun); }

        std::vector<Span>& times;
        const std::chrono::steady_clock::time_point begun = std::chrono::steady_clock::now();
    };

    std::vector<Span> times_;
};

using TimesInMs = Times<std::milli>;
using TimesInUs = Times<std::micro>;

}  // namespace kunci::benchmark
