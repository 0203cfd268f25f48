#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/small_bytes.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/lease_record.hpp>
#include <kunci/engine/protocol/node/key_record.hpp>
#include <kunci/engine/protocol/node/lease_node.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/release_plan.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/quorum/stragglers.hpp>
#include <kunci/engine/protocol/quorum/votes.hpp>
#include <kunci/errc.hpp>
#include <kunci/lock_key.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <new>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::protocol {

using kunci::detail::KnownToken;

/// One tenure of a lock on N nodes, from the first command to the last. N = 1 is the plain lock. A state
/// machine: it uses no clock, thread or socket. Not thread-safe.
///
/// The driver sends each request that `next_request(now)` returns, and passes each outcome to `on_outcome`.
/// It calls `next_request` again no later than `wake_at()`. All time points come from one monotonic clock.
///
/// Mutual exclusion follows from one rule, **lease containment**. For each node, the lease keeps a time until
/// which that node certainly holds our token:
/// - A successful acquire or refresh raises it to (the time before that request was sent) + validity.
/// - It is cleared when the node replies that the key is not ours, and before any release is sent.
/// - A fault or an error proves nothing, and leaves it unchanged.
///
/// `valid_until()` is the quorum-th largest of these times. If two clients had valid leases at one instant,
/// each would have its token on a quorum. Two quorums share a node, and a node holds only one token, so that
/// cannot happen.
///
/// While a quorum holds the lease, the key is created again on a node that lacks it ("healing"). That keeps
/// the number of votes from shrinking, and does not extend the lease by itself. A lease on one node has no
/// quorum without its key, so its key is never created again.
class Lease : public LeaseRecord {
  public:
    Lease(LockKey&& key, std::string_view token, const LeaseTerms& terms, std::uint64_t seed)
        : LeaseRecord{std::move(key), token, terms, seed} {}

    /// Rebuilds a held lease from its compact form.
    Lease(const Grant& grant, const CompactLease& compact) : LeaseRecord{grant, compact} {}

    // ---- operations of the owner ---------------------------------------------------------------------

    /// Starts a try to acquire the lock. The try ends by `deadline`.
    /// `last`: the lock is given up if the deadline passes without a reply. Then no other try may follow: the
    /// connection may have sent the release (`Request::recall`), and a released token must never be used
    /// again.
    /// REQUIRES: the lease is idle, or it is acquiring and the previous try has ended.
    void begin(TimePoint deadline, bool last) { start_try(Phase::acquiring, deadline, last); }

    /// Call after a try that was not granted. The next try uses `token`. It prefers a claim to SET, because
    /// the reply to a claim identifies the holder.
    void renew(std::string_view token) {
        earlier_rounds_.add(token_.view());
        token_ = kunci::detail::SmallBytes<40>{token};
        nodes_ = LeaseNodes{nodes_.size()};
        phase_ = Phase::idle;
        common_verdict_.reset();
    }

    /// Starts to refresh a token that was acquired elsewhere. If the token's `valid_until` is known, the
    /// lease expires then, as if it had been held here. REQUIRES: idle.
    void resume(TimePoint deadline, const KnownToken& token) {
        remember(token, (TimePoint::max)());
        resume_until_ = token.knows_validity() ? token.valid_until : (TimePoint::max)();
        start_try(Phase::resuming, (std::min)(deadline, resume_until_), false);
    }

    /// Ends the tenure now. Asks every node that a command may have reached to delete the key if it is ours.
    ///
    /// If `persistent`, retries until `deadline`; otherwise an unreachable node is not retried. A persistent
    /// release is also repeated after its reply while an acquire is unanswered: that acquire may be executed
    /// late and create the key again.
    void release(TimePoint now, TimePoint deadline, bool persistent) {
        const bool again = phase_ == Phase::releasing || phase_ == Phase::over;
        if (!again) {
            was_granted_ = phase_ != Phase::acquiring;
            release_.begin(now, valid_until());
            for (LeaseNode& node : nodes_) node.had_it_last = node.key.certain_until() > now;
        }
        start_release(now, deadline, persistent, again);
    }

    /// Like `release`, for a token that was acquired elsewhere. REQUIRES: idle.
    void release_known(TimePoint now, TimePoint deadline, const KnownToken& token) {
        remember(token, now);
        if (token.knows_validity()) {
            release_.begin(now, token.valid_until);
        } else {
            release_.begin(now, std::nullopt);
        }
        // A lost lease may still have keys on a few of its nodes. They must not block other clients.
        const bool was_lost = nodes_.size() > 1 && token.knows_validity() && now >= token.valid_until;
        if (!was_lost) release_.keep_taken_until(token.taken_until);
        start_release(now, deadline, false, false);
    }

    /// Makes a release free the lock at once, regardless of `hold_at_least`. For a lock that was lost, or
    /// that the caller never got.
    void give_up_least_hold() { release_.keep_taken_until((TimePoint::min)()); }

    /// Moves the next refresh forward to `now` on each node whose last request was sent before `since`.
    /// Returns whether there was such a node.
    bool refresh_if_older(TimePoint since, TimePoint now) {
        bool any = false;
        for (LeaseNode& node : nodes_) any |= node.ask_now_if_older(since, now);
        return any;
    }

    /// Lets refreshes shorten the key on a node whose clock was set back. `time_of_day` is the expected clock
    /// offset, as in `LeaseTerms`. If it is empty, refreshes never shorten the key.
    void mend_clock_steps(std::optional<Duration> time_of_day) { usual_time_of_day_ = time_of_day; }

    /// Call when the outcomes of the requests in flight will never be delivered.
    void forget_requests() {
        for (auto& node : nodes_) node.forget_request();
    }

    // ---- interface for the driver --------------------------------------------------------------------

    /// Returns the next request to send, if one is due. Call it until it returns nothing, and again after
    /// every event. `busy`: nodes that must not get a request now.
    /// REQUIRES: `now` was read before this call, and the request is sent after it. The lease counts from
    /// `now`.
    [[nodiscard]] std::optional<Request> next_request(TimePoint now, kunci::detail::NodeSet busy = {}) {
        on_time(now);
        if (phase_ == Phase::lost || phase_ == Phase::over) return std::nullopt;
        if (phase_ == Phase::held && now >= refreshes_.until()) {  // the caller is late
            for (auto& node : nodes_) node.due.reset();
        }
        const TimePoint due_until = phase_ == Phase::held ? refreshes_.due_until(now) : now;
        for (std::size_t i = 0; i < nodes_.size(); ++i) {
            if (!busy.has(i) && nodes_[i].is_due(due_until)) return make_request(i, now);
        }
        return std::nullopt;
    }

    /// Applies the outcome of a request. Ignores the outcome of a request that the lease does not wait for.
    ///
    /// Returns the verdict, which is valid until the next call. Returns null if there is nothing to report:
    /// the outcome was ignored, or `apply` returned false, or the node gets another request at once.
    const Verdict* on_outcome(NodeIndex index, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        on_time(now);  // first, so that a late reply cannot revive an expired lease
        LeaseNode& node = nodes_[index];
        if (!node.exchange.awaits(id)) return nullptr;
        if (!node.exchange.settle(outcome, token_.view())) {
            node.due = now;
            return nullptr;
        }
        node.exchange.came_from(index);
        node.note_doubt();
        const bool is_probe = node.exchange.verb() == Verb::probe;
        if (is_probe || !node.exchange.said(Verdict::Answer::yes)) verbs_.note(index, node.exchange);
        if (is_probe && go_on_after_probe(node, now)) return nullptr;
        return apply(node, outcome.origin(), now) ? &node.exchange.verdict() : nullptr;
    }

    /// Applies what follows from time alone. An expired lease becomes lost. A decided vote stops waiting for
    /// the other nodes. A persistent release past its deadline is given up, and the TTL removes the key. A
    /// `resume` ends when its token expires.
    void on_time(TimePoint now) {
        if (phase_ == Phase::held && now >= valid_until()) lose();
        if (now >= stragglers_.wake_at()) {
            // A release may begin while a try is pending. Replies to the release are not votes.
            phase_ == Phase::releasing ? settle_release(now) : settle_try(now);
        }
        if (phase_ == Phase::releasing && release_.is_persistent() &&
            now >= release_.ends_at(terms_.operation_timeout)) {
            for (auto& node : nodes_) ReleasePlan::give_up(node);
            settle_release(now);
        }
        if (phase_ == Phase::resuming && try_state_ == Try::pending && now >= resume_until_) {
            // A refresh that was sent may still extend the key, so that is not a refusal.
            const bool asked = last_id_ != 0;
            end_try(asked ? Try::failed : Try::refused);
        }
    }

  private:
    void remember(const KnownToken& token, TimePoint now) {
        for (NodeIndex i = 0; i < nodes_.size(); ++i) {
            KeyRecord& key = nodes_[i].key;
            key = KeyRecord{token.traces, i, token.release_in_doubt};
            nodes_[i].had_it_last = now < token.valid_until && key.is(KeyRecord::KeyState::ours);
        }
    }

    void start_try(Phase phase, TimePoint deadline, bool last) {
        phase_ = phase;
        try_state_ = Try::pending;
        try_deadline_ = deadline;
        last_ = last;
        fencing_.begin();
        stragglers_.forget();
        for (auto& node : nodes_) node.reopen((TimePoint::min)());
    }

    /// `again`: continues an earlier release, only on the nodes that still need it.
    void start_release(TimePoint now, TimePoint deadline, bool persistent, bool again) {
        phase_ = Phase::releasing;
        release_state_ = Release::pending;
        release_.set_end(deadline, persistent);
        if (persistent) terms_.operation_timeout = background_timeout(terms_.operation_timeout);
        stragglers_.forget();
        for (auto& node : nodes_) {
            if (!again || !node.is_clean()) ReleasePlan::start(node, now);
        }
        settle_release(now);
    }

    [[nodiscard]] std::optional<Request> make_request(NodeIndex index, TimePoint now) {
        LeaseNode& node = nodes_[index];
        const Verb verb = next_verb(index);
        if (terms_.fencing) fencing_.propose(now);
        // Allocate before changing the node's state. If that throws, the node is still due.
        const auto make = [&] { return make_command(verb, node, now); };
        std::optional<Request> request{std::in_place,
                                       index,
                                       last_id_ + 1,
                                       verb,
                                       make,
                                       request_deadline(now),
                                       last_ && phase_ == Phase::acquiring && verb != Verb::probe};
        if (verb == Verb::release) node.key.give_up_certainty();
        if (phase_ == Phase::held && nodes_.size() > 1) refreshes_.refresh_together(terms_, now);
        if (verb != Verb::probe) node.key.note_sent();
        node.due.reset();
        node.exchange.begin(++last_id_, verb, now, request->deadline);
        stragglers_.note_request(now);
        return request;
    }

    /// Returns true if the node gets the acquire next. The reply to a probe is not a vote.
    [[nodiscard]] bool go_on_after_probe(LeaseNode& node, TimePoint now) {
        if (!node.exchange.is_definite()) return false;
        node.exchange.overrule({.answer = Verdict::Answer::failed,
                                .code = Errc::not_sent_in_time,
                                .node = node.exchange.verdict().node});
        const bool is_trying = phase_ == Phase::acquiring && try_state_ == Try::pending;
        if (is_trying) node.reopen(now);
        return is_trying;
    }

    /// Applies the node's verdict. Returns false if there is nothing to report, because the request is
    /// repeated at once. With several nodes, also if the node was failing already, or the lease is idle, lost
    /// or over.
    bool apply(LeaseNode& node, std::uint64_t origin, TimePoint now) {
        if (node.exchange.is_acquire()) {
            earlier_rounds_.recognise_holder(node.exchange);
            fencing_.learn_time(node.exchange.verdict(), now);
            node.key.note_acquire(node.exchange.verdict());
        }
        if (node.exchange.verb() == Verb::refresh) node.key.note_refresh(node.exchange.verdict());
        if (node.exchange.verb() == Verb::release) release_.note_answer(node);
        if (nodes_.size() > 1) refuse_second_vote(node, nodes_, origin, now);
        if (phase_ != Phase::lost && node.worth_repeating(now)) {
            node.progress = LeaseNode::Progress::repeated;
            node.due = now;
            return false;
        }
        switch (phase_) {
            case Phase::acquiring:
            case Phase::resuming:
                node.progress = LeaseNode::Progress::answered;
                if (try_state_ != Try::pending) note_late_answer(node);
                if (node.exchange.said(Verdict::Answer::yes)) node.extend(terms_.validity());
                settle_try(now);
                break;
            case Phase::held:
                return apply_while_held(node, now);
            case Phase::releasing:
                node.progress = LeaseNode::Progress::answered;
                release_.plan_next(node, now, terms_.operation_timeout);
                settle_release(now);
                break;
            case Phase::idle:
            case Phase::lost:
            case Phase::over:
                return nodes_.size() == 1;
        }
        return true;
    }

    void settle_try(TimePoint now) {
        if (try_state_ != Try::pending) return;
        Try state = count_votes(nodes_, terms_.quorum());
        // A quorum has granted the lock but must still agree on the number. Stop the timer for stragglers.
        if (terms_.fencing && !fencing_.settle(nodes_, terms_.quorum(), state, now))
            return stragglers_.forget();
        const bool contended = nodes_.size() > 1 && phase_ == Phase::acquiring &&
                               (state == Try::pending || state == Try::failed) &&
                               is_contended(nodes_, terms_.quorum());
        if (contended) state = Try::refused;
        if (state == Try::pending) return;
        if (nodes_.size() > 1) {
            if (waits_for_stragglers(worth_of_stragglers(state, contended), now)) return;
            stragglers_.note_end(contended);
        }
        if (state == Try::granted) {
            hold(now);
        } else {
            end_try(state);
        }
    }

    /// Why to wait for the remaining nodes. `state`: the result of the vote. `contended`: the nodes that have
    /// replied disagree, so no quorum has decided.
    [[nodiscard]] Stragglers::Worth worth_of_stragglers(Try state, bool contended) const {
        if (contended) return Stragglers::Worth::votes;
        if (state == Try::failed) return Stragglers::Worth::reasons;
        if (terms_.first_contact) return Stragglers::Worth::identities;
        // A node that has granted the lock may have a second claim in flight, for the fencing token. Without
        // the reply to that claim, the release would have to be repeated many times.
        const auto is_asked_again = [](const LeaseNode& node) {
            return !node.answered() && node.key.is(KeyRecord::KeyState::ours);
        };
        if (count_nodes(nodes_, is_asked_again) > 0) return Stragglers::Worth::cleaning_up;
        // Under contention, each refusal that is not awaited costs extra commands to clean up.
        const bool others_ask = state == Try::refused || !earlier_rounds_.is_empty();
        return others_ask ? Stragglers::Worth::cleaning_up : Stragglers::Worth::nothing;
    }

    /// Whether an operation that is decided still waits for the remaining nodes.
    [[nodiscard]] bool waits_for_stragglers(Stragglers::Worth worth, TimePoint now) {
        return !std::ranges::all_of(nodes_, &LeaseNode::answered) && !stragglers_.are_late(worth, now);
    }

    void hold(TimePoint now) {
        if (now >= valid_until()) return too_late();
        phase_ = Phase::held;
        end_try(Try::granted);
        refreshes_.begin(terms_, now);
        if (terms_.hold_at_least > Duration::zero()) {
            release_.keep_taken_until(saturating_add(now, terms_.hold_at_least));
        }
        for (auto& node : nodes_) refreshes_.plan_next(node, terms_, now);
    }

    // The lock was granted after its validity had run out. The key is still ours on the server, so it must be
    // claimed again or released.
    void too_late() {
        for (auto& node : nodes_) {
            node.exchange.overrule(
                {.answer = Verdict::Answer::failed,
                 .code = Errc::lease_lost,
                 .detail = "it was granted too late: the lease had run out before the answer came"});
        }
        end_try(Try::failed);
    }

    // A late success must not count: the caller of `resume` has already been notified that the lease is over.
    void note_late_answer(LeaseNode& node) const {
        if (phase_ != Phase::resuming || !node.exchange.said(Verdict::Answer::yes)) return;
        node.exchange.overrule(
            {.permanent = true,
             .detail = "the lease had run out before the answer came; its key may live on"});
    }

    void end_try(Try result) {
        try_state_ = result;
        terms_.first_contact = false;  // only the first try waits to identify the servers
        stragglers_.forget();
        for (auto& node : nodes_) node.due.reset();
        if (result != Try::granted) sum_up();
        if (phase_ == Phase::resuming && result == Try::refused) phase_ = Phase::lost;
    }

    /// Applies a reply while the lease is held. It answers a refresh, or an acquire that the quorum did not
    /// wait for. Returns whether to report it.
    bool apply_while_held(LeaseNode& node, TimePoint now) {
        const bool prolonged = node.exchange.said(Verdict::Answer::yes);
        if (prolonged) {
            node.progress = LeaseNode::Progress::open;
            node.extend(terms_.validity());
        }
        refreshes_.plan_next(node, terms_, now);
        const bool known_trouble = std::exchange(node.in_trouble, !prolonged) && !prolonged;
        if (now >= valid_until()) {
            lose();
        } else if (nodes_.size() > 1) {
            refreshes_.ask_the_others_before_healing(node, nodes_, valid_until() - terms_.validity(), terms_,
                                                     now);
        }
        return nodes_.size() == 1 || !known_trouble;
    }

    void lose() {
        phase_ = Phase::lost;
        for (auto& node : nodes_) node.due.reset();
        sum_up();
    }

    void settle_release(TimePoint now) {
        if (phase_ != Phase::releasing) return;
        Release result = Release::unknown;
        if (std::ranges::all_of(nodes_, &LeaseNode::answered)) {
            result = result_of_release(nodes_, terms_.quorum());
        } else {
            if (release_.is_persistent() || nodes_.size() == 1) return;
            result = early_result_of_release();
            // The keys that a failed round leaves behind would block the next round.
            const auto worth = was_granted_ ? Stragglers::Worth::cleaning_up : Stragglers::Worth::votes;
            if (result == Release::unknown) return stragglers_.wait_for_all();
            if (waits_for_stragglers(worth, now)) return;
        }
        phase_ = Phase::over;
        release_state_ = result;
        stragglers_.forget();
        sum_up();
    }

    [[nodiscard]] Release early_result_of_release() const {
        if (was_granted_) return result_of_release(nodes_, terms_.quorum());
        // The lock was never granted. It only matters that its keys no longer block a quorum.
        const bool out_of_the_way = count_nodes(nodes_, &LeaseNode::answered) >= terms_.quorum();
        return out_of_the_way ? Release::not_ours : Release::unknown;
    }

    /// Combines the verdicts of the nodes. With one node, that node's verdict is used as it is.
    void sum_up() noexcept {
        common_verdict_.reset();
        if (nodes_.size() == 1) return;
        try {
            common_verdict_ = std::make_shared<const Verdict>(common_verdict(nodes_, terms_.quorum()));
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): the first node's verdict is used
        }
    }
};

}  // namespace kunci::protocol
