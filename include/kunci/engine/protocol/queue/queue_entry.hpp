#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/algo.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/queue/channel.hpp>
#include <kunci/engine/protocol/queue/queue_news.hpp>
#include <kunci/engine/protocol/queue/queue_pace.hpp>
#include <kunci/engine/protocol/queue/quorum_tries.hpp>
#include <kunci/errc.hpp>
#include <kunci/scripts/queue_scripts.hpp>
#include <kunci/scripts/script.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::protocol {

/// Decides whether a waiter without a subscription asks for a place in the queue. It uses no clock, thread or
/// socket. Not thread-safe.
///
/// It asks once it knows of a queue, has seen the lock go to somebody else, or finds it shared. Until then it only
/// tries the lock. So a waiter that nobody passes over writes nothing, and needs no right to the queue.
class PollersPlace {
  public:
    [[nodiscard]] bool is_wanted() const { return has_reason_ && !paused_until_; }

    void note_queue() { has_reason_ = true; }

    /// Call after each try. `holder`: see `Verdict::holder`.
    void note_holder(std::int64_t holder, TimePoint now) {
        if (paused_until_ && now >= *paused_until_) paused_until_.reset();
        if (holder == 0) return;
        const std::int64_t before = std::exchange(holder_, holder);
        has_reason_ |= (before != 0 && before != holder) || holder == holder_of_other_type;
    }

    /// Call when the server has given no place, because nobody in the queue listens.
    void note_refusal(TimePoint now) {
        has_reason_ = false;
        paused_until_ = saturating_add(now, std::chrono::milliseconds{500});
    }

    /// Call when the queue cannot be used.
    void note_failure(TimePoint now) { paused_until_ = saturating_add(now, std::chrono::seconds{10}); }

  private:
    bool has_reason_ = false;
    std::int64_t holder_ = 0;
    std::optional<TimePoint> paused_until_;
};

/// One waiter's entry in the queue of a lock. A part of `Acquisition`: it polls the queue in place of the
/// lock, until it is the waiter's turn. It uses no clock, thread or socket. Not thread-safe.
///
/// No guarantee of the lock depends on this class. A turn only means that the next try is likely to succeed.
/// The lease counts from that try, as always.
///
/// On one server, a waiter keeps its place without a subscription, and through a change of master.
///
/// In a Redlock, the queue sees only one node. That has two consequences:
/// - A leftover key there may keep the queue from moving, though a quorum is free. So the first waiter also
///   tries all nodes (`QuorumTries`). It asks the queue first, or it would take a free lock in place of a gap.
/// - A turn may come before the release has reached the other nodes. So the waiter keeps its keys for a
///   few more tries. Otherwise the turn would go from waiter to waiter, and fail for each.
class QueueEntry {
  public:
    enum class Answer {
        again,        ///< The request must be sent again at once.
        turn,         ///< The lock is reserved for this waiter.
        queued,       ///< The lock is taken. See `verdict()`.
        quorum_try,   ///< The same, but a try of all nodes must confirm it.
        failed,       ///< The queue cannot be used. See `verdict()`.
        unavailable,  ///< The server takes no writes. See `verdict()`. A try could overtake the others later.
    };

    /// Where an entry or a reservation may be left on a server.
    struct Trace {
        NodeIndex node;
        WaiterName name;
    };

    /// Only a guard is sure to be released by its own client, and `hold_at_least` sends no message. A shared
    /// lock may have other holders.
    explicit QueueEntry(const LeaseTerms& terms)
        : ttl_{terms.ttl},
          is_redlock_{terms.nodes > 1},
          is_shared_{terms.limit > 1},
          will_tell_{!is_redlock_ && terms.auto_refresh && terms.hold_at_least == Duration::zero() &&
                     !is_shared_} {}

    // ---- between two polls -----------------------------------------------------------------------------

    /// Returns true if the waiter must poll sooner than it has planned: it is first now, or no longer listens.
    [[nodiscard]] bool hear(QueueNews news) {
        const bool has_listened = listens();
        const bool has_changed = news.session != news_.session || (has_listened && !news.node);
        news_ = std::move(news);
        has_turn_ |= news_.is_turn;
        if (!trace_) return false;
        must_join_ |= has_changed;
        must_join_ |= news_.is_gap;
        queue_terms_.master_may_be_new |= has_changed && has_listened && !is_redlock_;
        if (news_.is_first) pace_.rank = 0;
        return news_.is_first || (has_listened && !listens());
    }

    /// Of the waiters in a `WaitingLine`, only the one that `leads` it joins the queue. It takes over the
    /// `ticket` of the line, and so the place of a waiter that has given up.
    void set_lead(bool leads, std::int64_t ticket) {
        leads_ = leads;
        if (leads && queue_terms_.ticket == 0 && ticket != 0) join_soon(ticket);
    }

    /// Makes a poll due as soon as the queue can be used. `ticket`: 0 for a new place.
    void join_soon(std::int64_t ticket) {
        queue_terms_.ticket = ticket;
        must_join_ = true;
        pollers_place_.note_queue();
    }

    /// Lets the waiter ask for a place although its client has not subscribed.
    void do_without_messages() { pollers_place_.note_queue(); }

    [[nodiscard]] bool listens() const { return news_.node.has_value(); }
    [[nodiscard]] bool is_queued() const { return uses_queue() && trace_; }
    /// Whether the waiter has a place that it keeps without a subscription.
    [[nodiscard]] bool has_place() const { return !is_redlock_ && ticket() != 0; }
    [[nodiscard]] bool has_turn() const { return has_turn_; }
    /// Whether the server cannot run the script of the queue. No poll follows, so this lasts for the wait.
    [[nodiscard]] bool is_unsupported() const {
        return verdict_.in_reply && verdict_.answer == Verdict::Answer::failed &&
               verdict_.code == Errc::misconfigured;
    }
    /// A digest of the holder's token, if the queue knows it for the whole lock. 0 in a gap.
    [[nodiscard]] std::optional<std::int64_t> holder() const {
        return is_queued() && !is_redlock_ ? std::optional{verdict_.holder} : std::nullopt;
    }
    [[nodiscard]] bool can_poll() const {
        return uses_queue() && (leads_ || trace_) && !has_turn_ && !keeps_turn_;
    }
    /// Whether the next poll of a lock that is taken asks the queue. `may_own_it`: a late command may give the key
    /// this waiter's token. Only a try would find that out.
    [[nodiscard]] bool takes_next_poll(bool may_own_it) const {
        return can_poll() && (must_join_ || !is_queued() || !may_own_it);
    }
    /// Whether a poll is due now, whatever the schedule says.
    [[nodiscard]] bool is_due() const { return has_turn_ || (must_join_ && can_poll()); }
    /// 0 if the waiter has none.
    [[nodiscard]] std::int64_t ticket() const { return queue_terms_.ticket; }

    /// The longest pause before the next poll.
    [[nodiscard]] Duration pause(Duration retry_interval) const {
        if (!is_queued()) return retry_interval;
        return barging_.shortened(listens() ? pace_.pause_of_listener(retry_interval)
                                            : pace_.pause_of_poller(retry_interval, ttl_));
    }

    /// See `QueuePace`.
    [[nodiscard]] Duration head_start_of_others() const {
        return is_queued() ? pace_.head_start_of_others() : Duration::zero();
    }

    // ---- a try of the lock -----------------------------------------------------------------------------

    /// Returns whether the lock may be reserved for this waiter.
    [[nodiscard]] bool begin_try() {
        must_join_ = false;
        tries_in_turn_ = std::exchange(has_turn_, false) || keeps_turn_;
        is_quorum_try_ &= !tries_in_turn_;
        return tries_in_turn_ || trace_;
    }

    /// The node of a Redlock that is reserved for this try, if any.
    [[nodiscard]] std::optional<NodeIndex> reserved_node() const {
        return is_redlock_ && tries_in_turn_ && trace_ ? std::optional{trace_->node} : std::nullopt;
    }

    /// `refusing`: the nodes that have replied that the key is taken.
    void end_try(LeaseTry state, kunci::detail::NodeSet refusing) {
        const bool is_refused = state == LeaseTry::refused;
        const bool had_its_node = tries_in_turn_ && is_redlock_ && trace_ && !refusing.has(trace_->node);
        // A node that keeps up with the others does not hang. The whole link is slow.
        if (std::exchange(has_timed_out_, false) && trace_ && refusing.has(trace_->node)) trouble_.reset();
        pace_.rank = 0;
        keeps_turn_ = is_refused && had_its_node && ++retries_ <= most_retries;
        // In a Redlock, the claim on the queue's node may have failed. Then the reservation is still there.
        const bool used_reservation = state == LeaseTry::granted || (is_refused && !is_redlock_);
        if (tries_in_turn_ && used_reservation) trace_.reset();
        if (state == LeaseTry::granted) queue_terms_.ticket = 0;
        // A holder may have a quorum without the queue's node. Each failed round then gives the turn to the next
        // waiter. Without a pause, the waiters would pass it around as fast as they can.
        must_join_ = is_refused && !had_its_node && !is_quorum_try_;
    }

    /// See `QuorumTries::note_result`.
    void note_quorum_try(bool holder_has_quorum) { quorum_tries_.note_result(holder_has_quorum); }

    /// See `PollersPlace`.
    void note_holder(std::int64_t holder, TimePoint now) { pollers_place_.note_holder(holder, now); }

    /// The pause before the next try, if the waiter keeps its turn and its keys after a refused round.
    [[nodiscard]] std::optional<Duration> pause_in_turn(Duration retry_interval) const {
        return keeps_turn_
                   ? std::optional{(std::min)(retry_interval, first_pause_in_turn * (1 << (retries_ - 1)))}
                   : std::nullopt;
    }

    // ---- a poll of the queue ---------------------------------------------------------------------------

    /// `useful_for`: how long a turn is still of use to the waiter. REQUIRES: can_poll().
    void begin_poll(Duration retry_interval, Duration useful_for, Duration time_for_poll) {
        must_join_ = is_quorum_try_ = false;
        form_ = scripts::Form::digest;
        is_unsent_ = true;
        ++pace_.polls;
        queue_terms_.was_first = pace_.rank == 0;
        queue_terms_.life = QueuePace::life(retry_interval, time_for_poll);
        queue_terms_.reservation = QueuePace::reservation(ttl_, time_for_poll);
        queue_terms_.rest_of_wait = (std::max<Duration>)(useful_for, std::chrono::milliseconds{1});
    }

    /// The longest that a poll may take. In a Redlock, one node that hangs must not hold up the waiter.
    [[nodiscard]] static Duration poll_timeout(const LeaseTerms& terms, Duration time_for_poll) {
        if (terms.nodes == 1) return terms.try_timeout();
        return (std::min)(terms.try_timeout(), (std::max)(longest_poll_of_node, 2 * time_for_poll));
    }

    [[nodiscard]] std::optional<Request> next_request(std::string_view key, TimePoint now,
                                                      Deadline deadline) {
        if (!is_unsent_) return std::nullopt;
        const NodeIndex node = news_.node.value_or(0);
        queue_terms_.kind = !listens() ? "polls" : will_tell_ ? "tells" : "listens";
        const auto make = [&] { return LockCommands{key, news_.name.view()}.queue_up(form_, queue_terms_); };
        std::optional<Request> request{std::in_place, node, request_id, Verb::claim, make, deadline, false};
        is_unsent_ = false;
        sent_at_ = now;
        deadline_ = deadline;
        trace_ = Trace{node, news_.name};
        return request;
    }

    [[nodiscard]] Answer on_outcome(const Outcome& outcome, TimePoint now) {
        has_timed_out_ = !outcome.has_reply() && now >= deadline_;
        if (is_answer(outcome)) return on_answer(outcome.reply(), now);
        verdict_ = interpret(Verb::probe, outcome, news_.name.view());
        is_unsent_ = verdict_.asks_for_text() && scripts::fall_back_to_text(form_);
        if (is_unsent_) return Answer::again;
        if (is_unsupported() && ticket() == 0) trace_.reset();
        if (has_place() && pauses_writes(verdict_)) {
            queue_terms_.master_may_be_new = true;  // entries may have expired, as they do in a failover
            return Answer::unavailable;
        }
        if (listens() && verdict_.code != Errc::cancelled) trouble_ = QueueTrouble{news_.session};
        news_.node.reset();
        if (!has_place() || !has_lost_master(verdict_)) {
            pollers_place_.note_failure(now);
            return Answer::failed;
        }
        // The next connection may lead to the new master already.
        is_unsent_ = !std::exchange(queue_terms_.master_may_be_new, true) && now < deadline_;
        return is_unsent_ ? Answer::again : Answer::unavailable;
    }

    /// The result of the last poll, as if it had been a try.
    [[nodiscard]] const Verdict& verdict() const { return verdict_; }
    /// Whether the last poll has reached its deadline without a reply. False once a try has ended since.
    [[nodiscard]] bool has_timed_out() const { return has_timed_out_; }

    /// Returns once what the subscription must know about the last poll.
    [[nodiscard]] std::optional<QueueTrouble> take_trouble() { return std::exchange(trouble_, std::nullopt); }

    /// Call when the wait ends, or gets a new token. Returns what must be removed from the server.
    [[nodiscard]] std::optional<Trace> leave() {
        has_turn_ = keeps_turn_ = false;
        must_join_ |= is_quorum_try_;
        if (std::exchange(is_quorum_try_, false)) quorum_tries_.note_cost(sent_at_);
        queued_at_.reset();
        news_ = {.session = news_.session};  // the next news has the new name
        return std::exchange(trace_, std::nullopt);
    }

  private:
    // The reply of `scripts::queue_up`.
    enum Part : std::uint8_t {
        is_reserved,
        was_queued,
        ahead,
        own_ticket,
        holder_ttl,
        outlook,
        holder_digest,
        parts
    };
    enum Outlook : std::uint8_t {
        no_message = scripts::constant(scripts::waiter_functions, "NO_MESSAGE"),
        holder_tells = scripts::constant(scripts::waiter_functions, "HOLDER_TELLS"),
        between_holders = scripts::constant(scripts::waiter_functions, "BETWEEN_HOLDERS"),
        passed_on = scripts::constant(scripts::waiter_functions, "PASSED_ON"),
    };

    static constexpr Duration longest_poll_of_node = std::chrono::milliseconds{250};
    static constexpr Duration first_pause_in_turn = std::chrono::milliseconds{1};
    static constexpr int most_retries = 9;  // in one wait; their pauses add up to at most 511 ms
    static constexpr std::uint64_t request_id = 1;

    /// In a Redlock, only the subscription knows which node has the queue.
    [[nodiscard]] bool uses_queue() const {
        if (is_unsupported()) return false;
        return listens() || (!is_redlock_ && pollers_place_.is_wanted() && !news_.name.view().empty());
    }

    [[nodiscard]] static bool has_lost_master(const Verdict& verdict) {
        if (!verdict.is_from_server()) return !verdict.permanent && verdict.code != Errc::cancelled;
        return verdict.code == Errc::read_only || verdict.code == Errc::master_down ||
               (verdict.code == Errc::cluster_down && !verdict.is_slot_moving());
    }

    /// Whether a master refuses every write for a while. The subscription is not to blame then.
    [[nodiscard]] static bool pauses_writes(const Verdict& verdict) {
        const Errc code = verdict.code;
        return verdict.in_reply &&
               (code == Errc::too_few_replicas || code == Errc::out_of_memory || code == Errc::disk_failing ||
                code == Errc::loading || code == Errc::script_running);
    }

    [[nodiscard]] static bool is_answer(const Outcome& outcome) {
        const auto is_integer = [](const Reply& part) { return part.is(Reply::Kind::integer); };
        return outcome.has_reply() && outcome.reply().elements().size() == parts &&
               algo::all_of(outcome.reply().elements(), is_integer);
    }

    [[nodiscard]] Answer on_answer(const Reply& reply, TimePoint now) {
        const auto part = [&](Part index) { return reply.elements()[index].integer(); };
        verdict_ = {.answer = Verdict::Answer::no,
                    .code = Errc::lock_held,
                    .holder_ttl = holder_ttl_of(part(holder_ttl)),
                    .holder = part(holder_digest)};
        if (part(ahead) < 0 && !listens()) {
            trace_.reset();
            pollers_place_.note_refusal(now);
            return Answer::failed;
        }
        if (listens() && queued_at_ && part(was_queued) != 1 && !tries_in_turn_)
            trouble_ = QueueTrouble{news_.session, queued_at_};
        tries_in_turn_ = queue_terms_.master_may_be_new = false;
        has_turn_ = part(is_reserved) == 1;
        queued_at_ = has_turn_ || !listens() ? std::nullopt : std::optional{sent_at_};
        pace_.rank = std::max<std::int64_t>(part(ahead), 0);
        pace_.holder_tells = part(outlook) == holder_tells;
        pace_.note_holder(part(holder_digest), part(outlook) == passed_on);
        const bool can_be_barged = !is_redlock_ && pace_.rank == 0 && part(outlook) == no_message;
        barging_.note(can_be_barged ? part(holder_digest) : 0, now);
        queue_terms_.ticket = part(own_ticket);
        pollers_place_.note_queue();
        quorum_tries_.note_holder(part(outlook) < between_holders ? part(holder_digest) : 0, now,
                                  is_shared_ && part(holder_digest) == holder_of_other_type);
        is_quorum_try_ = is_redlock_ && pace_.rank == 0 && part(was_queued) == 1 &&
                         quorum_tries_.is_due(verdict_.holder_ttl, now);
        return has_turn_ ? Answer::turn : is_quorum_try_ ? Answer::quorum_try : Answer::queued;
    }

    Duration ttl_;
    bool is_redlock_;
    bool is_shared_;
    bool will_tell_;  // as a holder, by a message at its release
    QueueNews news_;
    QueueTerms queue_terms_;
    QueuePace pace_;
    Barging barging_;
    PollersPlace pollers_place_;
    QuorumTries quorum_tries_;
    std::optional<Trace> trace_;
    // When the last poll was sent, if it has left the waiter listening in the queue.
    std::optional<TimePoint> queued_at_;
    bool leads_ = true;
    bool must_join_ = false;
    bool is_quorum_try_ = false;  // the last poll has gone on with a try of all nodes
    bool has_turn_ = false;
    bool keeps_turn_ = false;
    int retries_ = 0;
    bool tries_in_turn_ = false;  // the last try began with a turn, and no poll has followed

    bool is_unsent_ = false;
    bool has_timed_out_ = false;
    scripts::Form form_ = scripts::Form::digest;
    TimePoint sent_at_;
    Deadline deadline_;
    Verdict verdict_;
    std::optional<QueueTrouble> trouble_;
};

}  // namespace kunci::protocol
