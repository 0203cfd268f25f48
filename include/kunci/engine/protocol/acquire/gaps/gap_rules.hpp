#pragma once

#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>

// Which callers may take a gap, and which leave it to others. engine/design/queue.md explains gaps.

namespace kunci::detail::protocol::gaps {

/// A gap must not make a wait for a shared lock fail. So that needs the time in which its group lets nobody in, and a
/// third more.
[[nodiscard]] inline Duration time_for_gap(std::int64_t limit) {
    const Duration closed_for =
        limit == no_limit ? times::readers_empty_in : times::semaphore_empties_in + times::rare_gap;
    return closed_for * 4 / 3;
}

[[nodiscard]] inline bool must_pass_gap(const RetryPolicy& policy, std::int64_t limit) {
    return limit > 1 && policy.wait_timeout < time_for_gap(limit);
}

/// How a claim of a shared lock that begins `now` treats the queue and its gaps.
[[nodiscard]] inline WaitMode wait_mode_of(const RetryPolicy& policy, std::int64_t limit, TimePoint now) {
    if (policy.once()) return WaitMode::tries_once;
    return saturating_until(now, policy.ends_at()) >= time_for_gap(limit) ? WaitMode::waits
                                                                          : WaitMode::waits_briefly;
}

/// Whether a caller leaves a gap that its probe finds, because it can wait in the queue. Otherwise short-lived processes
/// that follow each other would take every gap.
[[nodiscard]] inline bool leaves_gaps(const RetryPolicy& policy, const LeaseTerms& terms) {
    return terms.hand_off && terms.nodes == 1 && policy.wait_timeout >= 2 * times::shortest_first_try;
}

/// Whether a wait begins with a try, though its client has left the queue only `away_for` ago. Brief waits with pauses
/// between them miss most of their turns, so they need the gaps.
[[nodiscard]] inline bool needs_gap(const RetryPolicy& policy, std::int64_t limit, Duration away_for) {
    if (limit > 1) return must_pass_gap(policy, limit);
    return policy.wait_timeout <= std::min(times::shortest_first_try, 4 * away_for);
}

}  // namespace kunci::detail::protocol::gaps
