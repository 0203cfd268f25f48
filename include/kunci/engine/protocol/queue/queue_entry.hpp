#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/detail/traces.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/queue/channel.hpp>
#include <kunci/engine/protocol/queue/queue_news.hpp>
#include <kunci/scripts/script.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::protocol {

/// One waiter's entry in the queue of a lock. A part of `Acquisition`: it polls the queue in place of the
/// lock, until it is the waiter's turn. It uses no clock, thread or socket. Not thread-safe.
///
/// No guarantee of the lock depends on this class. A turn only means that the next try is likely to succeed.
/// The lease counts from that try, as always.
///
/// Messages can be lost, and holders can die or know nothing of the queue. So every waiter still polls. The
/// first one polls as if there were no queue. Each one behind it polls half as often, down to once a second.
///
/// In a Redlock, the queue sees only one node. That has two consequences:
/// - A leftover key there may keep the queue from moving, though a quorum is free. So the first waiter also
///   tries all nodes at its polls. The poll just after the queue has moved is an exception: it could overtake
///   the waiter whose turn it is.
/// - A turn may come before the release has reached the other nodes. So the waiter keeps its keys for a
///   few more tries. Otherwise the turn would go from waiter to waiter, and fail for each.
class QueueEntry {
  public:
    enum class Answer {
        again,   ///< The request must be sent again at once.
        turn,    ///< The lock is reserved for this waiter.
        queued,  ///< The lock is taken. See `verdict()`.
        failed,  ///< The queue cannot be used. See `verdict()`.
    };

    /// Where an entry or a reservation may be left on a server.
    struct Trace {
        NodeIndex node;
        WaiterName name;
    };

    // ---- between two polls -----------------------------------------------------------------------------

    /// Returns true if the waiter must poll sooner than it has planned: it is first now, or has no queue.
    [[nodiscard]] bool hear(QueueNews news) {
        const bool is_new_session = news.session != news_.session;
        news_ = std::move(news);
        has_turn_ |= news_.is_turn;
        queue_has_moved_ |= news_.is_first;
        must_join_ |= is_new_session && trace_.has_value();
        const bool is_ahead = news_.is_first || !news_.node;
        return is_ahead && std::exchange(rank_, 0) != 0;
    }

    /// Of the waiters in a `WaitingLine`, only the one that `leads` it joins the queue. It takes over the
    /// `ticket` of the line, and so the place of a waiter that has given up.
    void set_lead(bool leads, std::int64_t ticket) {
        leads_ = leads;
        if (!leads || ticket_ != 0 || ticket == 0) return;
        ticket_ = ticket;
        join_soon();
    }

    /// Makes a poll due as soon as the queue can be used.
    void join_soon() { must_join_ = true; }

    [[nodiscard]] bool is_queued() const { return news_.node && trace_; }
    [[nodiscard]] bool can_poll() const {
        return news_.node && (leads_ || trace_) && !has_turn_ && !keeps_turn_;
    }
    /// Whether the next poll of a lock that is taken asks the queue. `nodes`: of the lock. `may_own_it`: a late
    /// command may give the key this waiter's token. Only a try would find that out.
    [[nodiscard]] bool takes_next_poll(std::size_t nodes, bool may_own_it) const {
        const bool tries_too = may_own_it || (nodes > 1 && rank_ == 0 && !queue_has_moved_);
        return can_poll() && (must_join_ || !is_queued() || !tries_too);
    }
    /// Whether a poll is due now, whatever the schedule says.
    [[nodiscard]] bool is_due() const { return has_turn_ || (must_join_ && can_poll()); }
    /// 0 if the waiter has none.
    [[nodiscard]] std::int64_t ticket() const { return ticket_; }

    /// The longest pause before the next poll.
    [[nodiscard]] Duration pause(Duration retry_interval) const {
        if (!is_queued()) return retry_interval;
        const Duration longest = slowest_pause(retry_interval);
        Duration pause = (std::min)(retry_interval, longest);
        for (std::int64_t ahead = rank_; ahead > 0 && pause < longest; --ahead) pause *= 2;
        return (std::min)(pause, longest);
    }

    /// How much later than the first waiter this one polls when the holder's key expires. It must poll too,
    /// because the waiters ahead may have died with the holder.
    [[nodiscard]] Duration head_start_of_others() const {
        return is_queued() ? rank_ * head_start : Duration::zero();
    }

    // ---- a try of the lock -----------------------------------------------------------------------------

    /// Returns whether the lock may be reserved for this waiter.
    [[nodiscard]] bool begin_try() {
        must_join_ = false;
        tries_in_turn_ = std::exchange(has_turn_, false) || keeps_turn_;
        return tries_in_turn_ || trace_;
    }

    /// `nodes`: of the lock. `refusing`: those that have replied that the key is taken.
    void end_try(LeaseTry state, std::size_t nodes, kunci::detail::NodeSet refusing) {
        const bool is_refused = state == LeaseTry::refused;
        const bool had_its_node = tries_in_turn_ && nodes > 1 && trace_ && !refusing.has(trace_->node);
        rank_ = 0;
        keeps_turn_ = is_refused && had_its_node && ++retries_ <= most_retries;
        // In a Redlock, the claim on the queue's node may have failed. Then the reservation is still there.
        const bool used_reservation = state == LeaseTry::granted || (is_refused && nodes == 1);
        if (tries_in_turn_ && used_reservation) trace_.reset();
        if (state == LeaseTry::granted) ticket_ = 0;
        // A holder may have a quorum without the queue's node. Each failed round then gives the turn to the next
        // waiter. Without a pause, the waiters would pass it around as fast as they can.
        must_join_ = is_refused && !had_its_node;
    }

    /// The pause before the next try, if the waiter keeps its turn and its keys after a refused round.
    [[nodiscard]] std::optional<Duration> pause_in_turn(Duration retry_interval) const {
        return keeps_turn_
                   ? std::optional{(std::min)(retry_interval, first_pause_in_turn * (1 << (retries_ - 1)))}
                   : std::nullopt;
    }

    // ---- a poll of the queue ---------------------------------------------------------------------------

    /// `useful_for`: how long a turn is still of use to the waiter. REQUIRES: can_poll().
    void begin_poll(Duration retry_interval, Duration useful_for) {
        must_join_ = queue_has_moved_ = false;
        form_ = scripts::Form::digest;
        is_unsent_ = true;
        const Duration alive_for = (std::min)(polls_to_miss * slowest_pause(retry_interval), useful_for);
        alive_for_ = (std::max<Duration>)(alive_for, std::chrono::milliseconds{1});
    }

    /// The longest that a poll may take. In a Redlock, one node that hangs must not hold up the waiter.
    [[nodiscard]] static Duration poll_timeout(const LeaseTerms& terms) {
        return terms.nodes == 1 ? terms.try_timeout() : (std::min)(terms.try_timeout(), longest_poll_of_node);
    }

    [[nodiscard]] std::optional<Request> next_request(std::string_view key, Duration ttl, TimePoint now,
                                                      Deadline deadline) {
        if (!is_unsent_) return std::nullopt;
        const auto make = [&] {
            return LockCommands{key, news_.name.view()}.queue_up(form_, ticket_, alive_for_,
                                                                 (std::min)(ttl, longest_reservation));
        };
        std::optional<Request> request{std::in_place, *news_.node, request_id, Verb::claim,
                                       make,          deadline,    false};
        is_unsent_ = false;
        sent_at_ = now;
        trace_ = Trace{*news_.node, news_.name};
        return request;
    }

    [[nodiscard]] Answer on_outcome(const Outcome& outcome) {
        if (is_answer(outcome)) return on_answer(outcome.reply());
        verdict_ = interpret(Verb::probe, outcome, news_.name.view());
        is_unsent_ = verdict_.answer == Verdict::Answer::no_script &&
                     std::exchange(form_, scripts::Form::text) == scripts::Form::digest;
        if (is_unsent_) return Answer::again;
        if (verdict_.code != Errc::cancelled) trouble_ = QueueTrouble{news_.session};
        news_.node.reset();
        return Answer::failed;
    }

    /// The result of the last poll, as if it had been a try.
    [[nodiscard]] const Verdict& verdict() const { return verdict_; }

    /// Returns once what the subscription must know about the last poll.
    [[nodiscard]] std::optional<QueueTrouble> take_trouble() { return std::exchange(trouble_, std::nullopt); }

    /// Call when the wait ends, or gets a new token. Returns what must be removed from the server.
    [[nodiscard]] std::optional<Trace> leave() {
        has_turn_ = keeps_turn_ = false;
        queued_at_.reset();
        news_.node.reset();  // the next news has the new name
        return std::exchange(trace_, std::nullopt);
    }

  private:
    // The most that a frozen waiter can delay the others. With a shorter TTL, it is that.
    static constexpr Duration longest_reservation = std::chrono::seconds{1};
    static constexpr Duration slowest_pause_from = std::chrono::seconds{1};
    // Bounds how long the entry of a dead waiter stays on the server.
    static constexpr Duration slowest_pause_up_to = std::chrono::minutes{1};
    static constexpr Duration longest_poll_of_node = std::chrono::milliseconds{250};
    static constexpr Duration first_pause_in_turn = std::chrono::milliseconds{1};
    static constexpr int most_retries = 9;  // in one wait; their pauses add up to at most 511 ms
    static constexpr Duration head_start = std::chrono::milliseconds{5};
    static constexpr std::int64_t most_ahead = 1000;  // more make no difference
    // The server drops a waiter that has missed this many of its slowest polls.
    static constexpr int polls_to_miss = 3;
    static constexpr std::uint64_t request_id = 1;

    [[nodiscard]] static Duration slowest_pause(Duration retry_interval) {
        return std::clamp(retry_interval, slowest_pause_from, slowest_pause_up_to);
    }

    [[nodiscard]] static bool is_answer(const Outcome& outcome) {
        const auto is_integer = [](const Reply& part) { return part.is(Reply::Kind::integer); };
        return outcome.has_reply() && outcome.reply().elements().size() == 5 &&
               std::ranges::all_of(outcome.reply().elements(), is_integer);
    }

    [[nodiscard]] Answer on_answer(const Reply& reply) {
        const auto part = [&](std::size_t index) { return reply.elements()[index].integer(); };
        const bool was_still_queued = part(1) == 1;
        if (queued_at_ && !was_still_queued && !tries_in_turn_)
            trouble_ = QueueTrouble{news_.session, queued_at_};
        tries_in_turn_ = false;
        has_turn_ = part(0) == 1;
        queued_at_ = has_turn_ ? std::nullopt : std::optional{sent_at_};
        rank_ = std::clamp<std::int64_t>(part(2), 0, most_ahead);
        ticket_ = part(3);
        verdict_ = {
            .answer = Verdict::Answer::no, .code = Errc::lock_held, .holder_ttl = holder_ttl_of(part(4))};
        return has_turn_ ? Answer::turn : Answer::queued;
    }

    QueueNews news_;
    std::optional<Trace> trace_;
    // When the last poll was sent, if it has left the waiter in the queue.
    std::optional<TimePoint> queued_at_;
    std::int64_t ticket_ = 0;
    std::int64_t rank_ = 0;  // how many waiters were ahead at the last poll
    bool leads_ = true;
    bool must_join_ = false;
    bool queue_has_moved_ = false;  // since the last poll
    bool has_turn_ = false;
    bool keeps_turn_ = false;
    int retries_ = 0;
    bool tries_in_turn_ = false;  // the last try began with a turn, and no poll has followed

    bool is_unsent_ = false;
    scripts::Form form_ = scripts::Form::digest;
    Duration alive_for_{0};
    TimePoint sent_at_;
    Verdict verdict_;
    std::optional<QueueTrouble> trouble_;
};

}  // namespace kunci::protocol
