#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/detail/jitter.hpp>
#include <kunci/detail/token_kind.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/poll.hpp>
#include <kunci/engine/protocol/queue/queue_entry.hpp>
#include <kunci/engine/protocol/queue/queue_news.hpp>
#include <kunci/engine/protocol/queue/queue_pace.hpp>
#include <kunci/engine/protocol/queue/recent_queues.hpp>
#include <kunci/engine/protocol/quorum/split_votes.hpp>
#include <kunci/engine/protocol/try_constraints.hpp>
#include <kunci/engine/protocol/wait_report.hpp>
#include <kunci/error.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

namespace kunci::protocol {

/// The result of one poll of a lock, for the other waiters of that lock.
struct PollResult {
    TimePoint at;  ///< When the poll ended.
    LeaseTry state = LeaseTry::refused;
    Verdict verdict = {};
    Duration time_for_next{0};  ///< Estimated duration of the next poll, based on this one.
    /// Set if the options of the polling waiter may have caused the failure.
    std::optional<TryConstraints> constraints = std::nullopt;
    std::int64_t ticket = 0;  ///< The waiter's `QueueEntry::ticket()` after the poll.
    /// Who may get the lock too, because the poll was granted a shared one.
    enum class Company : std::uint8_t { nobody, next, all } company = Company::nobody;
};

/// Tries to acquire a lock until it is granted, a permanent error occurs, or the wait ends. A state machine
/// on top of a `Lease`, and driven in the same way: it uses no clock, thread or socket. Not thread-safe.
///
/// A temporary failure of the server or the network is retried, just like a lock that is taken. A permanent
/// failure ends the wait at once.
///
/// A waiter either polls the lock (`Poll`), or uses the poll results of other waiters for the same lock
/// (`WaitingLine`). The pause between two polls is `retry_interval`,
/// shortened by jitter. It ends early when the holder's key expires. After a failed poll it is at most one
/// second.
///
/// Once the lock was found taken, the waiter joins the server's queue if it can (`QueueEntry`). It then polls at
/// once when its turn comes, and less often while others are ahead.
class Acquisition {
  public:
    /// REQUIRES: `lease` is idle, and outlives this.
    Acquisition(Lease& lease, RetryPolicy policy, std::uint64_t seed)
        : lease_{&lease}, give_up_at_{policy.ends_at()}, jitter_{seed}, poll_{lease, policy} {}

    [[nodiscard]] std::optional<Request> next_request(TimePoint now) {
        if (result_ != LeaseTry::pending) return std::nullopt;
        if (!is_polling() && attempts_ > 0 && now >= give_up_at_) {
            give_up();
            return std::nullopt;
        }
        if (!is_polling() && now >= poll_at_) start_poll(now);
        if (!is_polling()) return std::nullopt;
        std::optional<Request> request = poll_.next_request(now);
        if (!is_polling()) judge(now);
        return request;
    }

    void on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        const bool was_polling = is_polling();
        poll_.on_outcome(node, id, outcome, now);
        if (was_polling && !is_polling()) judge(now);
    }

    /// Ends the wait now, even if a poll is in flight.
    void cancel() {
        poll_.cancel();
        if (result_ != LeaseTry::pending) return;
        result_ = LeaseTry::failed;
        was_cancelled_ = true;
    }

    /// Returns true once after a poll has ended.
    [[nodiscard]] bool take_end_of_poll() { return std::exchange(has_ended_, false); }
    /// Whether `take_end_of_poll` would return true.
    [[nodiscard]] bool has_ended_poll() const { return has_ended_; }

    /// Whether the first try found the lock taken, and nothing has been sent since. The cause may be a key
    /// that this client has not released yet. The caller can release that key and then call `ask_once_more`.
    [[nodiscard]] bool refused_at_first() const {
        const bool found_taken = result_ == LeaseTry::pending || result_ == LeaseTry::refused;
        return tries_ == 1 && !is_polling() && report_.refused() && found_taken;
    }

    /// When the wait ends. `TimePoint::max()` if `once()`: then only the timeout of each try applies.
    [[nodiscard]] TimePoint ends_at() const { return give_up_at_; }
    /// Whether the caller wants a single try, without waiting.
    [[nodiscard]] bool once() const { return retry_policy().once(); }

    /// Starts another try at once, unless the wait has ended. If `once()`, this allows one more try.
    /// REQUIRES: refused_at_first().
    void ask_once_more(TimePoint now) {
        if (now >= give_up_at_) return;
        result_ = LeaseTry::pending;
        start_poll(now);
    }

    // ---- waiting in the server's queue; call these only between two polls -----------------------------

    /// Makes the first poll ask the queue. The exception is a brief wait after a pause. Such a client misses most
    /// of its turns, so it needs the gaps. A shared wait that is too short for a gap also tries first.
    void start_in_queue(const RecentQueue& recent) {
        expects_free_lock_ =
            retry_policy().wait_timeout <= (std::min)(longest_brief_wait, 4 * recent.away_for) ||
            must_pass_gap();
        expects_others_ = true;
        poll_.queue().join_soon(recent.ticket);
        if (recent.pause == Duration::zero()) return;
        not_before_ =
            after(retry_policy().started, (std::min)(recent.pause, retry_policy().wait_timeout / 4));
        schedule_poll(not_before_);
    }

    /// Whether the waiter needs `hear_from_queue`, and so a subscription.
    [[nodiscard]] bool wants_queue() const {
        const bool may_queue = (terms().hand_off || terms().lacks_messages) &&
                               !lease_->hand_over_is_forbidden() && !once() &&
                               LockCommands::has_queue(lease_->key().view());
        return may_queue && (report_.refused() || expects_others_);
    }

    void hear_from_queue(QueueNews news, TimePoint now) {
        if (news.is_near)
            schedule_poll((std::min)(poll_at_, after(now, QueuePace::longest_pause_near_front)));
        if (poll_.queue().hear(std::move(news))) schedule_poll((std::min)(poll_at_, soon(now)));
        // Without the queue, a round would take the nodes that are not reserved. So wait for the subscription.
        if (expects_others_ && poll_at_ == (TimePoint::min)() && lease_->tries_in_rounds())
            schedule_poll(soon(now));
        if (poll_.queue().is_due()) schedule_poll(now);
    }

    /// See `QueueEntry::set_lead`.
    void set_lead(bool leads, std::int64_t ticket, TimePoint now) {
        poll_.queue().set_lead(leads, ticket);
        if (poll_.queue().is_due()) schedule_poll(now);
    }

    /// Call when the waiter is asked to poll at once, because this client has released the lock. Returns false
    /// if it need not: the release has `handed_over`, and the queue will send a message.
    [[nodiscard]] bool note_call(bool handed_over) {
        if (poll_.queue().is_queued()) return !handed_over || !poll_.queue().listens();
        expects_free_lock_ = !handed_over;
        return true;
    }

    /// Call when a reader of this client has got the lock. Its turn counts for this waiter too, for one try.
    void follow() { poll_.follow(); }

    [[nodiscard]] QueueEntry& queue_entry() { return poll_.queue(); }
    /// Whether the next round of a Redlock keeps the token of the last one, and so the waiter's name. Such a
    /// round must not be given back.
    [[nodiscard]] bool keeps_token() const {
        if (poll_.asked_only_queue()) return true;
        if (result_ != LeaseTry::pending || !poll_.queue().is_queued()) return false;
        return poll_.queue().pause_in_turn(retry_policy().retry_interval) ||
               !lease_->owes_a_release(HolderIs::unaware);
    }

    // ---- waiting together with other waiters; call these only between two polls ----------------------

    /// Whether the wait is long enough to wait for another waiter's poll, and then still to poll if none
    /// came. The others of a shared lock may wait only for a gap.
    [[nodiscard]] bool can_wait_for_others() const {
        if (must_pass_gap()) return false;
        return (retry_policy().wait_timeout - RetryPolicy::shortest_first_try) / 2 >=
               retry_policy().retry_interval;
    }

    /// Returns the result of this waiter's last poll, once. Empty while a poll is in flight. Also empty if
    /// the end of the wait cut the poll off: that says nothing to waiters with more time.
    [[nodiscard]] std::optional<PollResult> take_poll_result() {
        if (!std::exchange(has_poll_result_, false)) return std::nullopt;
        const Verdict& verdict = poll_.verdict();
        const bool failed = poll_.state() == LeaseTry::failed;
        const auto constraints = failed ? TryConstraints::of(verdict, lease_->terms()) : std::nullopt;
        if (result_ != LeaseTry::granted && verdict.code != Errc::lease_lost) {
            return PollResult{polled_at_,  poll_.state(),         verdict, time_for_poll_.last(),
                              constraints, poll_.queue().ticket()};
        }
        // The lock was granted, perhaps too late to be used. For the other waiters it is taken either way.
        return PollResult{.at = polled_at_,
                          .verdict = {.answer = Verdict::Answer::no, .holder_ttl = terms().key_ttl()},
                          .time_for_next = time_for_poll_.last(),
                          .constraints = constraints,
                          .company = company()};
    }

    /// Takes over the report of the other waiters. `polls`: how many of their polls are new to this waiter.
    /// `time_for_poll`: the estimated duration of a poll, based on their last one.
    void hear(const WaitReport& others, std::size_t polls, Duration time_for_poll) {
        attempts_ += polls;
        report_.hear(others, polls);
        if (polls > 0 || attempts_ == 0) time_for_poll_.note(time_for_poll);
        if (polls > 0 && failed_permanently()) give_up();
    }

    /// Whether no other waiter can poll for this one. Either it has an entry in the server's queue, or it may
    /// own the key: a try on one node has ended without a definite reply, and none has come since. That key
    /// would refuse the other waiters.
    [[nodiscard]] bool must_poll_itself() const { return may_own_it_ || poll_.queue().is_queued(); }

    /// Lets other waiters poll for this one, which wakes at `until` to check that they still do. If it has no
    /// poll result shortly before the end of the wait, it polls itself.
    void leave_polling_to_others(TimePoint until) { poll_at_ = (std::min)(until, last_chance()); }

    /// Makes this waiter poll from now on. It continues the schedule of the waiters ahead of it, whose last
    /// poll was at `last_poll`.
    void take_over_polling(TimePoint last_poll, TimePoint now) {
        TimePoint at = next_poll(last_poll, !report_.refused());
        // It joins the queue soon, but not at once. This client may hold the lock, and release it in a moment.
        if (report_.refused() && poll_.queue().can_poll()) at = (std::min)(at, soon(last_poll));
        schedule_poll(poll_.queue().is_due() ? now : (std::max)(now, at));
    }

    /// Schedules the next poll for `at`, unless the reply would come after the end of the wait. Such a poll
    /// could only turn a definite result into an unknown one. But a turn is worth that risk.
    void schedule_poll(TimePoint at) {
        at = (std::max)(at, not_before_);
        const Duration needed = poll_.queue().has_turn() ? PollTime::margin : time_for_poll_.least();
        const bool in_time = saturating_add(at, needed) < give_up_at_;
        poll_at_ = in_time ? (std::min)(at, last_chance()) : last_chance();
    }

    /// When the next poll is due. Empty if no time is left for one.
    [[nodiscard]] std::optional<TimePoint> polls_at() const {
        return poll_at_ < give_up_at_ ? std::optional{poll_at_} : std::nullopt;
    }

    /// Whether a poll is due only because time has passed. It can wait if the client is busy.
    [[nodiscard]] bool wants_routine_poll(TimePoint now) const {
        const bool has_reason = poll_.queue().has_turn() || expects_free_lock_ || may_own_it_;
        return attempts_ > 0 && now >= poll_at_ && now < give_up_at_ && !has_reason;
    }

    // ---- state ---------------------------------------------------------------------------------------

    [[nodiscard]] bool awaits_outcomes() const { return is_polling(); }
    void forget_requests() { lease_->forget_requests(); }
    [[nodiscard]] Command recall_command() const { return lease_->recall_command(); }
    [[nodiscard]] TimePoint wake_at() const { return is_polling() ? poll_.wake_at() : poll_at_; }
    /// Whether a poll is in flight.
    [[nodiscard]] bool is_polling() const { return poll_.is_running(); }
    /// The result of the whole wait. A cancelled wait has failed.
    [[nodiscard]] LeaseTry result() const { return result_; }
    [[nodiscard]] bool was_cancelled() const { return was_cancelled_; }
    [[nodiscard]] const RetryPolicy& retry_policy() const { return poll_.policy(); }
    [[nodiscard]] const LeaseTerms& terms() const { return lease_->terms(); }
    /// Whether the lock was found taken, and the wait continues.
    [[nodiscard]] bool waiting() const {
        return result_ == LeaseTry::pending && !is_polling() && report_.refused();
    }
    /// Returns true once after a failed poll that does not end the wait and is worth reporting (see
    /// `TroubleThrottle`). `report()` has the cause.
    [[nodiscard]] bool take_trouble() { return std::exchange(in_trouble_, false); }
    /// The number of polls: this waiter's own, and those whose results it took over.
    [[nodiscard]] std::size_t attempts() const { return attempts_; }
    /// Why the lock has not been granted, as far as is known.
    [[nodiscard]] const WaitReport& report() const { return report_; }

  private:
    static constexpr Duration longest_first_pause = std::chrono::milliseconds{50};
    static constexpr Duration longest_brief_wait = std::chrono::milliseconds{100};
    // A failed poll does not show when the lock becomes free.
    static constexpr Duration longest_pause_after_failure = std::chrono::seconds{1};

    void start_poll(TimePoint now) {
        const bool was_taken =
            report_.refused() || (expects_others_ && tries_ == 0) || poll_.queue().has_place();
        const bool may_be_free = std::exchange(expects_free_lock_, false) || may_own_it_;
        poll_.start(now, attempts_ == 0, was_taken && !may_be_free, time_for_poll_);
        has_poll_result_ = false;
        ++tries_;
        ++attempts_;
    }

    /// Call when a poll has ended.
    void judge(TimePoint now) {
        has_ended_ = true;
        const LeaseTry state = poll_.state();
        if (state == LeaseTry::failed && poll_.verdict().code == Errc::cancelled) return cancel();
        const bool cut_off = poll_.was_cut_off(now);
        has_poll_result_ = !cut_off;
        polled_at_ = now;
        time_for_poll_.note(2 * poll_.time_taken(now).value_or(Duration::zero()) + PollTime::margin);
        may_own_it_ = state == LeaseTry::failed && !lease_->tries_in_rounds() && lease_->may_hold_a_key();
        if (state == LeaseTry::granted) {
            result_ = LeaseTry::granted;
            return;
        }
        report_.note(state, poll_.verdict(), cut_off);
        go_on_after(state, now);
    }

    /// Plans the next poll, or gives up.
    void go_on_after(LeaseTry state, TimePoint now) {
        const bool has_tried = !poll_.asked_only_queue();
        ttl_is_unknown_ = has_tried && (tries_ <= 1 || lease_->set_was_refused());
        std::optional<Duration> pause = poll_.queue().pause_in_turn(retry_policy().retry_interval);
        if (!pause && has_tried)
            pause = split_votes_.note(lease_->vote_was_split(), time_for_poll_.last(),
                                      retry_policy().retry_interval, jitter_);
        if (pause) return schedule_poll(saturating_add(now, *pause));
        if (once() || failed_permanently() || now >= give_up_at_) return give_up();
        in_trouble_ = !report_.refused() && trouble_throttle_.is_news(report_.verdict().code, now);
        // If there was no reply, the timeout has served as the pause.
        schedule_poll(poll_.time_taken(now) ? next_poll(now, state == LeaseTry::failed) : now);
    }

    /// A reader that has followed takes nobody along, or the readers of one client could follow each other for ever.
    [[nodiscard]] PollResult::Company company() const {
        if (result_ != LeaseTry::granted || terms().limit == 1) return PollResult::Company::nobody;
        const bool leads = terms().limit == kunci::detail::no_limit && !poll_.has_followed();
        return leads ? PollResult::Company::all : PollResult::Company::next;
    }

    [[nodiscard]] bool must_pass_gap() const {
        return terms().limit > 1 && !poll_.can_wait_for_gap(retry_policy().started);
    }

    void give_up() { result_ = report_.refused() ? LeaseTry::refused : LeaseTry::failed; }

    [[nodiscard]] bool failed_permanently() const {
        return !report_.refused() && report_.verdict().permanent;
    }

    /// The latest time to wake. A waiter without any poll result must poll then, even if it relies on others.
    [[nodiscard]] TimePoint last_chance() const {
        return attempts_ > 0 ? give_up_at_ : saturating_add(give_up_at_, -RetryPolicy::shortest_first_try);
    }

    /// Returns when to poll next. The last poll ended at `last`. It either `failed` or found what `report_`
    /// says.
    [[nodiscard]] TimePoint next_poll(TimePoint last, bool failed) {
        const auto& holder_ttl = report_.verdict().holder_ttl;
        if (failed)
            return after(last, (std::min)(retry_policy().retry_interval, longest_pause_after_failure));
        if (!holder_ttl && ttl_is_unknown_) return soon(last);
        const TimePoint at = after(last, poll_.queue().pause(retry_policy().retry_interval));
        if (!holder_ttl) return at;
        // Redis expires a key only after its last millisecond, so add one.
        const Duration margin = std::chrono::milliseconds{1} + poll_.queue().head_start_of_others();
        return (std::min)(at, saturating_add(saturating_add(last, *holder_ttl), margin));
    }

    /// When to poll if the TTL of the holder's key is unknown.
    [[nodiscard]] TimePoint soon(TimePoint last) {
        return after(last, (std::min)(retry_policy().retry_interval, longest_first_pause));
    }
    [[nodiscard]] TimePoint after(TimePoint last, Duration longest) {
        return saturating_add(last, longest - jitter_.up_to(longest / 2));
    }

    Lease* lease_;
    TimePoint give_up_at_;
    kunci::detail::Jitter jitter_;
    Poll poll_;
    bool may_own_it_ = false;
    bool ttl_is_unknown_ = true;  // a refused SET does not return the TTL of the holder's key
    PollTime time_for_poll_;
    TimePoint poll_at_ = (TimePoint::min)();
    TimePoint not_before_ = (TimePoint::min)();  // for the first poll
    TimePoint polled_at_;
    bool has_ended_ = false;
    bool has_poll_result_ = false;
    bool expects_others_ = false;
    bool expects_free_lock_ = false;  // the next poll is a try
    SplitVotes split_votes_;
    std::size_t tries_ = 0;     // this waiter's own polls
    std::size_t attempts_ = 0;  // also counts the polls of other waiters
    WaitReport report_;
    TroubleThrottle trouble_throttle_;
    bool in_trouble_ = false;
    bool was_cancelled_ = false;
    LeaseTry result_ = LeaseTry::pending;
};

}  // namespace kunci::protocol
