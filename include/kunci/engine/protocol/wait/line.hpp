#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/detail/jitter.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/queue/channel.hpp>
#include <kunci/engine/protocol/queue/queue_entry.hpp>
#include <kunci/engine/protocol/queue/queue_news.hpp>
#include <kunci/engine/protocol/queue/queue_pace.hpp>
#include <kunci/engine/protocol/queue/recent_queues.hpp>
#include <kunci/engine/protocol/quorum/quorum_wait.hpp>
#include <kunci/engine/protocol/wait/caller.hpp>
#include <kunci/engine/protocol/wait/cancellations.hpp>
#include <kunci/engine/protocol/wait/free_places.hpp>
#include <kunci/engine/protocol/wait/times.hpp>
#include <kunci/engine/protocol/wait/try_constraints.hpp>
#include <kunci/engine/protocol/wait/wait_report.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>

namespace kunci::protocol {

/// What waits for one lock and one limit in a client. It has the entry in the server's queue, the pace, and the callers
/// in the order of their arrival. It uses no clock, thread or socket. Not thread-safe.
///
/// The line sends nothing itself. When a step is due, it wakes its first caller, which takes that step in `attend` and
/// brings the result to `note`. No other caller is ever woken, so none pays for the length of the line.
class Line {
  public:
    enum class State : std::uint8_t {
        pausing,   ///< Until the next poll is due, the turn comes, or the client releases the lock.
        polling,   ///< One caller asks the queue.
        claiming,  ///< Callers try the lock, as many as it has room for.
    };

    /// `terms`: of any caller. `news` must outlive the line.
    Line(const QueueNews& news, const LeaseTerms& terms, std::uint64_t seed)
        : news_{news}, limit_{terms.limit}, quorum_{terms}, jitter_{seed} {}
    Line(const Line&) = delete;
    Line& operator=(const Line&) = delete;

    [[nodiscard]] bool empty() const { return by_interval_.empty(); }
    [[nodiscard]] const QueueEntry& entry() const { return entry_; }
    /// Whether the lock is thought to be taken. A line without any result was made for a `RecentQueue`.
    [[nodiscard]] bool is_taken() const { return report_.refused() || results_ == 0 || entry_.has_place(); }

    // ---- for the callers -------------------------------------------------------------------------------

    /// Takes in a caller that has sent nothing, unless it must try first.
    void enter(Caller& caller, const std::optional<RecentQueue>& recent, TimePoint now) {
        KUNCI_ASSERT(recent || !empty());
        const RetryPolicy& policy = caller.policy_;
        const bool goes_first = recent && recent->ticket == first_ticket;
        if (recent && entry_.ticket == 0) entry_.ticket = recent->ticket;
        if (!empty() && !goes_first && wait::tries_first(policy, limit_)) return;
        if (recent) {
            entry_.pollers_place.note_queue();
            if (empty() && wait::needs_gap(policy, limit_, recent->away_for)) room_.set(1);
            caller.place_.not_before =
                wait::after(policy.started, (std::min)(recent->pause, policy.wait_timeout / 4), jitter_);
        }
        join(caller, goes_first, now);
        stand(caller);
        if (results_ != 0 && concerns(caller)) caller.report_.hear(report_, 0);
        // The lock may be free by now. A Redlock first gives its subscription a moment, or its try could pass the queue.
        const bool is_stale = saturating_add(result_at_, (std::max)(wait::moment, poll_time_.last())) <= now;
        if (goes_first || (is_stale && state_ == State::pausing))
            poll_by(results_ == 0 && !entry_.can_poll() ? soon(now) : now);
        wake_first();
    }

    /// Tells a standing caller what to do: take a step, sleep until its `wake_at()`, or give up.
    void attend(Caller& caller, TimePoint now) {
        pass_results_to(caller);
        if (caller.has_run_out(now)) return;
        const TimePoint due = first() == &caller ? due_at(caller) : (TimePoint::max)();
        // A caller that has heard no result tries alone while there is still time. The step of another may hang.
        const Duration for_try = (std::max)(RetryPolicy::shortest_first_try, poll_time_.least());
        const TimePoint end =
            saturating_add(caller.policy_.ends_at(), caller.attempts_ == 0 ? -for_try : Duration::zero());
        caller.place_.sleeps_until = caller.wake_at_ = now < due ? (std::min)(due, end) : end;
        if (now >= due) offer_step(caller, now);
        if (caller.state_ != Caller::State::standing || now < end) return;
        caller.try_again(now);
        make_way(caller);
    }

    /// Call when a step has ended. A caller that has tried first joins the line here.
    void note(Caller& caller, TimePoint now) {
        if (!caller.is_in_line()) {
            const bool is_new = empty();
            join(caller, false, now);
            if (is_new) begin_step(caller, State::claiming);
        }
        if (caller.was_cut_off()) poll_time_.note_cut_off(now - caller.began_at_, now);
        if (caller.found() != LeaseTry::failed)
            poll_time_.note(caller.time_for_step(), caller.began_at_, now);
        caller.poll_ ? note_poll(caller, *caller.poll_, now) : note_try(caller, now);
        if (caller.state_ == Caller::State::standing) stand(caller);
        take_back_passed_over(now);
        wake_first();
    }

    /// Call however the wait of a caller ends. The last one takes the entry out of the queue.
    void leave(Caller& caller, TimePoint now) noexcept {
        if (caller.state_ == Caller::State::cancelled)
            cancellations_.note(caller.place_.rank.first, caller.place_.owes_result);
        if (caller.place_.owes_result) {
            end_step(caller, true);
            poll_by(now);
        }
        by_interval_.erase(interval_rank_of(caller));
        passed_over_.erase(deadline_rank_of(caller));
        if (empty()) remove_entry(caller);
        ready_.erase(std::exchange(caller.place_, {}).rank);
        if (const Caller* next = first(); next != nullptr && has_wrong_sign(*next)) poll_by(now);
        wake_first();
    }

    // ---- news ------------------------------------------------------------------------------------------

    /// Returns false if the message is not for this line's entry.
    [[nodiscard]] bool hear(const QueueMessage& message, TimePoint now) {
        if (!entry_.exists() || message.name != entry_.name()) return false;
        if (message.word == "turn") {
            entry_.note_turn();
        } else if (message.word == "near") {
            poll_by(wait::after(now, QueuePace::longest_pause_near_front, jitter_));
        } else {  // it is first, and must learn when the holder's key or the gap ends
            entry_.pace.rank = 0;
            poll_by(message.word == "gap" ? now : soon(now));
        }
        wake_first();
        return true;
    }

    /// Call when the `QueueNews` have changed. The line can now join the queue, or may have missed a message.
    void note_subscription(TimePoint now) {
        if (!entry_.has_other_session() || !is_taken()) return;
        poll_by(entry_.can_poll() ? now : soon(now));
        wake_first();
    }

    /// Call when the client may have freed a place. `handed_over`: that has gone to the queue.
    void note_release(bool handed_over, TimePoint now) {
        if (handed_over && is_semaphore()) room_.note_hand_over(entry_.exists(), now);
        if (handed_over && entry_.exists() && entry_.listens()) return;
        handed_over ? entry_.pollers_place.note_queue() : room_.note_release(limit_, now);
        poll_by(now);  // also after a refusal that is on its way
        wake_first();
    }

  private:
    using Claim = Caller::Claim;
    using Rank = Caller::Rank;

    /// The time in the rank of a caller that goes before all others. See `Engine::give_first_place`.
    static constexpr Duration front = (Duration::min)();

    [[nodiscard]] bool is_semaphore() const { return limit_ > 1 && limit_ != kunci::detail::no_limit; }
    [[nodiscard]] bool has_room() const { return room_.count() > 0; }

    // ---- the next step ---------------------------------------------------------------------------------

    /// When the first caller takes the next step.
    [[nodiscard]] TimePoint due_at(const Caller& caller) const {
        if (state_ == State::polling) return (TimePoint::max)();
        if ((entry_.has_turn() || has_room()) && steps_ < limit_) return caller.place_.not_before;
        if (state_ == State::claiming) return (TimePoint::max)();
        // A caller polls once more before its wait ends, because the lock may have become free without a message.
        const TimePoint last_poll = saturating_add(caller.policy_.ends_at(), -2 * poll_time_.ample());
        const bool needs_it = will_be_told() && entry_.pace.rank == 0 &&
                              saturating_add(result_at_, retry_interval()) < last_poll;
        return (std::max)(needs_it ? (std::min)(poll_at_, last_poll) : poll_at_, caller.place_.not_before);
    }

    /// How much of its wait the first caller must have left for a step. The margin is smaller if few others could
    /// take that step.
    [[nodiscard]] Duration time_needed(TimePoint now) const {
        if (ready_.size() == 1) return entry_.has_turn() ? wait::PollTime::margin : poll_time_.fastest();
        const bool has_room_for_all = std::cmp_greater_equal(room_.count(), ready_.size());
        const bool one_has_ample_time = saturating_add(now, poll_time_.ample()) < ends_at_;
        return one_has_ample_time && !has_room_for_all ? poll_time_.ample() : poll_time_.least();
    }

    void offer_step(Caller& caller, TimePoint now) {
        if (!caller.has_time(now, time_needed(now))) return pass_over(caller);
        const bool is_routine = !entry_.has_turn() && (!has_room() || state_ == State::claiming);
        if (caller.attempts_ != 0 && !caller.owner_.may_send(is_routine)) return;  // its pump wakes it
        // It joins the queue even before it has subscribed. A crowd that tried instead would keep the server busy.
        if (is_taken() && !has_room() && caller.terms().hand_off) entry_.pollers_place.note_queue();
        const bool polls = is_poll_next(caller, now);
        caller.begin_attempt(now);
        begin_step(caller, polls ? State::polling : State::claiming);
        polls ? poll(caller, now) : claim(caller, Claim::for_entry, now);
        make_way(caller);
    }

    /// Otherwise a claim is next.
    [[nodiscard]] bool is_poll_next(const Caller& caller, TimePoint now) const {
        if (state_ == State::claiming || entry_.has_turn() || !is_taken() || !can_poll(caller)) return false;
        if (!entry_.exists()) return !has_room();
        // A slow link may leave no time to ask for the turn and then to take it. A claim takes it, if it has come.
        return !entry_.has_place() || poll_time_.least() < RetryPolicy::shortest_first_try ||
               caller.has_time(now, poll_time_.last());
    }

    [[nodiscard]] bool can_poll(const Caller& caller) const {
        return entry_.can_poll() && (entry_.exists() || caller.may_queue());
    }

    /// Whether the sign in the entry's token differs from what this caller does. The sign tells other waiters that
    /// the release will send a message.
    [[nodiscard]] bool has_wrong_sign(const Caller& caller) const {
        return entry_.exists() && entry_.tells() != caller.place_.tells;
    }

    void poll(Caller& caller, TimePoint now) {
        const bool moves_up =
            caller.place_.rank.first == front && std::exchange(entry_.ticket, first_ticket) != first_ticket;
        if (moves_up || has_wrong_sign(caller)) remove_entry(caller);
        if (!entry_.exists()) entry_.make(caller.owner_.new_token().view());
        room_.set(0);
        ttl_ = caller.terms().ttl;
        interval_ = retry_interval();
        // The entry ends before the last wait does, so that the lock is not reserved for a line that has gone.
        const Duration rest =
            saturating_until(now, ends_at_) - (std::min)(poll_time_.least(), RetryPolicy::shortest_first_try);
        caller.poll_ =
            entry_.begin_poll({.life = QueuePace::life(interval_, poll_time_.last()),
                               .reservation = QueuePace::reservation(ttl_, poll_time_.last()),
                               .rest_of_wait = std::max<Duration>(rest, std::chrono::milliseconds{1})});
        const Duration left =
            caller.attempts_ == 1 ? saturating_until(now, caller.ends_by_) : (Duration::max)();
        caller.begin_step(Caller::State::polling, quorum_.poll_timeout(poll_time_.last(), left), now);
    }

    /// `outside_turn`: the kind of the claim if the line has an entry, but no turn.
    void claim(Caller& caller, Claim outside_turn, TimePoint now) {
        Lease& lease = caller.lease_;
        state_ = State::claiming;
        if (!entry_.has_turn()) room_.take_one();
        caller.claim_ = caller.place_.rank.second <= company_ ? Claim::in_company : Claim::for_room;
        if (entry_.state() == QueueEntry::State::present) {
            caller.claim_ = entry_.has_turn() ? Claim::in_turn : outside_turn;
            if (entry_.has_waited()) lease.note_queue();
            caller.renew(entry_.lend());
            lease.note_reservation();
            if (caller.claim_ == Claim::in_turn) lease.note_turn(entry_.node());
            if (caller.claim_ == Claim::for_quorum) lease.quorum_vote().look_past_queue();
        }
        caller.begin_try(now);
    }

    void begin_step(Caller& caller, State state) {
        caller.place_.owes_result = true;
        ++steps_;
        state_ = state;
        poll_at_ = (TimePoint::max)();  // the result plans the next one
    }

    /// `is_spent`: the caller's token must not be used again.
    void end_step(Caller& caller, bool is_spent) noexcept {
        caller.place_.owes_result = false;
        if (--steps_ == 0) state_ = State::pausing;
        if (!caller.has_token_of_entry() || !entry_.exists()) return;
        entry_.take_back();
        if (is_spent || !(entry_.can_poll() || entry_.has_place())) remove_entry(caller);
    }

    void remove_entry(Caller& caller) noexcept {
        if (!entry_.exists()) return;
        caller.owner_.leave_queue(entry_.name(), entry_.node());
        entry_.forget();
    }

    // ---- its result ------------------------------------------------------------------------------------

    void note_poll(Caller& caller, QueuePoll& ended, TimePoint now) {
        using Next = QueueEntry::Next;
        Next next = caller.was_cut_off() ? Next::pause
                                         : entry_.end_poll(ended, caller.began_at_, now, caller.trouble_);
        if (caller.has_timed_out()) {
            if (caller.trouble_) caller.trouble_->silent_node = ended.node;
            if (!quorum_.has_other_nodes()) next = Next::pause;  // a try would wait as long again
        }
        if (entry_.has_waited()) caller.lease_.note_queue();
        if (next == Next::poll) return ended.repeat();
        if (next == Next::claim) return claim(caller, Claim::for_entry, now);
        poll_by(expiry(ended.verdict, now));  // now, because a try that a group refuses gets no ttl
        if (ended.reply && quorum_.wants_try(*ended.reply, now)) return claim(caller, Claim::for_quorum, now);
        caller.end_attempt();
        take_result(caller, now);
        end_step(caller, false);
        poll_by(ended.reply ? next_poll() : caller.end_of_rest(retry_interval()));
    }

    void note_try(Caller& caller, TimePoint now) {
        take_result(caller, now);
        if (caller.found() == LeaseTry::failed) return note_failure(caller, now);
        if (!caller.place_.owes_result) return;
        caller.found() == LeaseTry::granted ? note_grant(caller, now) : note_refusal(caller, now);
    }

    /// The client has had its turn. Its other callers use the room that is left, and then go to the end of the queue.
    void note_grant(Caller& caller, TimePoint now) {
        if (caller.claim_ == Claim::in_turn) entry_.forget();  // the claim has replaced the reservation
        end_step(caller, true);
        cancellations_.note_grant();
        if (!entry_.exists()) {
            quorum_ = QuorumWait{caller.terms()};
            entry_ = QueueEntry{news_, !quorum_.has_other_nodes()};
        }
        // The next poll waits a little, because this caller may release soon. The next one then needs no queue.
        const TimePoint after_release = now + poll_time_.least() / 2;
        poll_at_ = limit_ > 1         ? now
                   : can_poll(caller) ? (std::min)(soon(after_release), expiry(report_.verdict(), now))
                                      : next_poll();
        // Only the reader that had the turn lets the other readers of its line pass the queue. If those could do
        // the same for later ones, the readers of one client could keep a writer out for ever.
        if (caller.claim_ == Claim::in_company) return;
        const std::int64_t room = (std::min)(caller.verdict().room, limit_ - 1);
        room_.note_grant({room, caller.began_at_, caller.claim_ == Claim::in_turn}, steps_, now);
        if (limit_ == kunci::detail::no_limit) company_ = joins_;
    }

    void note_refusal(Caller& caller, TimePoint now) {
        const Lease& lease = caller.lease_;
        room_.set(0);
        company_ = 0;
        entry_.pollers_place.note_holder(lease.verdict().holder, now);
        bool joins_queue = true;
        if (caller.claim_ == Claim::in_turn && !lease.refusing_nodes().has(entry_.node())) {
            if (const auto pause = quorum_.keep_turn(retry_interval())) return caller.try_again(now + *pause);
            joins_queue = false;  // or the waiters would pass such a turn around as fast as they can
        } else if (caller.claim_ == Claim::for_quorum) {
            quorum_.note_try(lease.quorum_is_held_by(quorum_.holder()), caller.is_spent(),
                             entry_.pace.holder_tells, now);
            joins_queue = caller.is_spent();
        }
        end_step(caller, caller.is_spent());
        poll_by(joins_queue && can_poll(caller) ? now : next_poll());
        if (caller.split_pause_) poll_by(now + *caller.split_pause_);
        // A refused SET does not say when the holder's key expires, and neither does a probe.
        if (!lease.verdict().holder_ttl && (results_ == 1 || lease.set_was_refused())) poll_by(soon(now));
    }

    void note_failure(Caller& caller, TimePoint now) {
        // A caller whose ttl is too short for the link goes on alone, and holds up no other.
        const bool goes_alone = report_is_for_ && caller.terms().ttl < longest_ttl_;
        if (caller.place_.owes_result) {
            room_.set(0);
            if (caller.state_ == Caller::State::resting && !goes_alone) return;
            end_step(caller, goes_alone || caller.is_spent());
            poll_by(goes_alone ? now : caller.end_of_rest(retry_interval()));
        }
        if (report_.is_permanent()) poll_by(now);  // each caller wakes the next
        if (!goes_alone || caller.is_over()) return;
        if (caller.state_ == Caller::State::standing) caller.renew(caller.owner_.new_token().view());
        caller.claim_ = Claim::alone;
        caller.try_again(caller.end_of_rest(retry_interval()));
    }

    /// Makes the result of a caller's step the line's.
    void take_result(Caller& caller, TimePoint now) {
        if (caller.was_cut_off()) return pass_results_to(caller);
        const bool has_failed = caller.found() == LeaseTry::failed;
        // A grant may have come too late to be used. For the others, the lock is taken either way.
        const bool was_granted =
            caller.found() == LeaseTry::granted || caller.verdict().code == Errc::lease_lost;
        const Verdict taken{.answer = Verdict::Answer::no, .holder_ttl = caller.terms().key_ttl()};
        if (was_granted ? report_.note(LeaseTry::refused, taken, false)
                        : report_.note(caller.found(), caller.verdict(), false)) {
            result_at_ = now;
            report_is_for_ = has_failed ? TryConstraints::of(caller.verdict(), caller.terms()) : std::nullopt;
        }
        caller.place_.results_heard = ++results_;
    }

    void pass_results_to(Caller& caller) const {
        const std::size_t unheard = results_ - std::exchange(caller.place_.results_heard, results_);
        if (unheard == 0 || !concerns(caller)) return;
        caller.attempts_ += unheard;
        caller.report_.hear(report_, unheard);
        if (report_.is_permanent()) caller.state_ = Caller::State::given_up;
    }

    [[nodiscard]] bool concerns(const Caller& caller) const {
        return !report_is_for_ || report_is_for_->concerns(caller.terms());
    }

    // ---- the pace --------------------------------------------------------------------------------------

    void poll_by(TimePoint at) { poll_at_ = (std::min)(poll_at_, at); }

    /// That of the most urgent caller.
    [[nodiscard]] Duration retry_interval() const { return by_interval_.begin()->first.first; }

    [[nodiscard]] TimePoint soon(TimePoint now) {
        return wait::after(now, (std::min)(retry_interval(), wait::moment), jitter_);
    }

    [[nodiscard]] bool will_be_told() const {
        return entry_.is_queued() && entry_.listens() && entry_.pace.holder_tells &&
               (entry_.pace.rank > 0 || !quorum_.suspects_leftover());
    }

    /// When to poll after the last result. The pause ends early when the holder's key expires.
    [[nodiscard]] TimePoint next_poll() {
        const QueuePace& pace = entry_.pace;
        Duration pause = retry_interval();
        if (entry_.is_queued()) {
            pause = (std::min)(pause, interval_);
            pause = entry_.barging.shortened(entry_.listens() ? pace.pause_of_listener(pause)
                                                              : pace.pause_of_poller(pause, ttl_));
        }
        TimePoint at = wait::after(result_at_, pause, jitter_);
        if (will_be_told()) at = (std::max)(at, result_at_ + QueuePace::quiet_pause(jitter_));
        return (std::min)(at, expiry(report_.verdict(), result_at_));
    }

    /// When to poll because the holder's key has expired, by a refusal that came `at`.
    [[nodiscard]] TimePoint expiry(const Verdict& refusal, TimePoint at) const {
        if (!refusal.holder_ttl) return (TimePoint::max)();
        // Redis expires a key only after its last millisecond, so add one.
        const Duration margin = std::chrono::milliseconds{1} +
                                (entry_.is_queued() ? entry_.pace.head_start_of_others() : Duration::zero());
        return saturating_add(saturating_add(at, *refusal.holder_ttl), margin);
    }

    // ---- the order -------------------------------------------------------------------------------------

    [[nodiscard]] static Rank interval_rank_of(const Caller& caller) {
        return {caller.policy_.retry_interval, caller.place_.rank.second};
    }

    [[nodiscard]] static Rank deadline_rank_of(const Caller& caller) {
        return {caller.policy_.ends_at().time_since_epoch(), caller.place_.rank.second};
    }

    void join(Caller& caller, bool in_front, TimePoint now) {
        const bool is_more_urgent = !empty() && caller.policy_.retry_interval < retry_interval();
        caller.place_.rank = {in_front ? front : caller.policy_.started.time_since_epoch(), ++joins_};
        caller.place_.results_heard = results_;
        caller.place_.tells = kunci::detail::tells_release(caller.lease_.token());
        by_interval_.emplace(interval_rank_of(caller), &caller);
        // The entry must be renewed before it ends with the earlier waits.
        if (entry_.exists() && caller.policy_.ends_at() > ends_at_)
            poll_by(now + saturating_until(now, ends_at_) / 2);
        ends_at_ = (std::max)(ends_at_, caller.policy_.ends_at());
        longest_ttl_ = (std::max)(longest_ttl_, caller.terms().ttl);
        if (is_more_urgent && state_ == State::pausing) poll_by(next_poll());
    }

    /// A caller that comes back from a step has its old place.
    void stand(Caller& caller) {
        ready_.emplace(caller.place_.rank, &caller);
        caller.state_ = Caller::State::standing;
        caller.place_.sleeps_until = (TimePoint::min)();
    }

    void make_way(const Caller& caller) noexcept {
        ready_.erase(caller.place_.rank);
        wake_first();
    }

    /// The last one stays, because a turn may still come.
    void pass_over(Caller& caller) {
        if (ready_.size() == 1) return;
        passed_over_.emplace(deadline_rank_of(caller), &caller);
        make_way(caller);
    }

    /// A step may show that the link is faster than it seemed. Those with enough time then have their old places.
    void take_back_passed_over(TimePoint now) {
        while (!passed_over_.empty()) {
            Caller* const latest = passed_over_.rbegin()->second;
            if (saturating_add(now, poll_time_.ample()) >= latest->policy_.ends_at()) return;
            ready_.emplace(latest->place_.rank, latest);
            passed_over_.erase(deadline_rank_of(*latest));
        }
    }

    /// The caller that gets the next step, or null.
    [[nodiscard]] Caller* first() const {
        if (ready_.empty()) return nullptr;
        const auto found = ready_.lower_bound(
            {cancellations_.earliest_to_last(ready_.begin()->first.first, poll_time_.ample()), 0});
        return (found != ready_.end() ? found : ready_.begin())->second;
    }

    void wake_first() noexcept {
        Caller* const caller = first();
        if (caller == nullptr || due_at(*caller) >= caller->place_.sleeps_until) return;
        caller->place_.sleeps_until = (TimePoint::min)();
        caller->owner_.wake();
    }

    const QueueNews& news_;
    const std::int64_t limit_;
    QuorumWait quorum_;
    QueueEntry entry_{news_, !quorum_.has_other_nodes()};
    kunci::detail::Jitter jitter_;

    State state_ = State::pausing;
    std::int64_t steps_ = 0;  // in flight
    FreePlaces room_;
    TimePoint poll_at_ = (TimePoint::max)();
    wait::PollTime poll_time_;

    std::map<Rank, Caller*> ready_;        // those that stand, and may take a step
    std::map<Rank, Caller*> passed_over_;  // those that stand too near their deadlines for one
    std::map<Rank, Caller*> by_interval_;  // all
    Cancellations cancellations_;
    std::uint64_t joins_ = 0;
    std::uint64_t company_ = 0;               // the readers that had joined by then share the last turn
    TimePoint ends_at_ = (TimePoint::min)();  // no wait ends later
    Duration longest_ttl_{0};
    // The entry has its reservation and its life from these, whichever callers have left since the last poll.
    Duration ttl_{0};
    Duration interval_{0};

    WaitReport report_;
    std::optional<TryConstraints> report_is_for_;  // none: all callers
    TimePoint result_at_ = (TimePoint::min)();
    std::size_t results_ = 0;
};

}  // namespace kunci::protocol
