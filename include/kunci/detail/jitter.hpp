#pragma once

#include <kunci/detail/split_mix.hpp>
#include <kunci/time.hpp>

#include <cstdint>

namespace kunci::detail {

/// Generates random delays, so that clients do not all send at the same moment.
class Jitter {
  public:
    explicit Jitter(std::uint64_t seed) : state_{seed} {}

    /// Returns a random duration in [0, `most`].
    [[nodiscard]] Duration up_to(Duration most) {
        const std::uint64_t number = split_mix(state_);
        return Duration{static_cast<Duration::rep>(number % (static_cast<std::uint64_t>(most.count()) + 1))};
    }

  private:
    std::uint64_t state_;
};

}  // namespace kunci::detail
