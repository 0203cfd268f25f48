#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace kunci::protocol {

/// Schedules the refreshes of a held lease, for each node. A refresh is due `LeaseTerms::refresh_interval()`
/// after the last successful request was sent, or up to a tenth sooner. A failed refresh is retried soon, for
/// as long as the lease lasts. Retries are less frequent if the error is permanent or the refresh is not
/// urgent.
///
/// Between these regular requests, a node may get extra ones. They leave the schedule alone, and the observer does not
/// hear of them, unless they find that the key has gone or is back:
/// - A **heartbeat** is an extra refresh. See heartbeat_plan.hpp.
/// - An **early claim** gives the key to a node of a Redlock that lacks it. A refused one is repeated with a pause that
///   doubles, until the regular retry is due. But if a different key is in the way each time, those are the failed
///   rounds of rivals. Only frequent claims get in between them.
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

    /// A lock that is released sooner than this pays for no early claim.
    static constexpr Duration first_claim_pause = std::chrono::milliseconds{50};

    /// Schedules the node's first request after the grant.
    void plan_first(LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        plan_regular(node, terms, now);
        if (was_skipped(node)) plan_early_claim(node, terms, now + first_claim_pause);
    }

    /// Schedules the node's next request, based on its last outcome. Returns whether that outcome is worth reporting.
    [[nodiscard]] bool plan_next(LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        const std::optional<TimePoint> regular_due = std::exchange(node.regular_due, std::nullopt);
        const int early_claims = std::exchange(node.early_claims, 0);
        const Exchange& last = node.exchange;
        const bool has_gone = last.verb() == Verb::refresh && last.said(Verdict::Answer::no);
        const bool is_granted = last.is_acquire() && last.said(Verdict::Answer::yes);
        const bool is_regular = !regular_due || has_gone || (is_granted && node.in_trouble);
        const bool is_late_vote = is_granted && node.claims_since_grant == 0;
        if (is_regular || is_late_vote) {
            plan_regular(node, terms, now);
        } else {
            node.due = if_allowed(*regular_due);
        }
        if (meets_another_obstacle(node)) {
            plan_early_claim(node, terms, now + pause_among_rivals);
        } else if (!is_regular && early_claims != 0 && was_skipped(node)) {
            plan_early_claim(node, terms, now + first_claim_pause * (1 << (early_claims - 1)), early_claims);
        }
        return is_regular;
    }

    /// Whether the node's regular refresh could be due by now, with other jitter. It can then serve as a heartbeat.
    [[nodiscard]] static bool may_refresh_now(const LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        const Duration interval = terms.refresh_interval();
        return node.is_compact() && node.due &&
               now >= node.key.certain_until() - terms.validity() + (interval - longest_lead(interval));
    }

    /// Has the missing key of `node` created again at once.
    void plan_restore(LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        plan_regular(node, terms, now);
        plan_early_claim(node, terms, now);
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
    static constexpr int most_early_claims = 8;
    static constexpr Duration pause_among_rivals = std::chrono::milliseconds{10};

    /// How much jitter and rounding to a tick together may bring a regular refresh forward.
    [[nodiscard]] static Duration longest_lead(Duration interval) { return interval / 10; }

    /// Records the key that has refused the node's claim. Returns true if another one has refused the claim before.
    [[nodiscard]] static bool meets_another_obstacle(LeaseNode& node) {
        const Exchange& last = node.exchange;
        const bool is_refused = last.is_acquire() && last.said(Verdict::Answer::no);
        const std::int64_t before = std::exchange(node.obstacle, is_refused ? last.verdict().holder : 0);
        return before != 0 && node.obstacle != 0 && before != node.obstacle;
    }

    /// Whether the node lacks the key though it has not failed: it has refused, or the acquire has not waited for it.
    [[nodiscard]] static bool was_skipped(const LeaseNode& node) {
        const Exchange& last = node.exchange;
        if (node.key.is(KeyRecord::KeyState::ours)) return false;
        return last.in_flight() || !node.key.touched() || last.said(Verdict::Answer::no) ||
               last.verdict().code == Errc::not_sent_in_time;
    }

    void plan_regular(LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        const Exchange& last = node.exchange;
        node.due = last.said(Verdict::Answer::yes) ? after_success(terms, last.sent_at())
                                                   : after_failure(terms, node, now);
    }

    /// `before`: how many have been planned in a row.
    void plan_early_claim(LeaseNode& node, const LeaseTerms& terms, TimePoint at, int before = 0) const {
        const bool is_early = !node.due || at < *node.due;
        if (!is_early || before == most_early_claims || !allows_refresh(terms, at)) return;
        node.early_claims = static_cast<std::uint8_t>(before + 1);
        node.ask_extra(at);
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
        return if_allowed((std::max)(saturating_add(last.sent_at(), gap), saturating_add(now, gap / 2)));
    }

    kunci::detail::Jitter jitter_;
    TimePoint until_ = (TimePoint::max)();
};

}  // namespace kunci::protocol
