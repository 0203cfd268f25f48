#pragma once

#include "stress/simulation/scenarios/deadline_rules.hpp"
#include "stress/simulation/scenarios/history.hpp"
#include "stress/simulation/scenarios/lock_history.hpp"
#include "stress/simulation/scenarios/order_rules.hpp"
#include "stress/simulation/scenarios/use_rules.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <vector>

namespace kunci::test::scenarios {

/// Whether the clients of a Redlock may turn away from the server of their queue. They stay away for longer than a
/// scenario lasts. Readers do so sooner than waiters.
[[nodiscard]] inline bool may_leave_queue(const Scenario& scenario) {
    const bool has_readers = std::ranges::count(scenario.callers, readers, &Callers::limit) > 0;
    const auto hangs = [&](const Stall& each) {
        const bool has_recurred = each.end() - scenario.stalls.front().at >= std::chrono::seconds{4};
        return has_readers || (each.server && (each.length >= std::chrono::seconds{1} || has_recurred));
    };
    return scenario.servers > 1 && std::ranges::any_of(scenario.stalls, hangs);
}

/// Returns the spans for which promise 7 speaks: before the first stall, and once the clients have recovered from the last.
[[nodiscard]] inline std::vector<Span> calm_spans(const Scenario& scenario) {
    if (scenario.stalls.empty()) return {{{}, never}};
    std::vector<Span> spans{{{}, scenario.stalls.front().at}};
    if (!may_leave_queue(scenario))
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
        if (Verdict broken = check_recovery(scenario, history, before, after)) return broken;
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
