#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/queue/queue_entry.hpp>
#include <kunci/errc.hpp>
#include <kunci/scripts/group_functions.hpp>
#include <kunci/scripts/script.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace kunci::protocol {

/// How long a waiter expects its next poll to take. Value type.
class PollTime {
  public:
    /// An estimate is twice the time of a poll, plus this margin.
    static constexpr Duration margin = std::chrono::milliseconds{1};

    void note(Duration estimate) {
        const Duration before = std::exchange(last_, estimate);
        least_ =
            (std::min)(estimate, std::exchange(is_first_, false) ? RetryPolicy::shortest_first_try : before);
    }

    [[nodiscard]] Duration last() const { return last_; }
    /// The smaller of the last two estimates. One slow poll must not end the polling long before the wait.
    [[nodiscard]] Duration least() const { return least_; }

  private:
    Duration last_ = margin;
    Duration least_ = margin;
    bool is_first_ = true;
};

/// The polls of one `Acquisition`, one at a time. A poll is a try of the `Lease`, or a request to the server's
/// queue, or that request and then a try. It uses no clock, thread or socket. Not thread-safe.
class Poll {
  public:
    /// REQUIRES: `lease` is idle, and outlives this.
    Poll(Lease& lease, RetryPolicy policy) : lease_{&lease}, policy_{policy}, queue_{lease.terms()} {
        const bool can_queue = lease.terms().hand_off && !lease.tries_in_rounds();
        if (can_queue && policy.wait_timeout >= 2 * RetryPolicy::shortest_first_try)
            lease.leave_gaps_to_others();
    }

    /// `is_first`: no poll result is known yet. `is_taken`: the lock is thought to be taken, so the poll asks the
    /// queue if it can. `estimate`: how long a poll takes.
    void start(TimePoint now, bool is_first, bool is_taken, const PollTime& estimate) {
        const LeaseTerms& terms = lease_->terms();
        ends_by_ = is_first ? policy_.end_of_first_try(now) : policy_.ends_at();
        is_running_ = true;
        // The queue paces a crowd whose subscriptions are late. Its tries would make them later still.
        if (is_taken && terms.hand_off) queue_.do_without_messages();
        if (!is_taken || follows_ || !queue_.takes_next_poll(lease_->may_hold_a_key()) ||
            has_one_trip_left(now, estimate))
            return start_try(now);
        // The first poll of a Redlock must leave time for a try, in case the queue's node hangs.
        const Duration part =
            is_first && terms.nodes > 1 ? saturating_until(now, ends_by_) / 2 : (Duration::max)();
        start_step(now, (std::min)(QueueEntry::poll_timeout(terms, estimate.last()), part));
        // The entry ends before the wait does, so that the lock is not reserved for a waiter that has gone.
        queue_.begin_poll(policy_.retry_interval,
                          saturating_until(now, policy_.ends_at()) -
                              (std::min)(estimate.least(), RetryPolicy::shortest_first_try),
                          estimate.last());
        asks_queue_ = true;
    }

    /// Makes the next poll a try that passes the queue. For a reader whose line has had its turn.
    void follow() { follows_ = true; }

    /// REQUIRES: is_running().
    [[nodiscard]] std::optional<Request> next_request(TimePoint now) {
        if (asks_queue_) return queue_.next_request(lease_->key().view(), now, limit_.deadline);
        std::optional<Request> request = lease_->next_request(now);
        if (!request) note_end_of_try(now);
        return request;
    }

    void on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        if (asks_queue_) return on_outcome_of_queue(outcome, now);
        lease_->on_outcome(node, id, outcome, now);
        note_end_of_try(now);
    }

    /// Ends the poll without a result.
    void cancel() { is_running_ = false; }

    /// A gap must not make a wait fail. It needs the time in which a group becomes empty, and a third more.
    [[nodiscard]] bool can_wait_for_gap(TimePoint now) const {
        constexpr Duration shortest_wait = std::chrono::milliseconds{
            scripts::constant(scripts::closing_functions, "READERS_EMPTY_MS") * 4 / 3};
        return !policy_.once() && saturating_until(now, policy_.ends_at()) >= shortest_wait;
    }

    [[nodiscard]] bool is_running() const { return is_running_; }
    /// REQUIRES: is_running().
    [[nodiscard]] TimePoint wake_at() const { return asks_queue_ ? (TimePoint::max)() : lease_->wake_at(); }

    [[nodiscard]] const RetryPolicy& policy() const { return policy_; }
    [[nodiscard]] QueueEntry& queue() { return queue_; }
    [[nodiscard]] const QueueEntry& queue() const { return queue_; }

    // ---- the last poll, once it has ended --------------------------------------------------------------

    /// Whether it has passed the queue.
    [[nodiscard]] bool has_followed() const { return has_followed_; }
    /// Whether it had no try.
    [[nodiscard]] bool asked_only_queue() const { return asks_queue_; }
    [[nodiscard]] const Verdict& verdict() const {
        return asks_queue_ ? queue_.verdict() : lease_->verdict();
    }
    [[nodiscard]] LeaseTry state() const {
        if (!asks_queue_) return lease_->try_state();
        return queue_.verdict().is_definite() ? LeaseTry::refused : LeaseTry::failed;
    }

    /// How long its last step took, if it ended at `now`. Empty if that step has timed out.
    [[nodiscard]] std::optional<Duration> time_taken(TimePoint now) const {
        return now < limit_.deadline ? std::optional{now - began_} : std::nullopt;
    }

    /// Whether the wait ended before it got a reply.
    [[nodiscard]] bool was_cut_off(TimePoint now) const {
        const Errc group = group_of(verdict().code);
        const bool silent = group == Errc::unreachable || group == Errc::maybe_executed;
        return limit_.ends_with_wait && now >= limit_.deadline && state() == LeaseTry::failed && silent;
    }

  private:
    /// Whether a slow link leaves no time to ask for the turn and then to take it. A try takes it, if it has come.
    [[nodiscard]] bool has_one_trip_left(TimePoint now, const PollTime& estimate) const {
        return queue_.is_queued() && !lease_->tries_in_rounds() &&
               estimate.least() >= RetryPolicy::shortest_first_try &&
               estimate.last() > saturating_until(now, policy_.ends_at());
    }

    void start_try(TimePoint now) {
        start_step(now, lease_->terms().try_timeout());
        has_followed_ = std::exchange(follows_, false);
        lease_->set_manner(has_followed_           ? Manner::ignores_queue
                           : policy_.once()        ? Manner::tries
                           : can_wait_for_gap(now) ? Manner::waits
                                                   : Manner::hurries);
        if (queue_.begin_try()) lease_->note_reservation();
        if (const auto node = queue_.reserved_node()) lease_->claim_by_text(*node);
        lease_->begin(limit_.deadline, limit_.is_last);
        asks_queue_ = false;
    }

    void start_step(TimePoint now, Duration timeout) {
        limit_ = policy_.limit_of_try(now, timeout, ends_by_);
        began_ = now;
    }

    void note_end_of_try(TimePoint now) {
        if (!is_running_ || lease_->try_state() == LeaseTry::pending) return;
        is_running_ = false;
        queue_.end_try(lease_->try_state(), lease_->refusing_nodes());
        if (lease_->tries_in_rounds())
            queue_.note_quorum_try(lease_->quorum_is_held_by(queue_.verdict().holder));
        if (lease_->try_state() != LeaseTry::refused) return;
        queue_.note_holder(lease_->verdict().holder, now);
        if (lease_->verdict().holder == holder_of_other_type && !lease_->is_shared()) lease_->note_readers();
    }

    /// `turn` and `quorum_try` go on with a try. So does a failure of the queue, because only a try shows what is
    /// wrong with the lock. The exception is a timeout, if no time or no other node is left.
    void on_outcome_of_queue(const Outcome& outcome, TimePoint now) {
        const QueueEntry::Answer answer = queue_.on_outcome(outcome, now);
        if (queue_.has_place() || answer == QueueEntry::Answer::queued) lease_->note_queue();
        if (!is_running_ || answer == QueueEntry::Answer::again) return;
        const bool has_timed_out = queue_.has_timed_out();
        // A poll that the end of the wait has cut off says nothing about the queue.
        if (has_timed_out && limit_.ends_with_wait) static_cast<void>(queue_.take_trouble());
        const bool is_hopeless = has_timed_out && (lease_->terms().nodes == 1 || limit_.ends_with_wait);
        const bool needs_try =
            answer != QueueEntry::Answer::queued && answer != QueueEntry::Answer::unavailable;
        is_running_ = needs_try && !is_hopeless && verdict().code != Errc::cancelled;
        if (!is_running_) return;
        if (answer == QueueEntry::Answer::quorum_try) lease_->quorum_vote().look_past_queue();
        start_try(now);
    }

    Lease* lease_;
    RetryPolicy policy_;
    QueueEntry queue_;
    Deadline ends_by_;  // for both steps of the poll together
    TryLimit limit_{};  // of the current step, or else of the last one
    TimePoint began_;
    bool is_running_ = false;
    bool asks_queue_ = false;
    bool follows_ = false;
    bool has_followed_ = false;
};

}  // namespace kunci::protocol
