#pragma once

#include <kunci/detail/split_mix.hpp>

#include <chrono>
#include <cstdint>

namespace kunci::detail {

/// Generates random delays, so that clients do not all send at the same moment.
class Jitter {
  public:
    explicit Jitter(std::uint64_t seed) : state_{seed} {}

    /// Returns a random duration in [0, `most`].
    [[nodiscard]] std::chrono::nanoseconds up_to(std::chrono::nanoseconds most) {
        const std::uint64_t count = split_mix(state_) % (static_cast<std::uint64_t>(most.count()) + 1);
        return std::chrono::nanoseconds{static_cast<std::chrono::nanoseconds::rep>(count)};
    }

  private:
    std::uint64_t state_;
};

}  // namespace kunci::detail
