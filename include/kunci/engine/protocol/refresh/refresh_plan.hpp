#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

namespace kunci::detail::protocol {

/// Schedules the refreshes of a held lease, for each node. A refresh is due `LeaseTerms::refresh_interval()`
/// after the last successful request was sent, or up to a tenth sooner. A failed refresh is retried soon, for
/// as long as the lease lasts. Retries are less frequent if the error is permanent or the refresh is not
/// urgent.
///
/// Between these regular requests, a node may get extra ones. They leave the schedule alone, and the observer does not
/// hear of them, unless they find that the key has gone or is back:
/// - A **heartbeat** is an extra refresh. See heartbeat_plan.hpp.
/// - An **early claim** gives the key to a node of a Redlock that lacks it, for whatever reason. It is repeated until the
///   node has the key. See `claim_pause`.
class RefreshPlan {
  public:
    explicit RefreshPlan(std::uint64_t seed) : jitter_{seed} {}

    /// Call when the lease is granted.
    void begin(const LeaseTerms& terms, TimePoint now) {
        until_ = terms.max_hold ? saturating_add(now, *terms.max_hold) : TimePoint::max();
    }
    /// Like `begin`, for a lease that is rebuilt. `until`: its earlier value of `until()`.
    void go_on(TimePoint until) { until_ = until; }

    /// No refresh is sent from then on.
    [[nodiscard]] TimePoint until() const { return until_; }

    /// Schedules the node's first request after the grant.
    void plan_first(LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        node.was_not_awaited = !node.has_key() && node.key_without_answer().acquire_pending();
        node.claims_from = now + times::first_claim_pause;
        plan_regular(node, terms, now);
        plan_claim(node, terms, now);
    }

    /// Schedules the node's next request, based on its last outcome. Returns whether that outcome is worth reporting.
    [[nodiscard]] bool plan_next(LeaseNode& node, KeyChange change, const LeaseTerms& terms, TimePoint now) {
        const std::optional<TimePoint> regular_due = std::exchange(node.regular_due, std::nullopt);
        const bool has_come = change == KeyChange::granted || change == KeyChange::claimed;
        const bool is_regular = !regular_due || change == KeyChange::gone || (has_come && node.in_trouble);
        const bool is_late_vote = change == KeyChange::granted && node.exchange.is_acquire();
        if (is_regular || is_late_vote) {
            plan_regular(node, terms, now);
        } else {
            node.due = if_allowed(*regular_due);
        }
        if (change != KeyChange::gone) plan_claim(node, terms, now);  // see `QuorumVote::heal`
        // A stalled server must find a request when it goes on: its restart grace may have run out meanwhile.
        if (std::exchange(node.owes_heartbeat, false) && node.has_key() && !node.exchange.is_definite())
            plan_extra(node, terms, now);
        return is_regular;
    }

    /// Puts off a claim that is due but withheld. That has cost nothing, so it gets the short pause of a refusal.
    void postpone_claim(LeaseNode& node, const LeaseTerms& terms, TimePoint now) const {
        const std::optional<TimePoint> regular_due = std::exchange(node.regular_due, std::nullopt);
        node.due = if_allowed(regular_due.value_or(saturating_add(now, terms.refresh_retry_interval())));
        plan_extra(node, terms, now + growing_pause(node, terms, now));
    }

    /// Whether the node's regular refresh could be due by now, with other jitter. It can then serve as a heartbeat.
    [[nodiscard]] static bool may_refresh_now(const LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        const Duration interval = terms.refresh_interval();
        return node.is_compact() && node.due &&
               now >= node.key.certain_until() - terms.validity() + (interval - longest_lead(interval));
    }

    /// Has the missing key of `node` created again at once.
    void plan_restore(LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        node.claims_from = now;
        plan_regular(node, terms, now);
        plan_extra(node, terms, now);
    }

    /// Has `node` confirm that it still has the key at `time`, unless it has done so. If that fails, it is asked again.
    void plan_confirmation(LeaseNode& node, TimePoint time, const LeaseTerms& terms, TimePoint now) const {
        const Exchange& last = node.exchange;
        if (last.in_flight() || node.key.certain_until() >= saturating_add(time, terms.validity())) return;
        const bool has_failed = last.sent_at() >= time;
        plan_extra(node, terms,
                   has_failed ? saturating_add(last.sent_at(), longest_extra_pause(terms)) : now);
    }

    [[nodiscard]] bool allows_refresh(const LeaseTerms& terms, TimePoint at) const {
        return terms.auto_refresh && at < until_;
    }

    /// When the next refresh is due, after the request that was sent at `sent_at` has succeeded. Empty: never.
    [[nodiscard]] std::optional<TimePoint> after_success(const LeaseTerms& terms, TimePoint sent_at) {
        if (!terms.auto_refresh) return std::nullopt;
        const Duration interval = terms.refresh_interval();
        const Duration jitter = jitter_.up_to(longest_lead(interval) - interval / ticks_per_interval);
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

    /// How much jitter and rounding to a tick together may bring a regular refresh forward.
    [[nodiscard]] static Duration longest_lead(Duration interval) { return interval / 10; }

    /// Each guard sends its own claims and confirmations, unlike the heartbeat. So they get rarer with a long `ttl`.
    [[nodiscard]] static Duration longest_extra_pause(const LeaseTerms& terms) {
        return std::max(terms.ttl / 30, times::heartbeat_interval);
    }

    /// The pause before the next claim of a node that lacks the key. After a refusal, the other key is most often that of
    /// a rival's try, which soon goes. So the pause is a sixteenth of the time since the claims began. A node that fails gets
    /// the longest pause.
    [[nodiscard]] static Duration claim_pause(const LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        if (!node.exchange.is_definite()) return longest_extra_pause(terms);
        return growing_pause(node, terms, now);
    }
    [[nodiscard]] static Duration growing_pause(const LeaseNode& node, const LeaseTerms& terms,
                                                TimePoint now) {
        return std::clamp((now - node.claims_from) / 16, times::shortest_claim_pause,
                          longest_extra_pause(terms));
    }

    void plan_regular(LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        const Exchange& last = node.exchange;
        node.due = last.said(Verdict::Answer::yes) ? after_success(terms, last.sent_at())
                                                   : after_failure(terms, node, now);
    }

    void plan_claim(LeaseNode& node, const LeaseTerms& terms, TimePoint now) const {
        if (node.has_key()) return;
        plan_extra(node, terms,
                   now < node.claims_from ? node.claims_from : now + claim_pause(node, terms, now));
    }

    /// Does nothing if another request is due by then.
    void plan_extra(LeaseNode& node, const LeaseTerms& terms, TimePoint at) const {
        if ((!node.due || at < *node.due) && allows_refresh(terms, at)) node.ask_extra(at);
    }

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
        return if_allowed(std::max(saturating_add(last.sent_at(), gap), saturating_add(now, gap / 2)));
    }

    Jitter jitter_;
    TimePoint until_ = TimePoint::max();
};

}  // namespace kunci::detail::protocol
