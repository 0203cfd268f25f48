#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/small_bytes.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/compact_lease.hpp>
#include <kunci/engine/protocol/key_record.hpp>
#include <kunci/engine/protocol/lease_node.hpp>
#include <kunci/engine/protocol/lease_record.hpp>
#include <kunci/engine/protocol/lease_terms.hpp>
#include <kunci/engine/protocol/release_plan.hpp>
#include <kunci/engine/protocol/requests.hpp>
#include <kunci/engine/protocol/stragglers.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/engine/protocol/votes.hpp>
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

/// One tenure of a lock on N nodes, from the first command to the last: a state machine without clock, thread
/// or socket. N = 1 is the plain lock.
///
/// Whoever drives it sends what `next_request(now)` gives, hands every outcome to `on_outcome`, and comes back
/// no later than `wake_at()`. All instants are of one clock that never goes back. Not thread-safe.
///
/// **Lease containment**, the one rule that exclusion follows from: for each node the machine keeps an instant
/// up to which that node certainly holds our token,
///   - raised to (instant before the request went out) + validity when an acquire or refresh succeeded,
///   - taken away when the node says "not yours", and before any release is sent,
///   - left as it is by faults and errors, which prove nothing.
/// `valid_until()` is the quorum-th largest of them. Two clients that both believe would have their tokens on
/// two quorums at one instant, and these share a node, which holds one token.
///
/// While it is held by a quorum, a node that has no key, or lost it, is given it again: that prolongs nothing by itself, and
/// keeps the votes from dwindling. With one node there is no quorum without it, so a refresh never creates.
class Lease : public LeaseRecord {
  public:
    Lease(LockKey&& key, std::string_view token, const LeaseTerms& terms, std::uint64_t seed)
        : LeaseRecord{std::move(key), token, terms, seed} {}

    /// One that is held, from what was remembered of it.
    Lease(const Grant& grant, const CompactLease& compact) : LeaseRecord{grant, compact} {}

    // ---- what the owner wants -------------------------------------------------------------------------

    /// Starts a try to acquire, which ends by `deadline`. REQUIRES: idle, or acquiring with an ended try.
    /// `last`: if its deadline passes without an answer, the lock is given up; then no other try may follow,
    /// since the connection may have sent the release (`Request::recall`), and a released token is burnt.
    void begin(TimePoint deadline, bool last) { start_try(Phase::acquiring, deadline, last); }

    /// After a try that was not granted: the next one is made with another token, and has the answers tell who holds the lock.
    void renew(std::string_view token) {
        earlier_rounds_.add(token_.view());
        token_ = kunci::detail::SmallBytes<40>{token};
        nodes_ = LeaseNodes{nodes_.size()};
        phase_ = Phase::idle;
        common_verdict_.reset();
    }

    /// Starts to refresh a token that was acquired elsewhere. If it is known until when that is valid, the lease is over at
    /// that instant, as if it had been held here. REQUIRES: idle.
    void resume(TimePoint deadline, const KnownToken& token) {
        remember(token, (TimePoint::max)());
        resume_until_ = token.knows_validity() ? token.valid_until : (TimePoint::max)();
        start_try(Phase::resuming, (std::min)(deadline, resume_until_), false);
    }

    /// Ends the tenure from this instant on, and asks every node that was ever asked to delete the key if it is
    /// ours. `persistent`: keep asking until `deadline` (otherwise a node that cannot be reached is left alone),
    /// and, while an acquire is unsettled, also after the answer: it may be executed late, and make the key again.
    void release(TimePoint now, TimePoint deadline, bool persistent) {
        const bool again = phase_ == Phase::releasing || phase_ == Phase::over;
        if (!again) {
            was_granted_ = phase_ != Phase::acquiring;
            release_.begin(now, valid_until());
            for (LeaseNode& node : nodes_) node.had_it_last = node.key.certain_until() > now;
        }
        start_release(now, deadline, persistent, again);
    }

    /// As `release`, for a token that was acquired elsewhere. REQUIRES: idle.
    void release_known(TimePoint now, TimePoint deadline, const KnownToken& token) {
        remember(token, now);
        if (token.knows_validity()) {
            release_.begin(now, token.valid_until);
        } else {
            release_.begin(now, std::nullopt);
        }
        // Of several nodes, a few may still have the key of a lease that was lost: they must not stand in the way of others.
        const bool was_lost = nodes_.size() > 1 && token.knows_validity() && now >= token.valid_until;
        if (!was_lost) release_.keep_taken_until(token.taken_until);
        start_release(now, deadline, false, false);
    }

    /// Nobody has had the lock after all, or it was lost: a release frees it at once, whatever `hold_at_least` says.
    void give_up_least_hold() { release_.keep_taken_until((TimePoint::min)()); }

    /// Brings the next refresh forward to `now` on each node that was last asked before `since`. Returns whether there was one.
    bool refresh_if_older(TimePoint since, TimePoint now) {
        bool any = false;
        for (LeaseNode& node : nodes_) any |= node.ask_now_if_older(since, now);
        return any;
    }

    /// Lets refreshes shorten the key on a node whose clock was set back from `time_of_day` (as in `LeaseTerms`). Empty: never.
    void mend_clock_steps(std::optional<Duration> time_of_day) { usual_time_of_day_ = time_of_day; }

    /// Nobody will bring the outcomes of the requests that are under way.
    void forget_requests() {
        for (auto& node : nodes_) node.forget_request();
    }

    // ---- driving it -----------------------------------------------------------------------------------

    /// The next command to send, if one is due. Call it again until it is empty, then after every event.
    /// `now` must have been read before this call, and the bytes go out after it: leases count from `now`.
    /// `busy`: nodes that are to be left alone for now.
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

    /// What became of a request. Outcomes of requests that the machine does not wait for are ignored.
    /// Returns what it means, valid until the next call; or null if the node will be asked again at once.
    const Verdict* on_outcome(NodeIndex index, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        on_time(now);  // first: a lease that has ended is not revived by a reply that was late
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

    /// Lets time pass: a held lease that has run out is lost, what is decided does not wait for ever for the rest, and what has
    /// not been released in time is left to the TTL.
    void on_time(TimePoint now) {
        if (phase_ == Phase::held && now >= valid_until()) lose();
        if (now >= stragglers_.wake_at()) {
            // A release may begin while a try is pending: what is said to it is no vote.
            phase_ == Phase::releasing ? settle_release(now) : settle_try(now);
        }
        if (phase_ == Phase::releasing && release_.is_persistent() &&
            now >= release_.ends_at(terms_.operation_timeout)) {
            for (auto& node : nodes_) ReleasePlan::give_up(node);
            settle_release(now);
        }
        if (phase_ == Phase::resuming && try_state_ == Try::pending && now >= resume_until_) {
            // A command that is out may prolong the key all the same.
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

    /// `again`: it goes on, where it is not done yet.
    void start_release(TimePoint now, TimePoint deadline, bool persistent, bool again) {
        phase_ = Phase::releasing;
        release_state_ = Release::pending;
        release_.set_end(deadline, persistent);
        if (persistent) terms_.operation_timeout = patience_of(terms_.operation_timeout);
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
        // First what may throw for want of memory: then the node still waits to be asked.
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

    /// Returns whether the node is asked for the lock next. The answer to a probe is no vote.
    [[nodiscard]] bool go_on_after_probe(LeaseNode& node, TimePoint now) {
        if (!node.exchange.is_definite()) return false;
        node.exchange.overrule({.answer = Verdict::Answer::failed,
                                .code = Errc::not_sent_in_time,
                                .node = node.exchange.verdict().node});
        const bool is_trying = phase_ == Phase::acquiring && try_state_ == Try::pending;
        if (is_trying) node.reopen(now);
        return is_trying;
    }

    /// Returns false if there is nothing to tell: the node will be asked again at once, or its trouble is known.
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
                return keep(node, now);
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
        // Then there is a quorum, so nobody waits for votes any more.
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

    /// `state`: what a quorum has decided, or, if that is `contended`, cannot.
    [[nodiscard]] Stragglers::Worth worth_of_stragglers(Try state, bool contended) const {
        if (contended) return Stragglers::Worth::votes;
        if (state == Try::failed) return Stragglers::Worth::reasons;
        if (terms_.first_contact) return Stragglers::Worth::identities;
        // Who has granted it and is asked again for the sake of the fencing token: a claim that nobody hears the end of would
        // have to be released again and again.
        const auto is_asked_again = [](const LeaseNode& node) {
            return !node.answered() && node.key.is(KeyRecord::KeyState::ours);
        };
        if (count_nodes(nodes_, is_asked_again) > 0) return Stragglers::Worth::cleaning_up;
        // Where others ask, too, what a node refuses unheard costs everybody commands to clean up.
        const bool others_ask = state == Try::refused || !earlier_rounds_.is_empty();
        return others_ask ? Stragglers::Worth::cleaning_up : Stragglers::Worth::nothing;
    }

    /// For what a quorum has decided.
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

    // Granted, but so late that nothing of the validity is left. The key is ours on the server all the same:
    // it has to be claimed again or released.
    void too_late() {
        for (auto& node : nodes_) {
            node.exchange.overrule(
                {.answer = Verdict::Answer::failed,
                 .code = Errc::lease_lost,
                 .detail = "it was granted too late: the lease had run out before the answer came"});
        }
        end_try(Try::failed);
    }

    // Whoever asked to resume a lease has been told by now that it is over.
    void note_late_answer(LeaseNode& node) const {
        if (phase_ != Phase::resuming || !node.exchange.said(Verdict::Answer::yes)) return;
        node.exchange.overrule(
            {.permanent = true,
             .detail = "the lease had run out before the answer came; its key may live on"});
    }

    void end_try(Try result) {
        try_state_ = result;
        terms_.first_contact = false;  // who has not answered now does so before the next try, or later
        stragglers_.forget();
        for (auto& node : nodes_) node.due.reset();
        if (result != Try::granted) sum_up();
        if (phase_ == Phase::resuming && result == Try::refused) phase_ = Phase::lost;
    }

    /// An answer while the lease is held: to a refresh, or to an acquire that a quorum did not wait for. Returns whether it is
    /// news.
    bool keep(LeaseNode& node, TimePoint now) {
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
            // What a round that has failed leaves behind would stand in the way of the next.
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
        // Nobody has had it, so what counts is that it is out of the way.
        const bool out_of_the_way = count_nodes(nodes_, &LeaseNode::answered) >= terms_.quorum();
        return out_of_the_way ? Release::not_ours : Release::unknown;
    }

    /// What one node says speaks for itself.
    void sum_up() noexcept {
        common_verdict_.reset();
        if (nodes_.size() == 1) return;
        try {
            common_verdict_ = std::make_shared<const Verdict>(common_verdict(nodes_, terms_.quorum()));
        } catch (const std::bad_alloc&) {  // NOLINT(bugprone-empty-catch): then the first node speaks for all
        }
    }
};

}  // namespace kunci::protocol
