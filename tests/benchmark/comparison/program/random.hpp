#pragma once

#include <kunci/time.hpp>

#include <cassert>
#include <chrono>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <random>
#include <string_view>

namespace kunci::comparison {

[[nodiscard]] inline Duration scaled(Duration span, double factor) {
    return std::chrono::round<Duration>(span * factor);
}

/// The random choices of a workload. Unlike the tests' `Dice` it uses no code of the library, so a seed is the same
/// workload for each release.
class Random {
  public:
    explicit Random(std::uint64_t seed) : engine_{seed} {}
    /// Gives other numbers for each `salt`.
    Random(std::uint64_t seed, std::string_view salt) : engine_{seed} {
        for (const char letter : salt) engine_.seed(engine_() + static_cast<unsigned char>(letter));
    }

    [[nodiscard]] std::size_t below(std::size_t count) {
        assert(count > 0);
        return engine_() % count;
    }
    [[nodiscard]] Duration uniform(Duration least, Duration most) {
        assert(least <= most);
        return least + scaled(most - least, fraction());
    }
    /// Each order of magnitude is equally likely.
    [[nodiscard]] Duration log_uniform(Duration least, Duration most) {
        assert(Duration::zero() < least && least <= most);
        return scaled(least, std::pow(1.0 * most / least, fraction()));
    }

  private:
    // The standard fixes the numbers of an engine, but not those of a distribution.
    [[nodiscard]] double fraction() { return std::ldexp(static_cast<double>(engine_()), -64); }

    std::mt19937_64 engine_;
};

}  // namespace kunci::comparison
