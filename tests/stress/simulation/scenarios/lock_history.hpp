#pragma once

#include <kunci/detail/assert.hpp>

#include "stress/simulation/scenarios/history.hpp"
#include "stress/simulation/scenarios/scenario.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

namespace kunci::test::scenarios {

/// The callers of one client that wait with one limit. They have one position in the queue.
using LineName = std::pair<std::size_t, std::int64_t>;

[[nodiscard]] inline LineName line_of(const Call& call) {
    return {call.of->client, call.of->limit};
}

/// Joins those of `spans` that are at most `bridge` apart. REQUIRES: they are in the order of their start.
[[nodiscard]] inline std::vector<Span> joined(const std::vector<Span>& spans, Duration bridge = {}) {
    KUNCI_ASSERT(std::ranges::is_sorted(spans, {}, &Span::from));
    std::vector<Span> result;
    for (const Span& each : spans) {
        if (result.empty() || result.back().to + bridge < each.from) result.push_back(each);
        result.back().to = std::max(result.back().to, each.to);
    }
    return result;
}

[[nodiscard]] inline bool meets_any(Span span, const std::vector<Span>& others) {
    return std::ranges::any_of(others, [&](Span each) { return each.meets(span); });
}

/// Returns the parts of `spans` between the `cuts`, which must be in order.
[[nodiscard]] inline std::vector<Span> cut_at(const std::vector<Span>& spans,
                                              const std::vector<Duration>& cuts) {
    std::vector<Span> parts;
    for (Span rest : spans) {
        for (auto cut = std::ranges::upper_bound(cuts, rest.from); cut != cuts.end() && *cut < rest.to; ++cut)
            parts.push_back({std::exchange(rest.from, *cut), *cut});
        parts.push_back(rest);
    }
    return parts;
}

/// The calls for one lock during a time without stalls, and the terms in which promise 7 speaks of them.
struct LockHistory {
    LockHistory(const Scenario& its_scenario, const History& history, std::size_t lock, Span its_calm)
        : scenario{its_scenario}, calm{its_calm} {
        for (const Callers& each : scenario.callers) {
            if (each.wants(lock)) callers.push_back(&each);
        }
        for (const Call& each : history) {
            if (!each.of->wants(lock) || !calm.meets({each.call.from, each.end()})) continue;
            calls.push_back(&each);
            if (each.is_granted()) grants.push_back(&each);
        }
        std::ranges::stable_sort(grants, {}, granted_at);
    }

    [[nodiscard]] static Duration granted_at(const Call* call) { return call->call.to; }
    [[nodiscard]] auto first_grant_after(Duration time) const {
        return std::ranges::upper_bound(grants, time, {}, granted_at);
    }
    [[nodiscard]] Span within_calm(Span span) const {
        return {std::max(span.from, calm.from), std::min(span.to, calm.to)};
    }

    [[nodiscard]] bool any_callers(const auto& is_so) const {
        return std::ranges::any_of(callers, [&](const Callers* each) { return is_so(*each); });
    }
    [[nodiscard]] bool has_shared_holders() const {
        return any_callers([](const Callers& each) { return each.limit > 1; });
    }
    [[nodiscard]] bool has_several_kinds() const {
        return any_callers([this](const Callers& each) {
            return !each.only_tries() && each.limit != callers.front()->limit;
        });
    }
    /// It keeps some keys while it waits for others, and a user cannot see which.
    [[nodiscard]] bool has_lock_all() const {
        return any_callers([](const Callers& each) { return each.keys > 1; });
    }
    [[nodiscard]] bool all_get_messages() const {
        return !any_callers(
            [this](const Callers& each) { return !scenario.clients[each.client].gets_messages(); });
    }
    /// On a Redlock, first tries that overlap or never pause can keep so many servers that nobody gets a quorum.
    [[nodiscard]] bool may_split_votes() const {
        std::size_t threads = 0;
        for (const Callers* each : callers) {
            if (!has_short_waits(*each) && scenario.clients[each->client].gets_messages()) continue;
            threads += each->count + (each->pause < 2 * round_trip ? 1 : 0);
        }
        return scenario.servers > 1 && threads > 1;
    }
    [[nodiscard]] Duration longest_hold() const {
        Duration longest{0};
        for (const Callers* each : callers) longest = std::max(longest, each->hold);
        return longest;
    }

    [[nodiscard]] static Duration longest_short_wait(const Callers& callers) {
        using namespace std::chrono_literals;
        if (callers.limit == 1) return 200ms;
        return callers.limit == readers ? 1200ms : 500ms;
    }
    /// Whether such calls begin with a try of their own, whoever waits already. A try is the shortest wait of all.
    [[nodiscard]] static bool has_short_waits(const Callers& callers) {
        return callers.wait_timeout <= longest_short_wait(callers);
    }
    /// Whether the call may have taken a free permit of a shared lock ahead of the queue, because the rest of its wait
    /// was short.
    [[nodiscard]] static bool may_have_hurried(const Call& call) {
        return call.of->limit > 1 && call.call.to >= call.deadline() - longest_short_wait(*call.of);
    }
    /// Whether the call may have got the lock by its first try. That may need a probe, and the text of a script. A call
    /// whose line has had no result makes it shortly before its end.
    [[nodiscard]] bool may_be_first_try(const Call& call) const {
        const Duration for_last_try = std::chrono::milliseconds{100} + 2 * round_trip;
        return call.call.length() <= 4 * round_trip || call.call.to >= call.deadline() - for_last_try;
    }

    /// While the caller can take a turn. One that is about to give up is passed over, because its claim would be cut off.
    [[nodiscard]] Span time_for_turn(const Call& call) const {
        const Duration margin = std::chrono::milliseconds{12} + 4 * round_trip;
        Span span{call.call.from, std::min(call.call.to, call.deadline() - margin)};
        if (call.in_observer) span.from = call.in_observer->to;
        return within_calm(span);
    }

    /// Returns the spans in which a line may be frozen, because a caller is in a slow observer. Its other callers take
    /// over after a moment, if it has some all the while.
    [[nodiscard]] std::vector<Span> frozen_spans() const {
        std::vector<Span> frozen;
        for (const Call* absent : calls) {
            if (!absent->in_observer) continue;
            std::vector<Span> others;
            for (const Call* each : calls) {
                const bool can_take_over =
                    each != absent && line_of(*each) == line_of(*absent) && !has_short_waits(*each->of);
                if (can_take_over) others.push_back({each->call.from, each->end()});
            }
            const Span away = *absent->in_observer;
            const auto covers = [&](Span span) {
                return span.from <= away.from + time_to_join && away.to <= span.to;
            };
            frozen.push_back({away.from, (std::ranges::any_of(joined(others), covers) ? away.from : away.to) +
                                             time_to_join});
        }
        return frozen;
    }

    const Scenario& scenario;
    const Span calm;
    const Duration round_trip = scenario.longest_round_trip();
    /// For a client to be refused, to subscribe, and to join the queue. After a grant it waits for a moment first.
    const Duration time_to_join = std::chrono::milliseconds{50} + 8 * round_trip;
    std::vector<const Callers*> callers;
    std::vector<const Call*> calls;   ///< In the order of their start.
    std::vector<const Call*> grants;  ///< In the order of their return.
};

}  // namespace kunci::test::scenarios
