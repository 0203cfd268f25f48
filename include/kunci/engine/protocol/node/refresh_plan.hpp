#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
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

    // ---- with several nodes ---------------------------------------------------------------------------

    /// Call when a refresh is sent. Refreshes that are due soon are sent with it, so that the thread wakes
    /// once for all nodes.
    void refresh_together(const LeaseTerms& terms, TimePoint now) {
        batch_until_ = (std::max)(batch_until_, saturating_add(now, batch_window(terms)));
    }
    /// Refreshes that are due by the returned time are sent now.
    [[nodiscard]] TimePoint due_until(TimePoint now) const { return (std::max)(now, batch_until_); }

    /// Delays the healing of a missing key until it is safe. Call after a reply of `node`, one of `nodes`.
    ///
    /// Another owner of the token may have released the key on all nodes. So a missing key is created again
    /// only after a quorum has confirmed that it still has the key. `confirmed_at`: when a quorum last
    /// confirmed that, by send time. A request that was sent at about the same time as the refused one
    /// counts.
    void ask_the_others_before_healing(LeaseNode& node, LeaseNodes& nodes, TimePoint confirmed_at,
                                       const LeaseTerms& terms, TimePoint now) {
        if (node.exchange.verb() == Verb::refresh && node.exchange.said(Verdict::Answer::no)) {
            node.missed_at = node.exchange.sent_at() - batch_window(terms);
            for (LeaseNode& other : nodes) {
                const bool is_to_be_asked = other.due && other.key.is(KeyRecord::KeyState::ours) &&
                                            other.exchange.sent_at() < *node.missed_at;
                if (is_to_be_asked) other.due = now;
            }
        }
        for (LeaseNode& each : nodes) {
            if (!each.missed_at) continue;
            each.due.reset();
            if (confirmed_at < *each.missed_at) continue;
            each.missed_at.reset();
            plan_next(each, terms, now);
        }
    }

  private:
    // Due times are rounded down to this many ticks per interval. If one thread refreshes many leases,
    // several are then due at once and are sent together.
    static constexpr int ticks_per_interval = 1000;

    [[nodiscard]] static Duration batch_window(const LeaseTerms& terms) {
        return terms.refresh_interval() / 10;
    }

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
    TimePoint batch_until_ = (TimePoint::min)();
};

}  // namespace kunci::protocol
