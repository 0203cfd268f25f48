#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/detail/small_bytes.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/node/acquire_verbs.hpp>
#include <kunci/engine/protocol/node/fencing_claim.hpp>
#include <kunci/engine/protocol/node/fencing_steps.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/refresh_plan.hpp>
#include <kunci/engine/protocol/node/release_plan.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/node/vote.hpp>
#include <kunci/engine/protocol/quorum/quorum_vote.hpp>
#include <kunci/engine/protocol/quorum/votes.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/scripts/lock_scripts.hpp>
#include <kunci/scripts/queue_scripts.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::protocol {

/// The state of a lease, and the queries on that state. `Lease` adds the transitions.
class LeaseRecord {
  public:
    using Phase = LeasePhase;
    using Try = LeaseTry;
    using Release = LeaseRelease;

    [[nodiscard]] Phase phase() const { return phase_; }
    [[nodiscard]] Try try_state() const { return try_state_; }
    [[nodiscard]] Release release_state() const { return release_state_; }

    /// Until this time the lock is certainly ours.
    [[nodiscard]] TimePoint valid_until() const { return vote().valid_until(nodes_); }

    /// Whether the release has a definite result.
    [[nodiscard]] bool release_is_certain() const {
        return release_state_ == Release::released || release_state_ == Release::not_ours;
    }

    /// Whether a release with an unknown outcome may have removed a key.
    [[nodiscard]] bool release_is_in_doubt() const {
        return std::ranges::any_of(nodes_, [](const LeaseNode& node) { return node.key.release_pending(); });
    }

    /// Whether the release has passed the lock on to the queue.
    [[nodiscard]] bool has_handed_over() const {
        return std::ranges::any_of(nodes_,
                                   [](const LeaseNode& node) { return node.exchange.verdict().handed_over; });
    }
    /// The release of a Redlock ends with its quorum, often before the node of the queue has replied.
    [[nodiscard]] bool may_have_handed_over() const {
        return has_handed_over() || (quorum_ && terms_.was_queued);
    }
    /// Whether a node has refused a release that hands over, and then accepted a plain one.
    [[nodiscard]] bool hand_over_is_forbidden() const {
        return std::ranges::any_of(nodes_, [](const LeaseNode& node) {
            return node.hand_over == LeaseNode::HandOver::refused && node.exchange.is_definite();
        });
    }

    /// The nodes that have refused the last try.
    [[nodiscard]] kunci::detail::NodeSet refusing_nodes() const {
        kunci::detail::NodeSet found;
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            if (nodes_[i].voted_no()) found.add(i);
        }
        return found;
    }

    /// Whether a quorum has refused the last try in favour of the token with this digest.
    [[nodiscard]] bool quorum_is_held_by(std::int64_t holder) const {
        const auto names_it = [&](const LeaseNode& node) {
            return node.voted_no() && node.exchange.verdict().holder == holder;
        };
        return count_nodes(nodes_, names_it) >= terms_.quorum();
    }

    /// Whether the keys of a failed try are given back. `Lease::renew` then gives the next try a new token.
    [[nodiscard]] bool tries_in_rounds() const { return quorum_.has_value(); }
    /// Whether the last try was refused although no client got the lock.
    [[nodiscard]] bool vote_was_split() const {
        return quorum_ && try_state_ == Try::refused && !quorum_->was_vetoed() &&
               protocol::vote_was_split(nodes_, terms_.quorum());
    }
    /// When the last try was sent to the node of the queue, if that node has given no vote.
    [[nodiscard]] std::optional<TimePoint> failure_of_queue_node() const {
        const LeaseNode& node = nodes_[terms_.queue_node];
        const bool is_decided = try_state_ == Try::granted && terms_.heeds_queue();
        if (!is_decided || node.voted_yes() || node.voted_no()) return std::nullopt;
        return node.exchange.sent_at();
    }

    /// Whether any node refused the last operation, even if a quorum agreed.
    [[nodiscard]] bool was_refused_somewhere() const {
        return std::ranges::any_of(
            nodes_, [](const LeaseNode& node) { return node.exchange.said(Verdict::Answer::no); });
    }

    /// Whether a plain SET was refused in the last try. That reply does not give the TTL of the holder's key.
    [[nodiscard]] bool set_was_refused() const {
        return std::ranges::any_of(nodes_, [](const LeaseNode& node) {
            return node.exchange.verb() == Verb::set && node.exchange.said(Verdict::Answer::no);
        });
    }

    /// `LeaseTerms::unprobed`, without the nodes that have run a probe since.
    [[nodiscard]] kunci::detail::NodeSet unprobed() const { return verbs_.unprobed(); }

    /// Why the last operation did not succeed.
    [[nodiscard]] const Verdict& verdict() const { return vote().verdict(nodes_); }

    /// Until when the lock stays taken after an early release (`hold_at_least`). `TimePoint::min()` if a
    /// release frees it at once.
    [[nodiscard]] TimePoint taken_until() const { return release_.taken_until(); }

    /// Empty if the terms do not ask for one, or nothing was granted.
    [[nodiscard]] FencingToken fencing_token() const { return fencing_.token(); }
    /// `LeaseTerms::time_of_day`, corrected by the replies of the nodes.
    [[nodiscard]] Duration time_of_day() const { return fencing_.time_of_day(); }

    [[nodiscard]] const LockKey& key() const { return key_; }
    [[nodiscard]] std::string_view token() const { return token_.view(); }
    [[nodiscard]] const LeaseTerms& terms() const { return terms_; }
    [[nodiscard]] bool is_shared() const { return kunci::detail::is_shared(token()); }

    /// The token-checked delete of this tenure, for a request with `Request::recall`.
    [[nodiscard]] Command recall_command() const { return LockCommands{key_.view(), token_.view()}.recall(); }

    /// The latest time to call `next_request` if no other event occurs. `busy`: as for `next_request`.
    [[nodiscard]] TimePoint wake_at(kunci::detail::NodeSet busy = {}) const {
        TimePoint wake = phase_ == Phase::held ? valid_until() : vote().wake_at();
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            const LeaseNode& node = nodes_[i];
            if (node.due && !node.exchange.in_flight() && !busy.has(i)) wake = (std::min)(wake, *node.due);
        }
        return wake;
    }

    /// Whether the outcomes of the requests in flight can still change anything.
    [[nodiscard]] bool awaits_outcomes() const {
        if (phase_ == Phase::acquiring || phase_ == Phase::resuming) return try_state_ == Try::pending;
        return phase_ == Phase::releasing || (phase_ == Phase::held && terms_.auto_refresh);
    }

    /// Whether any request is in flight.
    [[nodiscard]] bool has_requests() const {
        return std::ranges::any_of(nodes_, [](const LeaseNode& node) { return node.exchange.in_flight(); });
    }

    /// Call before a try of a Redlock that has a reservation on `node`. The other nodes may end the try before a
    /// NOSCRIPT comes, and the reservation would then outlast the tenure. A reader awaits that node anyway.
    void claim_by_text(NodeIndex node) {
        if (!is_shared()) nodes_[node].exchange.send_text();
    }

    // ---- what the tenure may have left on its nodes ----------------------------------------------------

    /// Whether a key with our token may exist on some node, now or later.
    [[nodiscard]] bool may_hold_a_key() const {
        return std::ranges::any_of(nodes_, [](const LeaseNode& node) { return node.key.may_exist(); });
    }
    [[nodiscard]] bool may_hold_the_key_on(NodeIndex node) const { return nodes_[node].key.may_exist(); }
    [[nodiscard]] bool may_lock_others_out() const { return vote().may_lock_others_out(nodes_); }
    /// Whether it only takes a waiter out of the queue.
    [[nodiscard]] bool is_of_waiter() const { return token().ends_with(scripts::waiter_suffix); }
    /// The queue itself tells the next waiter that one has left.
    [[nodiscard]] bool may_free_the_lock() const { return vote().may_free_the_lock() && !is_of_waiter(); }

    /// Whether the lease leaves work for the background. A release with an uncertain result is repeated: by
    /// the holder if it is there, otherwise in the background. After a certain result, the keys on the nodes
    /// that it did not depend on are owed.
    [[nodiscard]] bool owes_a_release(HolderIs holder) const {
        if (holder != HolderIs::there && release_state_ == Release::unknown) return true;
        const bool holder_will_release = holder == HolderIs::there && !release_is_certain();
        return std::ranges::any_of(nodes_, [&](const LeaseNode& node) {
            return node.key_without_answer().is_owed_a_release(holder_will_release);
        });
    }

    /// Whether everything left is on `nodes`, and cannot lock other clients out.
    [[nodiscard]] bool remains_only_on(kunci::detail::NodeSet nodes) const {
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            if (!nodes.has(i) && !nodes_[i].is_clean() && nodes_[i].key.touched()) return false;
        }
        return !may_lock_others_out();
    }

    /// Whether every node has answered the release, so that only echoes remain. An echo is a release that is
    /// repeated in case an acquire is executed late.
    [[nodiscard]] bool only_echoes() const {
        return std::ranges::all_of(
            nodes_, [](const LeaseNode& node) { return node.answered() || node.pace.echoing(); });
    }

    /// The `KeyRecord`s of all nodes, packed for a `LockToken`. A request in flight counts as unanswered.
    [[nodiscard]] kunci::detail::Traces traces() const {
        kunci::detail::Traces traces{.nodes_id = terms_.nodes_id, .ttl = terms_.key_ttl()};
        for (std::size_t i = 0; i < nodes_.size(); ++i)
            nodes_[i].key_without_answer().leave_traces(traces, i);
        vote().add_certainty(traces, nodes_);
        return traces;
    }

    // ---- compact form --------------------------------------------------------------------------------

    /// REQUIRES: the lease is held.
    [[nodiscard]] Grant grant() const {
        Grant grant =
            Grant::of(key_.view(), token_.view(), terms_, refreshes_, taken_until(), fencing_token());
        grant.hand_off = terms_.hand_off && nodes_.front().hand_over != LeaseNode::HandOver::refused;
        return grant;
    }

    /// Returns the state that, together with `grant()`, is enough until the next refresh. Empty if the lease
    /// needs more state than that.
    [[nodiscard]] std::optional<CompactLease> compact() const {
        const LeaseNode& node = nodes_.front();
        if (phase_ != Phase::held || quorum_ || !node.is_compact()) return std::nullopt;
        return CompactLease{node.key, node.due.value_or((TimePoint::max)())};
    }

  protected:
    LeaseRecord(LockKey&& key, std::string_view token, const LeaseTerms& terms, std::uint64_t seed)
        : key_{std::move(key)}, token_{token}, terms_{terms}, refreshes_{seed}, nodes_(terms.nodes) {
        if (terms.nodes > 1) quorum_.emplace(terms);
    }

    LeaseRecord(const Grant& grant, const CompactLease& compact)
        : LeaseRecord{LockKey::from_complete(grant.name.key()), grant.name.token(), grant.terms(),
                      compact.seed(grant)} {
        refreshes_.go_on(grant.refresh_until);
        release_.keep_taken_until(grant.taken_until);
        LeaseNode& node = nodes_[0];
        node.key = compact.key;
        node.exchange.overrule({.answer = Verdict::Answer::yes});
        if (compact.refresh_at != (TimePoint::max)()) node.due = compact.refresh_at;
        phase_ = Phase::held;
        try_state_ = Try::granted;
    }

    [[nodiscard]] Vote& vote() { return quorum_ ? *quorum_ : one_server_; }
    [[nodiscard]] const Vote& vote() const { return quorum_ ? *quorum_ : one_server_; }

    // ---- building requests ---------------------------------------------------------------------------

    [[nodiscard]] Command make_command(Verb verb, const LeaseNode& node, TimePoint now) const {
        const scripts::Form form = node.exchange.form();
        const LockCommands commands{key_.view(), token_.view()};
        switch (verb) {
            case Verb::claim:
                if (is_shared())
                    return commands.shared_claim(form, terms_.key_ttl(), manner_on(node), terms_.fencing);
                return claims_are_fenced()
                           ? fencing_.command(commands, form, terms_.key_ttl(), vote().fencing_tolerance())
                           : commands.claim(form, terms_.key_ttl());
            case Verb::refresh:
                return commands.refresh(form, terms_.key_ttl(), expected_end(node), terms_.has_one_ttl);
            case Verb::release:
                if (const auto keep_for = release_.keep_for(now)) return commands.release(form, keep_for);
                return hands_over(node) ? commands.hand_over(form, terms_.was_queued)
                                        : commands.release(form, std::nullopt);
            case Verb::probe:
                return commands.probe(hands_over(node));
            case Verb::number:
                return commands.next_number(form, terms_.key_ttl());
            case Verb::set:
                break;
        }
        return commands.set(terms_.key_ttl());
    }

    /// False if the number has a step of its own.
    [[nodiscard]] bool claims_are_fenced() const { return terms_.fencing && !fencing_steps_.are_needed(); }

    [[nodiscard]] bool hands_over(const LeaseNode& node) const {
        return terms_.hand_off && node.hand_over == LeaseNode::HandOver::possible;
    }

    /// A holder that restores its key goes before the queue. Only the node of the queue has gaps.
    [[nodiscard]] Manner manner_on(const LeaseNode& node) const {
        const bool heeds_queue = terms_.heeds_queue() && phase_ == Phase::acquiring &&
                                 node.hand_over == LeaseNode::HandOver::possible &&
                                 LockCommands::has_queue(key_.view());
        if (!heeds_queue) return Manner::ignores_queue;
        return &node == &nodes_[terms_.queue_node] ? manner_ : (std::min)(manner_, Manner::cannot_wait);
    }

    /// Whether the node's last command has named keys of the queue.
    [[nodiscard]] bool has_named_queue(const LeaseNode& node) const {
        const Verb verb = node.exchange.verb();
        if (verb == Verb::claim) return manner_on(node) != Manner::ignores_queue;
        return (verb == Verb::release || verb == Verb::probe) && hands_over(node);
    }

    /// When the key on this node should expire, as a time since 1970. A refresh may shorten the key only if
    /// it carries this time.
    [[nodiscard]] std::optional<Duration> expected_end(const LeaseNode& node) const {
        const TimePoint end = node.key.certain_until();
        if (!usual_time_of_day_ || end == (TimePoint::min)()) return std::nullopt;
        return end.time_since_epoch() + terms_.lock_delay + *usual_time_of_day_;
    }

    [[nodiscard]] Verb next_verb(NodeIndex index) const {
        if (phase_ == Phase::releasing) return Verb::release;
        if (phase_ == Phase::resuming) return Verb::refresh;
        const KeyRecord& key = nodes_[index].key;
        const bool is_held = phase_ == Phase::held;
        if (is_held && key.is(KeyRecord::KeyState::ours)) return Verb::refresh;
        if (is_shared()) return Verb::claim;
        if (terms_.fencing)
            return !is_held && verbs_.looks_for_gap(index) ? Verb::probe : fencing_steps_.next();
        const Verb verb = verbs_.next(index, key, !is_held && !key.touched() && vote().has_first_token());
        return is_held && verb == Verb::probe ? Verb::claim : verb;
    }

    [[nodiscard]] Deadline request_deadline(TimePoint now) const {
        if (phase_ == Phase::held) {
            return (std::min)(saturating_add(now, terms_.refresh_timeout()), valid_until());
        }
        return (std::min)(
            saturating_add(now, terms_.operation_timeout),
            phase_ == Phase::releasing ? release_.ends_at(terms_.operation_timeout) : try_deadline_);
    }

    LockKey key_;
    kunci::detail::SmallBytes<40> token_;
    LeaseTerms terms_;
    FencingClaim fencing_{terms_.time_of_day};
    FencingSteps fencing_steps_;
    AcquireVerbs verbs_{terms_.unprobed};
    RefreshPlan refreshes_;
    ReleasePlan release_;
    LeaseNodes nodes_;
    Vote one_server_;
    std::optional<QuorumVote> quorum_;  // replaces one_server_ if there are several nodes

    Phase phase_ = Phase::idle;
    Try try_state_ = Try::pending;
    Release release_state_ = Release::pending;
    TimePoint try_deadline_ = (TimePoint::max)();
    Manner manner_ = Manner::cannot_wait;        // of the current try
    bool last_ = false;                          // no other try follows this one
    std::optional<Duration> usual_time_of_day_;  // see Lease::mend_clock_steps
    TimePoint resume_until_ = (TimePoint::max)();
    std::uint64_t last_id_ = 0;
};

}  // namespace kunci::protocol
