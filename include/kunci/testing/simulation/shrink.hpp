#pragma once

#include <kunci/testing/simulation/chance.hpp>
#include <kunci/testing/simulation/daily_life.hpp>
#include <kunci/testing/simulation/rules.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace kunci::testing {

/// A reproducible run that breaks a rule.
struct Finding {
    World world;             ///< The parameters of the run. `world.only` lists all its faults.
    std::uint64_t seed = 0;  ///< The seed of the run.
    BrokenRule broken;       ///< The rule that the run breaks.
};

namespace detail {

/// Searches for the fewest faults that break the same rule.
class Shrinking {
  public:
    /// `most` is the largest number of runs that each of the two searches may try.
    Shrinking(Finding found, std::size_t most) : found_{std::move(found)}, most_{most} {}

    /// Removes the faults that are not needed to break the rule. The algorithm is ddmin (Zeller, Hildebrandt:
    /// Simplifying and Isolating Failure-Inducing Input, 2002).
    void leave_out() {
        std::vector<Mishap>& mishaps = *found_.world.only;
        std::size_t parts = 2;
        for (std::size_t tried = 0; !mishaps.empty() && tried < most_;) {
            const std::size_t size = (mishaps.size() + parts - 1) / parts;
            bool is_smaller = false;
            for (std::size_t from = 0; from < mishaps.size() && !is_smaller && tried < most_;
                 from += size, ++tried) {
                is_smaller = try_without(from, std::min(from + size, mishaps.size()));
            }
            if (is_smaller) {
                parts = std::max(parts - 1, std::size_t{2});
            } else if (size == 1) {
                return;
            } else {
                parts = std::min(2 * parts, mishaps.size());
            }
        }
    }

    /// Searches other seeds for a short run that breaks the same rule. Runs are chaotic, so a short run may
    /// need fewer faults than remain after shrinking a long one.
    void try_shorter_runs() {
        World world = found_.world;
        world.only.reset();
        world.clients = std::min(world.clients, std::size_t{2});
        world.threads = 1;
        world.duration = std::min(world.duration, 3 * world.lock.ttl.value());
        for (std::size_t tried = 0; tried < most_; ++tried) {
            const std::uint64_t seed = found_.seed + tried;
            Schedule schedule = simulate(world, seed);
            if (!is_the_same(schedule)) continue;
            world.only = std::move(schedule.mishaps);
            found_ = {std::move(world), seed, std::move(*schedule.broken)};
            return;
        }
    }

    [[nodiscard]] const Finding& found() const { return found_; }

  private:
    [[nodiscard]] bool is_the_same(const Schedule& schedule) const {
        return schedule.broken && schedule.broken->name == found_.broken.name;
    }

    bool try_without(std::size_t from, std::size_t to) {
        World world = found_.world;
        const auto begin = world.only->begin();
        world.only->erase(begin + static_cast<std::ptrdiff_t>(from), begin + static_cast<std::ptrdiff_t>(to));
        Schedule schedule = simulate(world, found_.seed);
        if (!is_the_same(schedule)) return false;
        found_ = {std::move(world), found_.seed, std::move(*schedule.broken)};
        return true;
    }

    Finding found_;
    std::size_t most_;
};

}  // namespace detail

/// Searches for a simpler run that breaks the same rule as `simulate(world, seed)`. Returns `std::nullopt` if
/// that run breaks no rule. Tries up to `3 * most` further runs.
[[nodiscard]] inline std::optional<Finding> shrink(World world, std::uint64_t seed, std::size_t most = 1000) {
    Schedule first = simulate(world, seed);
    if (!first.broken) return std::nullopt;
    world.only = std::move(first.mishaps);
    detail::Shrinking as_it_is{{std::move(world), seed, std::move(*first.broken)}, most};
    detail::Shrinking short_one = as_it_is;
    as_it_is.leave_out();
    short_one.try_shorter_runs();
    short_one.leave_out();
    const bool is_better = short_one.found().world.only->size() < as_it_is.found().world.only->size();
    return is_better ? short_one.found() : as_it_is.found();
}

}  // namespace kunci::testing
