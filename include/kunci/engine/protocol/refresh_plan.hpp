#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/key_record.hpp>
#include <kunci/engine/protocol/lease_node.hpp>
#include <kunci/engine/protocol/lease_terms.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>

namespace kunci::protocol {

/// When the nodes of a lease that is held are asked to refresh it: by an absolute schedule, a third of the TTL after the last
/// success was sent. After a failure soon again, as long as the lease lasts; less often if no retry can mend it, or if it is
/// not urgent.
class RefreshPlan {
  public:
    explicit RefreshPlan(std::uint64_t seed) : jitter_{seed} {}

    /// The lease is held from now on.
    void begin(const LeaseTerms& terms, TimePoint now) {
        until_ = terms.max_hold ? saturating_add(now, *terms.max_hold) : (TimePoint::max)();
    }
    /// The same for one that was held before; `until`: as `until()` said then.
    void go_on(TimePoint until) { until_ = until; }

    /// No refresh is sent from then on.
    [[nodiscard]] TimePoint until() const { return until_; }

    /// After the node's last answer.
    void plan_next(LeaseNode& node, const LeaseTerms& terms, TimePoint now) {
        node.due.reset();
        if (!terms.auto_refresh) return;
        const TimePoint due = after(terms, node, now);
        if (due < until_) node.due = due;
    }

    // ---- with several nodes ---------------------------------------------------------------------------

    /// A refresh goes out: those that would be due soon go along, so that the holder's thread wakes once for all.
    void refresh_together(const LeaseTerms& terms, TimePoint now) {
        together_until_ = (std::max)(together_until_, saturating_add(now, same_time(terms)));
    }
    /// Who is due until then goes now.
    [[nodiscard]] TimePoint due_until(TimePoint now) const { return (std::max)(now, together_until_); }

    /// After an answer of `node`, one of `nodes`. A key that is gone may have been released by somebody who knows the token, on
    /// all nodes. So it is made again only when a quorum has said since that it still has it, at `confirmed_at`; who was asked
    /// at about the same time has.
    void ask_the_others_before_healing(LeaseNode& node, LeaseNodes& nodes, TimePoint confirmed_at,
                                       const LeaseTerms& terms, TimePoint now) {
        if (node.exchange.verb() == Verb::refresh && node.exchange.said(Verdict::Answer::no)) {
            node.missed_at = node.exchange.sent_at() - same_time(terms);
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
    // Leases become due only at so many moments of an interval: of many that one thread keeps alive, some are then due at once,
    // and go out together.
    static constexpr int moments = 1000;

    [[nodiscard]] static Duration same_time(const LeaseTerms& terms) { return terms.refresh_interval() / 10; }

    [[nodiscard]] TimePoint after(const LeaseTerms& terms, const LeaseNode& node, TimePoint now) {
        const Exchange& last = node.exchange;
        if (last.said(Verdict::Answer::yes)) {
            const Duration interval = terms.refresh_interval();
            const TimePoint due = saturating_add(last.sent_at(), interval) - jitter_.up_to(interval / 10);
            return due - due.time_since_epoch() % std::max<Duration>(interval / moments, Duration{1});
        }
        // One that does not have the key, and that has failed before, is only to be won back some time.
        const bool urgent = node.key.certain_until() > now || !node.in_trouble;
        const bool soon = urgent && !last.verdict().permanent;
        const Duration gap = soon ? terms.refresh_retry_interval() : terms.ttl / 6;
        return (std::max)(saturating_add(last.sent_at(), gap), saturating_add(now, gap / 2));
    }

    kunci::detail::Jitter jitter_;
    TimePoint until_ = (TimePoint::max)();
    TimePoint together_until_ = (TimePoint::min)();
};

}  // namespace kunci::protocol
