#pragma once

#include <kunci/testing/simulation.hpp>

#include "stress/simulation/dice.hpp"
#include "stress/simulation/in_words.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ostream>
#include <string>
#include <string_view>
#include <utility>

namespace kunci::test {

/// The base of a workload that knows which faults it causes. It can therefore check promises about time and
/// order, which the random faults of `testing::simulate` would excuse.
class Workload {
  public:
    static constexpr std::string_view name = "job";
    static constexpr std::string_view key = "lock:job";

  protected:
    Workload(testing::World world, std::uint64_t seed, std::ostream* trace)
        : simulation_{std::move(world), seed, trace} {}

    [[nodiscard]] const testing::World& world() const { return simulation_.world(); }

    void require(bool holds, const char* rule, const std::string& otherwise) {
        if (!holds) simulation_.rules().breaks(rule, otherwise);
    }

    /// A client may die at any time, so no key may lack an expiry even for a moment.
    void require_expiries() {
        for (std::size_t i = 0; i < world().servers; ++i) {
            const std::string_view lasting = simulation_.server(i).find_lasting("");
            require(lasting.empty(), "left_behind", std::string{lasting} + " has no expiry");
        }
    }

    /// What the queue has noted about its next gap. It changes with each gap.
    [[nodiscard]] std::string plan_of_gap() {
        return simulation_.server(0).command({"HGET", "waiters-alive:{lock:job}", "gap"}).text();
    }
    /// Whether no waiter has had a turn since a gap began.
    [[nodiscard]] bool is_in_gap() { return !plan_of_gap().empty() && !plan_of_gap().starts_with("due"); }

    /// Runs the threads that were started. One that outlasts the `limit` breaks a rule.
    void run_threads(Duration limit = std::chrono::minutes{10}) { simulation_.run(limit); }

    [[nodiscard]] testing::Schedule result() const {
        return {simulation_.broken(), experience_, simulation_.mishaps()};
    }

    testing::Simulation simulation_;
    testing::Experience experience_;
};

}  // namespace kunci::test
