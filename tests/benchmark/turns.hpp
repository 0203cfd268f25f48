#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>
#include <stdexcept>
#include <vector>

namespace kunci::benchmark {

/// One time that a contender had the lock. The instants are those of `monotonic_now()`.
struct Turn {
    std::size_t contender = 0;
    std::chrono::nanoseconds got{};
    std::optional<std::chrono::nanoseconds> gave = {};  ///< Unknown for the last turn of a contender.
};

using Turns = std::vector<Turn>;

[[nodiscard]] inline double a_second(std::size_t count, std::chrono::duration<double> time) {
    return static_cast<double>(count) / time.count();
}

/// The microseconds from each release to the next owner, of the releases from `begin` to `end`.
/// REQUIRES: the turns are in order.
[[nodiscard]] inline std::vector<double> hand_overs(const Turns& turns, std::chrono::nanoseconds begin,
                                                    std::chrono::nanoseconds end) {
    std::vector<double> gaps;
    for (std::size_t i = 0; i + 1 < turns.size(); ++i) {
        const Turn& next = turns[i + 1];
        const auto gave = turns[i].gave;
        if (!gave || *gave < begin || *gave >= end || turns[i].contender == next.contender) continue;
        if (next.got < *gave) throw std::runtime_error("two contenders had the lock at once");
        gaps.push_back(std::chrono::duration<double, std::micro>{next.got - *gave}.count());
    }
    return gaps;
}

/// How the turns from `begin` to `end` were shared between the contenders.
class Shares {
  public:
    Shares(const Turns& turns, std::size_t contenders, std::chrono::nanoseconds begin,
           std::chrono::nanoseconds end)
        : counts_(contenders) {
        for (const Turn& each : turns) {
            if (each.got >= begin && each.got < end) ++counts_.at(each.contender);
        }
    }

    [[nodiscard]] double fewest() const { return std::ranges::min(counts_); }
    [[nodiscard]] double most() const { return std::ranges::max(counts_); }
    [[nodiscard]] double total() const {
        double sum = 0;
        for (const double count : counts_) sum += count;
        return sum;
    }
    /// Jain's index: 1 if all had the same, and 1/n if one of n had everything.
    [[nodiscard]] double jain() const {
        double squares = 0;
        for (const double count : counts_) squares += count * count;
        return total() * total() / (static_cast<double>(counts_.size()) * squares);
    }

  private:
    std::vector<double> counts_;
};

}  // namespace kunci::benchmark
