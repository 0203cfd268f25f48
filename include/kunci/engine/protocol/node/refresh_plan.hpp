#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>

namespace kunci::protocol {

/// Schedules the refreshes of a held lease, for each node. A refresh is due `LeaseTerms::refresh_interval()`
/// after the last successful request was sent, or up to a tenth sooner. A failed refresh is retried soon, for
/// as long as the lease lasts. Retries are less frequent if the error is permanent or the refresh is not
/// urgent.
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
        const Exchange& last = node.exchange;
        node.due = last.said(Verdict::Answer::yes) ? after_success(terms, last.sent_at())
                                                   : after_failure(terms, node, now);
    }

    /// When the next refresh is due, after the request that was sent at `sent_at` has succeeded. Empty: never.
    [[nodiscard]] std::optional<TimePoint> after_success(const LeaseTerms& terms, TimePoint sent_at) {
        if (!terms.auto_refresh) return std::nullopt;
        const Duration interval = terms.refresh_interval();
        const Duration jitter = jitter_.up_to(interval / 10 - interval / ticks_per_interval);
        return if_allowed(last_tick(interval, saturating_add(sent_at, interval) - jitter));
    }

    /// Rounds `time` down to a tick of the refresh `interval`. Many leases are then due at once, and share one
    /// wake-up and one write.
    [[nodiscard]] static TimePoint last_tick(Duration interval, TimePoint time) {
        const Duration tick = std::max<Duration>(interval / ticks_per_interval, Duration{1});
        return time - time.time_since_epoch() % tick;
    }

  private:
    static constexpr int ticks_per_interval = 100;

    [[nodiscard]] std::optional<TimePoint> if_allowed(TimePoint due) const {
        return due < until_ ? std::optional{due} : std::nullopt;
    }

    [[nodiscard]] std::optional<TimePoint> after_failure(const LeaseTerms& terms, const LeaseNode& node,
                                                         TimePoint now) const {
        if (!terms.auto_refresh) return std::nullopt;
        const Exchange& last = node.exchange;
        // Not urgent: the key is not certain on this node, and the node has failed before.
        const bool urgent = node.key.certain_until() > now || !node.in_trouble;
        const bool soon = urgent && !last.verdict().permanent;
        const Duration gap = soon ? terms.refresh_retry_interval() : terms.ttl / 6;
        return if_allowed((std::max)(saturating_add(last.sent_at(), gap), saturating_add(now, gap / 2)));
    }

    kunci::detail::Jitter jitter_;
    TimePoint until_ = (TimePoint::max)();
};

}  // namespace kunci::protocol
