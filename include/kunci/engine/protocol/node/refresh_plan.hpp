#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>

namespace kunci::protocol {

/// Schedules the refreshes of a held lease, for each node. A refresh is due `LeaseTerms::refresh_interval()`
/// after the last successful request was sent, minus jitter. A failed refresh is retried soon, for as long as
/// the lease lasts. Retries are less frequent if the error is permanent or the refresh is not urgent.
class RefreshPlan {
  public:
    explicit RefreshPlan(std::uint64_t seed) : jitter_{seed} {}

    /// Call when the lease is granted.
    void begin(const LeaseTerms& terms, TimePoint now) {
        until_ = terms.max_hold ? saturating_add(now, *terms.max_hold) : (TimePoint::max)();
    }
    /// Like `begin`, for a lease that is rebuilt. `until`: its earlier value of `until()`.
    void go_on(TimePoint until) { until_ = until; }

    /// No refresh is sent from then on.
    [[nodiscard]] TimePoint until() const { return until_; }

    /// Schedules the node's next refresh, based on its last outcome.
    void plan_next(LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        node.due.reset();
        if (!terms.auto_refresh) return;
        const TimePoint due = after(terms, node, now);
        if (due < until_) node.due = due;
    }

  private:
    // Due times are rounded down to this many ticks per interval. If one thread refreshes many leases,
    // several are then due at once and are sent together.
    static constexpr int ticks_per_interval = 1000;

    [[nodiscard]] TimePoint after(const LeaseTerms& terms, const LeaseNode& node, TimePoint now) {
        const Exchange& last = node.exchange;
        if (last.said(Verdict::Answer::yes)) {
            const Duration interval = terms.refresh_interval();
            const TimePoint due = saturating_add(last.sent_at(), interval) - jitter_.up_to(interval / 10);
            return due -
                   due.time_since_epoch() % std::max<Duration>(interval / ticks_per_interval, Duration{1});
        }
        // Not urgent: the key is not certain on this node, and the node has failed before.
        const bool urgent = node.key.certain_until() > now || !node.in_trouble;
        const bool soon = urgent && !last.verdict().permanent;
        const Duration gap = soon ? terms.refresh_retry_interval() : terms.ttl / 6;
        return (std::max)(saturating_add(last.sent_at(), gap), saturating_add(now, gap / 2));
    }

    kunci::detail::Jitter jitter_;
    TimePoint until_ = (TimePoint::max)();
};

}  // namespace kunci::protocol
