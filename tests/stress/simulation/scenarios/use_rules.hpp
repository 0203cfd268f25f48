#pragma once

#include <kunci/lock_options.hpp>

#include "stress/simulation/scenarios/deadline_rules.hpp"
#include "stress/simulation/scenarios/history.hpp"
#include "stress/simulation/scenarios/lock_history.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

// A lock that is wanted is used.

namespace kunci::test::scenarios {

/// By how much the numbers of holders and of waiters change at some time.
struct Change {
    std::int64_t holders = 0;
    std::int64_t waiters = 0;
};

[[nodiscard]] inline std::map<Duration, Change> changes_of(const LockHistory& lock) {
    std::map<Duration, Change> changes;
    const auto count = [&](std::int64_t Change::* number, Span span) {
        if (span.length() <= Duration::zero()) return;
        ++(changes[span.from].*number);
        --(changes[span.to].*number);
    };
    for (const Call* call : lock.calls) {
        if (call->release) count(&Change::holders, {call->call.to, call->release->from});
        count(&Change::waiters, lock.time_for_turn(*call));
    }
    return changes;
}

/// How many permits the rule can count on. With mixed kinds, the first waiter may keep out others that would fit.
[[nodiscard]] inline std::int64_t permits_of(const LockHistory& lock) {
    const std::int64_t limit = lock.callers.front()->limit;
    const auto differs = [&](const Callers& each) {
        return each.limit != limit || each.keys > 1 || each.patience() < std::chrono::seconds{2};
    };
    return lock.any_callers(differs) ? 1 : limit;
}

/// Among holders of one shared kind, nobody asks for a gap. They leave only the rare one, after half a minute.
[[nodiscard]] inline Duration longest_gap(const LockHistory& lock, std::int64_t permits, Duration at) {
    using namespace std::chrono_literals;
    constexpr Duration rounding = 3ms;  // the server counts in milliseconds
    if (!lock.has_shared_holders()) return 57ms + rounding;
    return (permits > 1 && at < 28s ? 0ms : 257ms) + rounding;
}

/// A free permit reaches a waiter within a few round trips, except in a gap.
[[nodiscard]] inline Verdict check_nothing_idles(const LockHistory& lock) {
    using namespace std::chrono_literals;
    if (lock.callers.empty() || lock.may_split_votes()) return std::nullopt;
    // A turn may have been on its way to a call that has given up.
    std::vector<Duration> progress;
    for (const Call* call : lock.calls) {
        if (call->is_granted() || !call->of->only_tries() || call->of->cancel_after)
            progress.push_back(call->call.to);
    }
    std::ranges::sort(progress);

    const bool polls = !lock.all_get_messages() || lock.scenario.servers > 1;
    const Duration usual = 8 * lock.round_trip + (polls ? LockOptions{}.retry_interval.value() : 0ms);
    const std::int64_t permits = permits_of(lock);
    std::vector<Span> excused = lock.frozen_spans();
    for (const Call* call : lock.calls) {
        if (call->of->keys > 1)
            excused.push_back({call->call.from, call->end() + time_for_all_keys(lock.scenario, *call->of)});
    }
    Change now;
    for (const auto& [at, change] : changes_of(lock)) {
        now = {now.holders + change.holders, now.waiters + change.waiters};
        const std::int64_t due = std::min(permits - now.holders, now.waiters);
        const Duration with_gap = usual + longest_gap(lock, permits, at);
        if (due <= 0 || at + with_gap > lock.calm.to || meets_any({at, at + with_gap}, excused)) continue;
        const auto next = std::ranges::upper_bound(progress, at);
        const Duration served_at = progress.end() - next >= due ? next[due - 1] : lock.calm.to;
        if (served_at - at <= with_gap) continue;
        return {{"idle", "at " + in_words(at) + ", " + std::to_string(now.waiters) + " waited beside " +
                             std::to_string(now.holders) + " holders, and a permit stood idle for " +
                             in_words(served_at - at)}};
    }
    return std::nullopt;
}

/// After the stalls, the locks are granted about as often as before, or held for about as long.
[[nodiscard]] inline Verdict check_recovery(const Scenario& scenario, const History& history, Span before,
                                            Span after) {
    // A few long tenures or slow events in one span, and none in the other, would look like a change.
    const auto is_long = [&](const Callers& each) {
        return each.keys > 1 || 10 * each.hold > before.length();
    };
    const auto is_slow = [](const Client& each) { return each.observer_takes != Duration::zero(); };
    // Once its client has a position in the queue, such a call ends between its poll and its claim.
    const auto is_hopeless = [&](const Callers& each) {
        return each.cancel_after && *each.cancel_after < 2 * scenario.longest_round_trip();
    };
    if (std::ranges::any_of(scenario.callers, is_long) ||
        std::ranges::any_of(scenario.callers, is_hopeless) || std::ranges::any_of(scenario.clients, is_slow))
        return std::nullopt;
    struct Use {
        std::size_t grants = 0;
        Duration held{0};
    };
    const auto use_in = [&](Span span) {
        Use use;
        for (const Call& call : history) {
            if (!call.release || !span.meets({call.call.to, call.release->from})) continue;
            ++use.grants;
            use.held += span.overlap({call.call.to, call.release->from});
        }
        return use;
    };
    constexpr std::size_t enough_to_compare = 50;
    const Use was = use_in(before);
    const Use is = use_in(after);
    if (was.grants < enough_to_compare || 10 * is.grants >= 7 * was.grants || 10 * is.held >= 7 * was.held)
        return std::nullopt;
    return {{"recovery", std::to_string(was.grants) + " grants in " + in_words(before.length()) +
                             " before the stalls, and " + std::to_string(is.grants) + " after them"}};
}

}  // namespace kunci::test::scenarios
