#pragma once

#include "simulation/scenarios/deadline_rules.hpp"
#include "simulation/scenarios/history.hpp"
#include "simulation/scenarios/lock_history.hpp"
#include "simulation/scenarios/order_rules.hpp"
#include "simulation/scenarios/use_rules.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <vector>

namespace kunci::test::scenarios {

/// Returns the spans for which promise 7 speaks: before the first stall, and once the clients have recovered from the
/// last. The clients of a Redlock leave a server that hangs, and need longer than a scenario lasts to gather again.
[[nodiscard]] inline std::vector<Span> calm_spans(const Scenario& scenario) {
    constexpr Duration never = std::chrono::hours{1000};
    if (scenario.stalls.empty()) return {{{}, never}};
    std::vector<Span> spans{{{}, scenario.stalls.front().at}};
    const auto hangs = [](const Stall& each) { return each.server && each.length >= operation_timeout; };
    if (std::ranges::none_of(scenario.stalls, hangs))
        spans.push_back({scenario.stalls.back().end() + Scenario::calm_time, never});
    return spans;
}

/// Returns a promise about time or order that `history` breaks, if any.
[[nodiscard]] inline Verdict check(const Scenario& scenario, const History& history) {
    if (Verdict broken = check_deadlines(scenario, history)) return broken;
    const std::vector<Span> calm = calm_spans(scenario);
    if (calm.size() == 2) {
        const Span before{Scenario::calm_time / 3, Scenario::calm_time};
        const Span after{calm[1].from, calm[1].from + before.length()};
        if (Verdict broken = check_recovery(history, before, after)) return broken;
    }
    for (const Span& span : calm) {
        for (std::size_t number = 0; number < scenario.locks; ++number) {
            const LockHistory lock{scenario, history, number, span};
            for (const auto rule : {check_nothing_idles, check_order_of_clients, check_order_of_threads,
                                    check_waiters_are_served, check_try_loops_are_served}) {
                if (Verdict broken = rule(lock)) return broken;
            }
        }
    }
    return std::nullopt;
}

}  // namespace kunci::test::scenarios
