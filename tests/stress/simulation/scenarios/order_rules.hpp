#pragma once

#include "stress/simulation/scenarios/deadline_rules.hpp"
#include "stress/simulation/scenarios/history.hpp"
#include "stress/simulation/scenarios/lock_history.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <set>
#include <string>
#include <vector>

// Those who wait are served in order, and nobody starves.

namespace kunci::test::scenarios {

/// Returns the spans in which `line` has been ready for a turn. A turn may fall between two short waits, so those count
/// only with a `bridge`: waits that are at most so far apart are then one.
[[nodiscard]] inline std::vector<Span> spans_of_waiting(const LockHistory& lock, LineName line,
                                                        Duration bridge = {}) {
    std::vector<Span> waits;
    for (const Call* call : lock.calls) {
        const Span span = lock.time_for_turn(*call);
        const bool counts = bridge > Duration::zero() || !LockHistory::has_short_waits(*call->of);
        if (line_of(*call) == line && counts && span.length() > 4 * bridge) waits.push_back(span);
    }
    std::ranges::sort(waits, {}, &Span::from);
    return joined(waits, bridge);
}

/// Returns the times, in order, at which those calls of `line` have returned for which `is_so` holds.
[[nodiscard]] inline std::vector<Duration> returns_of(const LockHistory& lock, LineName line,
                                                      const auto& is_so) {
    std::vector<Duration> times;
    for (const Call* call : lock.calls) {
        if (line_of(*call) == line && is_so(*call)) times.push_back(call->call.to);
    }
    std::ranges::sort(times);
    return times;
}

/// The lines that have a position in the queue. A waiter that gets no messages may have none.
[[nodiscard]] inline std::set<LineName> queued_lines(const LockHistory& lock) {
    std::set<LineName> lines;
    for (const Callers* each : lock.callers) {
        if (!each->only_tries() && lock.scenario.clients[each->client].gets_messages())
            lines.insert({each->client, each->limit});
    }
    return lines;
}

/// While a client is in the queue, no other one has two turns. The readers that wait in a client share one turn.
[[nodiscard]] inline Verdict check_order_of_clients(const LockHistory& lock) {
    if (lock.scenario.servers > 1 || lock.has_lock_all()) return std::nullopt;
    const std::set<LineName> lines = queued_lines(lock);
    const std::vector<Span> frozen = lock.frozen_spans();
    // One line of a client may take over the position that another has not used.
    const auto has_several_lines = [&](const Call& call) {
        return std::ranges::count(lines, call.of->client, &LineName::first) > 1;
    };
    for (const LineName& line : lines) {
        // A call may be cancelled while it takes its turn.
        const auto turns = returns_of(
            lock, line, [](const Call& call) { return call.is_granted() || call.of->cancel_after; });
        for (const Span& span : cut_at(spans_of_waiting(lock, line), turns)) {
            if (meets_any(span, frozen)) continue;
            std::map<LineName, Duration> turn_at;
            auto grant = lock.first_grant_after(span.from + lock.time_to_join);
            for (; grant != lock.grants.end() && (*grant)->call.to < span.to - 2 * lock.round_trip; ++grant) {
                const Call& other = **grant;
                if (!lines.contains(line_of(other)) || lock.may_be_first_try(other) ||
                    LockHistory::may_have_hurried(other) || has_several_lines(other))
                    continue;
                const auto [turn, is_first] = turn_at.try_emplace(line_of(other), other.call.to);
                if (is_first || (other.of->limit == readers && other.call.from <= turn->second)) continue;
                return {{"order", "client " + std::to_string(line.first) + " has waited since " +
                                      in_words(span.from) + ", and " + in_words(other) +
                                      " is the second of its client to pass"}};
            }
        }
    }
    return std::nullopt;
}

/// The writers of a client get the lock in the order of their calls, unless timers cancel some of them.
[[nodiscard]] inline Verdict check_order_of_threads(const LockHistory& lock) {
    std::map<LineName, const Call*> youngest_served;
    for (const Call* call : lock.grants) {
        const auto is_irregular = [&](const Callers& each) {
            return each.client == call->of->client && (each.cancel_after || each.keys > 1);
        };
        if (call->of->limit > 1 || lock.may_be_first_try(*call) || lock.any_callers(is_irregular)) continue;
        if (call->of->only_tries() || call->call.from < lock.calm.from || call->call.to > lock.calm.to)
            continue;
        const Call*& youngest = youngest_served[line_of(*call)];
        const Span waiting = lock.time_for_turn(*call);
        if (youngest != nullptr && youngest->call.from > waiting.from + lock.time_to_join &&
            youngest->call.to < waiting.to)
            return {{"order", in_words(*youngest) + " has passed " + in_words(*call)}};
        if (youngest == nullptr || youngest->call.from < call->call.from) youngest = call;
    }
    return std::nullopt;
}

/// A client in the queue is served once the others have had a turn or two. That holds for short waits in a loop too,
/// and on a Redlock. A holder without `hand_off` can keep the lock from the queue.
[[nodiscard]] inline Verdict check_waiters_are_served(const LockHistory& lock) {
    using namespace std::chrono_literals;
    if (lock.has_lock_all() || !lock.all_get_messages() || lock.may_split_votes()) return std::nullopt;
    const Duration turn = lock.longest_hold() + 8 * lock.round_trip;
    const Duration longest = 1s + 4 * static_cast<int>(lock.callers.size()) * turn;
    for (const LineName& line : queued_lines(lock)) {
        const auto turns = returns_of(lock, line, [](const Call& call) { return call.is_granted(); });
        for (const Span& span : cut_at(spans_of_waiting(lock, line, 20ms + 5 * lock.round_trip), turns)) {
            if (span.length() <= longest) continue;
            return {{"served", "client " + std::to_string(line.first) + " has waited from " +
                                   in_words(span.from) + " to " + in_words(span.to)}};
        }
    }
    return std::nullopt;
}

/// Whether a holder may be done before a distant client is back in the queue. A queue that runs empty forgets its gap.
[[nodiscard]] inline bool may_run_empty(const LockHistory& lock) {
    const Duration further = lock.round_trip - lock.scenario.round_trip;
    return lock.any_callers([&](const Callers& each) {
        return !each.only_tries() && each.hold - each.hold * lock.scenario.variation / 100 < further;
    });
}

/// Whether those who share the lock let their group empty for a gap, and all holders leave soon enough.
[[nodiscard]] inline bool is_gap_promised(const LockHistory& lock) {
    using namespace std::chrono_literals;
    const bool has_semaphore =
        lock.any_callers([](const Callers& each) { return each.limit > 1 && each.limit != readers; });
    const auto prevents_gaps = [&](const Callers& each) {
        const bool shares = each.limit > 1;
        return each.hold + lock.round_trip > (shares && has_semaphore ? 100ms : 900ms) ||
               (shares && LockHistory::has_short_waits(each));
    };
    return !lock.any_callers(prevents_gaps) && !may_run_empty(lock) && !lock.has_lock_all() &&
           lock.all_get_messages();
}

/// Returns the spans in which the lock is in demand without a break, by others than `loop`. A writer's tenure counts only
/// if somebody waits at its end. Otherwise the writer may lock again at once without ever queueing.
[[nodiscard]] inline std::vector<Span> spans_of_demand(const LockHistory& lock, const Callers& loop) {
    std::vector<Span> waits;
    for (const Call* call : lock.calls) {
        const Span waiting = lock.time_for_turn(*call);
        if (call->of != &loop && waiting.length() > lock.round_trip)
            waits.push_back({waiting.from + lock.round_trip, waiting.to});
    }
    std::ranges::sort(waits, {}, &Span::from);
    waits = joined(waits);

    std::vector<Span> spans = waits;
    for (const Call* call : lock.grants) {
        if (call->of == &loop) continue;
        const Span tenure{call->call.to, call->release->from};
        const auto wait = std::ranges::lower_bound(waits, tenure.to, {}, &Span::to);
        const bool is_awaited = wait != waits.end() && wait->from + lock.round_trip <= tenure.to;
        if (call->of->limit > 1 || is_awaited) spans.push_back(lock.within_calm(tenure));
    }
    std::ranges::sort(spans, {}, &Span::from);
    return joined(spans);
}

/// A writer that tries every 50 ms finds the lock free in time, unless another try or a short wait takes it first.
[[nodiscard]] inline Verdict check_try_loops_are_served(const LockHistory& lock) {
    using namespace std::chrono_literals;
    if (!is_gap_promised(lock) || lock.round_trip > try_interval / 2) return std::nullopt;
    // A group leaves gaps out until a try has met it. Where writers come between, that takes luck.
    const Duration longest = (lock.has_several_kinds() ? 5s : 2s) + lock.longest_hold() + lock.time_to_join;
    for (const Callers* loop : lock.callers) {
        if (!loop->only_tries() || loop->limit > 1 || loop->pause > try_interval || loop->cancel_after)
            continue;
        std::vector<Duration> gaps;
        for (const Call* call : lock.grants) {
            const bool may_take_gap = call->of->limit == 1 && (lock.may_be_first_try(*call) ||
                                                               LockHistory::has_short_waits(*call->of));
            if (call->of == loop || may_take_gap) gaps.push_back(call->call.to);
        }
        for (const Span& span : cut_at(spans_of_demand(lock, *loop), gaps)) {
            if (std::min(span.to, lock.scenario.duration) - span.from <= longest) continue;
            return {{"gap", "the tries of client " + std::to_string(loop->client) + " were in vain from " +
                                in_words(span.from) + " to " + in_words(span.to)}};
        }
    }
    return std::nullopt;
}

}  // namespace kunci::test::scenarios
