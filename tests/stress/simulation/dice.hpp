#pragma once

#include <kunci/detail/split_mix.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace kunci::test {

/// The random choices of a workload. A seed gives the same ones with every compiler.
class Dice {
  public:
    explicit Dice(std::uint64_t seed) : state_{seed} {}

    [[nodiscard]] std::size_t below(std::size_t count) { return kunci::detail::split_mix(state_) % count; }
    [[nodiscard]] bool one_in(std::size_t count) { return below(count) == 0; }
    [[nodiscard]] bool toss() { return one_in(2); }
    [[nodiscard]] Duration between(Duration least, Duration most) {
        const auto choices = static_cast<std::size_t>((most - least).count()) + 1;
        return least + Duration{static_cast<Duration::rep>(below(choices))};
    }

    /// A number with two significant digits, for which each order of magnitude is equally likely.
    [[nodiscard]] std::size_t of_any_magnitude(std::size_t least, std::size_t most) {
        std::size_t doublings = 0;
        while (least << doublings <= most) ++doublings;
        const std::size_t from = least << below(doublings);
        const std::size_t number = from + below(std::min(from, most - from + 1));
        std::size_t unit = 1;
        while (number / unit >= 100) unit *= 10;
        return std::max(least, number / unit * unit);
    }
    [[nodiscard]] Duration of_any_magnitude(Duration least, Duration most) {
        return Duration{static_cast<Duration::rep>(of_any_magnitude(static_cast<std::size_t>(least.count()),
                                                                    static_cast<std::size_t>(most.count())))};
    }

  private:
    std::uint64_t state_;
};

}  // namespace kunci::test
