#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/node_set.hpp>
#include <kunci/engine/protocol/acquire/queue/queue_commands.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/release/release_plan.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kunci::detail::protocol {

/// What the owed releases of one lease share.
struct OwedLease {
    std::string key;
    std::string token;
    LeaseTerms terms;
    TimePoint taken_until;  ///< See `Lease::taken_until`.
    TimePoint added_at;
    std::uint64_t number;    ///< A later lease has a greater one.
    bool may_free_the_lock;  ///< For a waiter of this client.
    std::size_t& blocking;   ///< How many leases of the client block others.
    NodeSet with_key = {};   ///< The nodes where the key may exist, now or later.
    NodeSet unanswered = {};

    /// Whether a release is unanswered, and the keys may keep the lock from other clients.
    [[nodiscard]] bool blocks_others() const { return !unanswered.empty() && locks_out(with_key, terms); }

    /// Whether keys on `nodes` leave no quorum for another client.
    [[nodiscard]] static bool locks_out(NodeSet nodes, const LeaseTerms& terms) {
        return terms.nodes == 1 || nodes.size() > terms.nodes - terms.quorum();
    }

    void note(NodeIndex node, bool may_have_key, bool is_unanswered) noexcept {
        if (blocks_others()) --blocking;
        may_have_key ? with_key.add(node) : with_key.remove(node);
        is_unanswered ? unanswered.add(node) : unanswered.remove(node);
        if (blocks_others()) ++blocking;
    }
};

/// The release of one lease on one node, in the background. It is repeated until it is answered, and then for as long as
/// an acquire may still be executed: a release on another connection can overtake a SET. Those are its follow-ups.
///
/// The last attempt is sent when the TTL has passed, so it removes any key that was created until then.
class OwedRelease {
  public:
    /// `again`: a reply or a broken connection calls for another request, before those of other releases.
    enum class Result : std::uint8_t { again, failed, released, absent };

    /// `node`: of a lease that has begun its release there.
    OwedRelease(std::shared_ptr<OwedLease> lease, NodeIndex index, const LeaseNode& node)
        : lease_{std::move(lease)}, index_{index}, first_known_{node.key}, node_{node} {
        KUNCI_ASSERT(node.due && !node.exchange.in_flight());
    }

    [[nodiscard]] const std::shared_ptr<OwedLease>& lease() const { return lease_; }
    /// What was known of the key when the release was added.
    [[nodiscard]] const KeyRecord& first_known() const { return first_known_; }
    /// Empty while a request is in flight, and when no other is needed.
    [[nodiscard]] std::optional<TimePoint> due() const { return node_.due; }
    [[nodiscard]] bool was_ever_answered() const { return was_ever_answered_; }
    /// Whether its last attempt was answered.
    [[nodiscard]] bool is_follow_up() const { return is_follow_up_; }
    [[nodiscard]] bool has_expired(TimePoint now) const { return now >= gives_up_at_; }

    /// Call when it joins a queue, after each change, and with `false` when it leaves.
    void tell_lease(bool is_owed = true) const noexcept {
        lease_->note(index_, is_owed && node_.key.may_exist(), is_owed && !is_follow_up_);
    }

    /// Ends the pause, and starts the backoff anew.
    void retry_at(TimePoint at) {
        pause_ = times::shortest_release_pause;
        if (node_.due) node_.due = at;
    }

    /// Leaves it one attempt, which is due now or is in flight, and ends by `latest`.
    void make_last(TimePoint now, Deadline latest) {
        retry_at(now);
        is_follow_up_ = false;
        ends_at_ = TimePoint::min();
        gives_up_at_ = std::min(latest, saturating_add(now, terms().destructor_timeout()));
    }

    /// Changes nothing if it throws `std::bad_alloc`.
    [[nodiscard]] std::optional<Request> make_request(std::uint64_t id, TimePoint now) {
        KUNCI_ASSERT(node_.due && !has_expired(now));
        const auto make = [&] {
            return release_command({lease_->key, lease_->token}, node_, terms(), lease_->taken_until, now);
        };
        const Deadline deadline = std::min(saturating_add(now, timeout()), gives_up_at_);
        std::optional<Request> request{std::in_place, index_, id, Verb::release, make, deadline, false};
        node_.late_replies.note_request(Verb::release, request->command, node_.key);
        node_.due.reset();
        node_.exchange.begin(id, Verb::release, now, deadline);
        return request;
    }
    [[nodiscard]] TimePoint sent_at() const { return node_.exchange.sent_at(); }

    [[nodiscard]] Result on_outcome(const Outcome& outcome, TimePoint now) {
        KUNCI_ASSERT(node_.exchange.in_flight());
        if (needs_another_request(outcome, now)) {
            // It goes first, or a whole backlog would get NOSCRIPT before the first text is sent.
            node_.due = TimePoint::min();
            return Result::again;
        }
        const bool is_answer = node_.exchange.is_definite();
        const bool was_ours = node_.exchange.said(Verdict::Answer::yes);
        if (was_ours) node_.key.note_released();
        if (is_answer && !was_ours) node_.key.note_absent();
        plan_next(is_answer, now);
        return was_ours ? Result::released : is_answer ? Result::absent : Result::failed;
    }

  private:
    [[nodiscard]] const LeaseTerms& terms() const { return lease_->terms; }
    [[nodiscard]] Duration timeout() const { return background_timeout(terms().operation_timeout); }

    [[nodiscard]] bool needs_another_request(const Outcome& outcome, TimePoint now) {
        if (!node_.exchange.settle(outcome, lease_->token, false)) return true;
        node_.review_acquires();
        return falls_back(node_, hands_over(node_, terms()), now) || node_.repeats(now);
    }

    /// The pause doubles each time. It starts anew when an outage begins or ends, because the commands that the outage
    /// has delayed arrive then.
    void plan_next(bool is_answer, TimePoint now) {
        was_ever_answered_ |= is_answer;
        if (is_answer != std::exchange(is_follow_up_, is_answer)) {
            pause_ = times::shortest_release_pause;
            const Duration latest =
                terms().has_only_claimed_ahead ? 2 * times::claim_ahead : times::latest_arrival;
            follows_up_until_ = is_answer ? saturating_add(now, latest) : TimePoint::max();
        }
        const TimePoint end = std::min(ends_at_, follows_up_until_);
        const bool wants_another = !is_answer || node_.key.acquire_pending();
        if (!wants_another || sent_at() >= end) return node_.due.reset();
        node_.reopen(std::min(saturating_add(now, pause_), std::max(now, end)));
        pause_ = std::min(2 * pause_,
                          std::clamp(timeout(), times::shortest_release_pause, times::longest_release_pause));
    }

    std::shared_ptr<OwedLease> lease_;
    NodeIndex index_;
    KeyRecord first_known_;
    LeaseNode node_;
    Duration pause_ = times::shortest_release_pause;
    TimePoint ends_at_ = saturating_add(lease_->added_at, terms().key_ttl());
    TimePoint gives_up_at_ = saturating_add(ends_at_, timeout());
    TimePoint follows_up_until_ = TimePoint::max();
    bool was_ever_answered_ = false;
    bool is_follow_up_ = false;
};

}  // namespace kunci::detail::protocol
