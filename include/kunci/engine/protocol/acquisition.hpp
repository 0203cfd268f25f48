#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/quorum/split_votes.hpp>
#include <kunci/engine/protocol/trouble_throttle.hpp>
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
};

/// Tries to acquire a lock until it is granted, a permanent error occurs, or the wait ends. A state machine
/// on top of a `Lease`, and driven in the same way: it uses no clock, thread or socket. Not thread-safe.
///
/// A temporary failure of the server or the network is retried, just like a lock that is taken. A permanent
/// failure ends the wait at once.
///
/// A waiter either polls the lock, or uses the poll results of other waiters for the same lock
/// (`WaitingLine`). A poll is one try of the `Lease`. The pause between two polls is `retry_interval`,
/// shortened by jitter. It ends early when the holder's key expires. After a failed poll it is at most one
/// second.
class Acquisition {
  public:
    /// REQUIRES: `lease` is idle, and outlives this.
    Acquisition(Lease& lease, RetryPolicy policy, std::uint64_t seed)
        : lease_{&lease}, policy_{policy}, give_up_at_{policy.ends_at()}, jitter_{seed} {}

    [[nodiscard]] std::optional<Request> next_request(TimePoint now) {
        if (result_ != LeaseTry::pending) return std::nullopt;
        if (!trying_ && attempts_ > 0 && now >= give_up_at_) {
            give_up();
            return std::nullopt;
        }
        if (!trying_ && now >= poll_at_) start_try(now);
        if (!trying_) return std::nullopt;
        std::optional<Request> request = lease_->next_request(now);
        if (!request) note_end(now);
        return request;
    }

    void on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        lease_->on_outcome(node, id, outcome, now);
        note_end(now);
    }

    /// Ends the wait now, even if a poll is in flight.
    void cancel() {
        trying_ = false;
        if (result_ != LeaseTry::pending) return;
        result_ = LeaseTry::failed;
        was_cancelled_ = true;
    }

    /// Returns true once after a poll has ended.
    [[nodiscard]] bool take_end_of_poll() { return std::exchange(has_ended_, false); }

    /// Whether the first try found the lock taken, and nothing has been sent since. The cause may be a key
    /// that this client has not released yet. The caller can release that key and then call `ask_once_more`.
    [[nodiscard]] bool refused_at_first() const {
        const bool found_taken = result_ == LeaseTry::pending || result_ == LeaseTry::refused;
        return tries_ == 1 && !trying_ && report_.refused() && found_taken;
    }

    /// When the wait ends. `TimePoint::max()` if `once()`: then only the timeout of each try applies.
    [[nodiscard]] TimePoint ends_at() const { return give_up_at_; }
    /// Whether the caller wants a single try, without waiting.
    [[nodiscard]] bool once() const { return policy_.once(); }

    /// Starts another try at once, unless the wait has ended. If `once()`, this allows one more try.
    /// REQUIRES: refused_at_first().
    void ask_once_more(TimePoint now) {
        if (now >= give_up_at_) return;
        result_ = LeaseTry::pending;
        start_try(now);
    }

    // ---- waiting together with other waiters; call these only between two polls ----------------------

    /// Whether the wait is long enough to wait for another waiter's poll, and then still to poll if none
    /// came.
    [[nodiscard]] bool can_wait_for_others() const {
        return (policy_.wait_timeout - RetryPolicy::shortest_first_try) / 2 >= policy_.retry_interval;
    }

    /// Returns the result of this waiter's last poll, once. Empty while a poll is in flight. Also empty if
    /// the end of the wait cut the poll off: that says nothing to waiters with more time.
    [[nodiscard]] std::optional<PollResult> take_poll_result() {
        if (!std::exchange(has_poll_result_, false)) return std::nullopt;
        const Verdict& verdict = lease_->verdict();
        const bool failed = lease_->try_state() == LeaseTry::failed;
        const auto constraints = failed ? TryConstraints::of(verdict, lease_->terms()) : std::nullopt;
        if (result_ != LeaseTry::granted && verdict.code != Errc::lease_lost) {
            return PollResult{polled_at_, lease_->try_state(), verdict, time_for_poll_, constraints};
        }
        // The lock was granted, perhaps too late to be used. For the other waiters it is taken either way.
        return PollResult{.at = polled_at_,
                          .verdict = {.answer = Verdict::Answer::no, .holder_ttl = lease_->terms().ttl},
                          .time_for_next = time_for_poll_,
                          .constraints = constraints};
    }

    /// Takes over the report of the other waiters. `polls`: how many of their polls are new to this waiter.
    /// `time_for_poll`: the estimated duration of a poll, based on their last one.
    void hear(const WaitReport& others, std::size_t polls, Duration time_for_poll) {
        attempts_ += polls;
        report_.hear(others, polls);
        time_for_poll_ = time_for_poll;
        if (polls > 0 && failed_permanently()) give_up();
    }

    /// Whether this waiter may own the key: a try has ended without a definite reply, and none has come
    /// since. Other waiters cannot find that out, because that key would refuse them. Always false with
    /// several nodes.
    [[nodiscard]] bool may_own_it() const { return may_own_it_; }

    /// Lets other waiters poll for this one, which wakes at `until` to check that they still do. If it has no
    /// poll result shortly before the end of the wait, it polls itself.
    void leave_polling_to_others(TimePoint until) { poll_at_ = (std::min)(until, last_chance()); }

    /// Makes this waiter poll from now on. It continues the schedule of the waiters ahead of it, whose last
    /// poll was at `last_poll`.
    void take_over_polling(TimePoint last_poll, TimePoint now) {
        schedule_poll((std::max)(now, next_poll(last_poll, !report_.refused())));
    }

    /// Schedules the next poll for `at`, unless the reply would come after the end of the wait. Such a poll
    /// could only turn a definite result into an unknown one.
    void schedule_poll(TimePoint at) {
        const bool in_time = saturating_add(at, time_for_poll_) < give_up_at_;
        poll_at_ = in_time ? (std::min)(at, last_chance()) : last_chance();
    }

    /// When the next poll is due. Empty if no time is left for one.
    [[nodiscard]] std::optional<TimePoint> polls_at() const {
        return poll_at_ < give_up_at_ ? std::optional{poll_at_} : std::nullopt;
    }

    // ---- state ---------------------------------------------------------------------------------------

    [[nodiscard]] bool awaits_outcomes() const { return trying_; }
    void forget_requests() { lease_->forget_requests(); }
    [[nodiscard]] Command recall_command() const { return lease_->recall_command(); }
    [[nodiscard]] TimePoint wake_at() const { return trying_ ? lease_->wake_at() : poll_at_; }
    /// Whether a poll is in flight.
    [[nodiscard]] bool is_polling() const { return trying_; }
    /// The result of the whole wait. A cancelled wait has failed.
    [[nodiscard]] LeaseTry result() const { return result_; }
    [[nodiscard]] bool was_cancelled() const { return was_cancelled_; }
    [[nodiscard]] const RetryPolicy& retry_policy() const { return policy_; }
    [[nodiscard]] const LeaseTerms& terms() const { return lease_->terms(); }
    /// Whether the lock was found taken, and the wait continues.
    [[nodiscard]] bool waiting() const {
        return result_ == LeaseTry::pending && !trying_ && report_.refused();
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
    // A failed poll does not show when the lock becomes free.
    static constexpr Duration longest_pause_after_failure = std::chrono::seconds{1};
    // The next try is expected to take twice as long as the last one, plus this margin.
    static constexpr Duration margin_of_last_try = std::chrono::milliseconds{1};

    void start_try(TimePoint now) {
        const TryLimit limit = policy_.limit_of_try(now, lease_->terms().try_timeout(), attempts_ == 0);
        lease_->begin(limit.deadline, limit.is_last);
        trying_ = true;
        has_poll_result_ = false;
        try_began_ = now;
        ++tries_;
        ++attempts_;
        try_deadline_ = limit.deadline;
        ends_with_wait_ = limit.ends_with_wait;
    }

    void note_end(TimePoint now) {
        if (!trying_ || lease_->try_state() == LeaseTry::pending) return;
        trying_ = false;
        has_ended_ = true;
        judge(now);
    }

    void judge(TimePoint now) {
        const LeaseTry state = lease_->try_state();
        if (state == LeaseTry::failed && lease_->verdict().code == Errc::cancelled) return cancel();
        const bool cut_off = was_cut_off(state, now);
        has_poll_result_ = !cut_off;
        polled_at_ = now;
        const bool answered = now < try_deadline_;
        time_for_poll_ = (answered ? 2 * (now - try_began_) : Duration::zero()) + margin_of_last_try;
        may_own_it_ = state == LeaseTry::failed && !lease_->tries_in_rounds() && lease_->may_hold_a_key();
        if (state == LeaseTry::granted) {
            result_ = LeaseTry::granted;
            return;
        }
        report_.note(state, lease_->verdict(), cut_off);
        set_was_refused_ = lease_->set_was_refused();
        if (const auto pause =
                split_votes_.note(lease_->vote_was_split(), time_for_poll_, policy_.retry_interval, jitter_))
            return schedule_poll(saturating_add(now, *pause));
        if (once() || failed_permanently() || now >= give_up_at_) {
            give_up();
            return;
        }
        in_trouble_ = !report_.refused() && trouble_throttle_.is_news(report_.verdict().code, now);
        // If there was no reply, the timeout has served as the pause.
        schedule_poll(answered ? next_poll(now, state == LeaseTry::failed) : now);
    }

    /// Whether the wait ended before this try got a reply.
    [[nodiscard]] bool was_cut_off(LeaseTry state, TimePoint now) const {
        const Errc group = group_of(lease_->verdict().code);
        const bool silent = group == Errc::unreachable || group == Errc::maybe_executed;
        return ends_with_wait_ && now >= try_deadline_ && state == LeaseTry::failed && silent;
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
        // A refused plain SET does not return the TTL of the holder's key, so poll again soon.
        const bool ttl_unknown = (tries_ <= 1 || set_was_refused_) && !holder_ttl;
        const Duration longest = failed        ? longest_pause_after_failure
                                 : ttl_unknown ? longest_first_pause
                                               : (Duration::max)();
        const Duration interval = (std::min)(policy_.retry_interval, longest);
        const TimePoint at = saturating_add(last, interval - jitter_.up_to(interval / 2));
        if (failed || !holder_ttl) return at;
        // Redis expires a key only after its last millisecond, so add one.
        return (std::min)(at,
                          saturating_add(saturating_add(last, *holder_ttl), std::chrono::milliseconds{1}));
    }

    Lease* lease_;
    RetryPolicy policy_;
    TimePoint give_up_at_;
    kunci::detail::Jitter jitter_;
    TimePoint try_began_;
    TimePoint try_deadline_;
    bool trying_ = false;
    bool ends_with_wait_ = false;  // the deadline of the try is that of the wait
    bool may_own_it_ = false;
    bool set_was_refused_ = false;                 // in the last try
    Duration time_for_poll_ = margin_of_last_try;  // estimate for the next poll, based on the last
    TimePoint poll_at_ = (TimePoint::min)();
    TimePoint polled_at_;
    bool has_ended_ = false;
    bool has_poll_result_ = false;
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
