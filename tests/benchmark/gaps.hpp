#pragma once

#include "runs.hpp"
#include "turns.hpp"

#include <chrono>
#include <cstddef>
#include <ratio>
#include <vector>

namespace kunci::benchmark {

/// The pauses in which a queue leaves the lock free for clients that do not queue. The times are medians, so a
/// stall of the machine that looks like a gap hardly changes them.
struct Gaps {
    using Time = std::chrono::duration<double, std::milli>;

    std::size_t count = 0;
    Time length{};  ///< Beyond a usual hand-over.
    Time period{};  ///< From the start of one to that of the next.

    /// The share of the turns that they cost.
    [[nodiscard]] double percent() const { return count < 2 ? 0 : 100 * length / period; }
};

/// REQUIRES: the turns are in order.
[[nodiscard]] inline Gaps gaps_in(const Turns& turns) {
    // A shorter pause could lie between two tries of a client with the default `retry_interval`.
    constexpr std::chrono::milliseconds shortest{50};
    std::vector<Gaps::Time> pauses;
    std::vector<Gaps::Time> lengths;
    std::vector<Gaps::Time> periods;
    std::chrono::nanoseconds last_start{};
    for (std::size_t i = 0; i + 1 < turns.size(); ++i) {
        const auto gave = turns[i].gave;
        if (!gave || pauses.emplace_back(turns[i + 1].got - *gave) < shortest) continue;
        if (!lengths.empty()) periods.emplace_back(*gave - last_start);
        lengths.push_back(pauses.back());
        last_start = *gave;
    }
    if (periods.empty()) return {.count = lengths.size()};
    return {lengths.size(), percentile(lengths, 50) - percentile(pauses, 50), percentile(periods, 50)};
}

}  // namespace kunci::benchmark
