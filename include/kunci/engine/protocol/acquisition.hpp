#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/detail/jitter.hpp>
#include <kunci/engine/protocol/lease.hpp>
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

/// How long and how often to ask for a lock.
struct RetryPolicy {
    TimePoint started;
    /// 0: try once.
    Duration wait_timeout{0};
    /// The longest pause between two tries.
    Duration retry_interval = std::chrono::milliseconds{50};
};

/// What a look at a lock has found, for the others who wait for it.
struct PollResult {
    TimePoint at;  ///< When it ended.
    LeaseTry state = LeaseTry::refused;
    Verdict verdict = {};
    Duration time_for_next{0};  ///< What another one may take, by this one.
    std::optional<TryConstraints> constraints =
        std::nullopt;  ///< If it may have failed by the options of its waiter.
};

/// Asks for a lock until it is granted, refused for good, or the wait is over: a state machine on top of a
/// `Lease`, without clock, thread or socket; driven in the same way. Not thread-safe.
///
/// A temporary trouble of the server or the network is waited out like a holder; a permanent one ends the wait
/// at once. Waiting is by looking again, after a pause that is cut short at random and never outlasts the
/// holder's key, nor a second if the last look has failed; or by hearing of the looks of others who wait for the same
/// lock (`WaitingLine`).
class Acquisition {
  public:
    enum class Result { pending, granted, refused, failed, cancelled };

    /// REQUIRES: `lease` is idle, and outlives this.
    Acquisition(Lease& lease, RetryPolicy patience, std::uint64_t seed)
        : lease_{&lease},
          patience_{patience},
          give_up_at_{once() ? (TimePoint::max)() : saturating_add(patience.started, patience.wait_timeout)},
          jitter_{seed} {}

    [[nodiscard]] std::optional<Request> next_request(TimePoint now) {
        if (result_ != Result::pending) return std::nullopt;
        if (!trying_ && attempts_ > 0 && now >= give_up_at_) {
            give_up();
            return std::nullopt;
        }
        if (!trying_ && now >= look_at_) start_try(now);
        if (!trying_) return std::nullopt;
        std::optional<Request> request = lease_->next_request(now);
        if (!request) note_end(now);
        return request;
    }

    void on_outcome(NodeIndex node, std::uint64_t id, const Outcome& outcome, TimePoint now) {
        lease_->on_outcome(node, id, outcome, now);
        note_end(now);
    }

    /// Ends the wait now, whatever is under way.
    void cancel() {
        trying_ = false;
        if (result_ == Result::pending) result_ = Result::cancelled;
    }

    /// Whether a look has ended. True once.
    [[nodiscard]] bool take_end_of_look() { return std::exchange(has_ended_, false); }

    /// Whether the lock was found taken by the first try, and nothing has been sent since. It may be taken by what
    /// the same client has not given back yet: who has done that then may `ask_once_more`.
    [[nodiscard]] bool refused_at_first() const {
        const bool found_taken = result_ == Result::pending || result_ == Result::refused;
        return tries_ == 1 && !trying_ && report_.refused() && found_taken;
    }

    /// When the wait ends; never, if there is none, and each try has its own time.
    [[nodiscard]] TimePoint ends_at() const { return give_up_at_; }
    /// Whether it has no time to wait for others.
    [[nodiscard]] bool once() const { return patience_.wait_timeout == Duration::zero(); }

    /// Asks for the lock again at once, as long as the wait lasts; without a wait, one more time.
    /// REQUIRES: refused_at_first().
    void ask_once_more(TimePoint now) {
        if (now >= give_up_at_) return;
        result_ = Result::pending;
        start_try(now);
    }

    // ---- waiting together with others; all of it between two looks ------------------------------------

    /// Whether the wait is long enough to hear of a look of others, and still to ask itself if there was none.
    [[nodiscard]] bool can_wait_for_others() const {
        return (patience_.wait_timeout - shortest_first_try) / 2 >= patience_.retry_interval;
    }

    /// What its last look has found, or that it failed. Once; nothing while a look is under way, or if the end of the wait
    /// has cut it off: that is no news for those who have more time.
    [[nodiscard]] std::optional<PollResult> take_look() {
        if (!std::exchange(has_news_, false)) return std::nullopt;
        const Verdict& verdict = lease_->verdict();
        const bool failed = lease_->try_state() == LeaseTry::failed;
        const auto constraints = failed ? TryConstraints::of(verdict, lease_->terms()) : std::nullopt;
        if (result_ != Result::granted && verdict.code != Errc::lease_lost) {
            return PollResult{looked_at_, lease_->try_state(), verdict, time_for_look_, constraints};
        }
        // Granted, if perhaps too late to be of use: for the others that is a lock that somebody holds.
        return PollResult{.at = looked_at_,
                          .verdict = {.answer = Verdict::Answer::no, .holder_ttl = lease_->terms().ttl},
                          .time_for_next = time_for_look_,
                          .constraints = constraints};
    }

    /// Notes what others know, of whose looks `looks` are news, and what a look may take by the last of them.
    void hear(const WaitReport& others, std::size_t looks, Duration time_for_look) {
        attempts_ += looks;
        report_.hear(others, looks);
        time_for_look_ = time_for_look;
        if (looks > 0 && is_hopeless()) give_up();
    }

    /// Whether the lock may be its own: a try has ended without a definite answer, and none has come since. Nobody else
    /// can find out, since they are refused by its key.
    [[nodiscard]] bool may_own_it() const { return may_own_it_; }

    /// Others look for it, and it asks again whether they do by `until`. If it has heard of no look shortly before the end
    /// of the wait, it asks itself.
    void leave_looking_to_others(TimePoint until) { look_at_ = (std::min)(until, last_chance()); }

    /// From now on it looks itself, in time with those before it, whose last look was at `last_look`.
    void take_over_looking(TimePoint last_look, TimePoint now) {
        look_at((std::max)(now, next_look(last_look, !report_.refused())));
    }

    /// Looks again at `at`, unless the answer would come too late: it could only turn a clear answer into doubt.
    void look_at(TimePoint at) {
        const bool in_time = saturating_add(at, time_for_look_) < give_up_at_;
        look_at_ = in_time ? (std::min)(at, last_chance()) : last_chance();
    }

    /// When it is to look next; nothing if there is no time for that.
    [[nodiscard]] std::optional<TimePoint> looks_at() const {
        return look_at_ < give_up_at_ ? std::optional{look_at_} : std::nullopt;
    }

    // ---- what is known --------------------------------------------------------------------------------

    [[nodiscard]] bool awaits_outcomes() const { return trying_; }
    void forget_requests() { lease_->forget_requests(); }
    [[nodiscard]] Command recall_command() const { return lease_->recall_command(); }
    [[nodiscard]] TimePoint wake_at() const { return trying_ ? lease_->wake_at() : look_at_; }
    /// Whether a look is under way.
    [[nodiscard]] bool is_looking() const { return trying_; }
    [[nodiscard]] Result result() const { return result_; }
    [[nodiscard]] const RetryPolicy& patience() const { return patience_; }
    [[nodiscard]] const LeaseTerms& terms() const { return lease_->terms(); }
    /// Whether the lock has been found taken, and the wait goes on.
    [[nodiscard]] bool waiting() const { return result_ == Result::pending && !trying_ && report_.refused(); }
    /// Whether the lock could not be asked for and the wait goes on, as far as that is worth telling. True once; why is in
    /// `report()`.
    [[nodiscard]] bool take_trouble() { return std::exchange(in_trouble_, false); }
    /// How many looks at the lock it has made or heard of.
    [[nodiscard]] std::size_t attempts() const { return attempts_; }
    /// Why the lock is not granted, as far as is known.
    [[nodiscard]] const WaitReport& report() const { return report_; }

  private:
    // A wait that is shorter than a round trip would never learn anything: the first try has this long.
    static constexpr Duration shortest_first_try = std::chrono::milliseconds{100};
    static constexpr Duration longest_first_pause = std::chrono::milliseconds{50};
    // A look that has failed says nothing of when the lock becomes free.
    static constexpr Duration longest_pause_after_failure = std::chrono::seconds{1};
    // What a try may take beyond twice the time of the one before.
    static constexpr Duration margin_of_last_try = std::chrono::milliseconds{1};
    // In a row; so many are no chance any more, but somebody who holds a part of the nodes.
    static constexpr int most_split_votes = 16;

    void start_try(TimePoint now) {
        const Deadline by_timeout = saturating_add(now, lease_->terms().try_timeout());
        const Deadline by_patience =
            attempts_ == 0 ? (std::max)(give_up_at_, saturating_add(now, shortest_first_try)) : give_up_at_;
        const bool last = once() || by_patience <= by_timeout;
        lease_->begin((std::min)(by_timeout, by_patience), last);
        trying_ = true;
        has_news_ = false;
        try_began_ = now;
        ++tries_;
        ++attempts_;
        try_deadline_ = (std::min)(by_timeout, by_patience);
        ends_with_wait_ = by_patience < by_timeout;
    }

    void note_end(TimePoint now) {
        if (!trying_ || lease_->try_state() == Lease::Try::pending) return;
        trying_ = false;
        has_ended_ = true;
        judge(now);
    }

    void judge(TimePoint now) {
        const Lease::Try state = lease_->try_state();
        if (state == Lease::Try::failed && lease_->verdict().code == Errc::cancelled) return cancel();
        const bool cut_off = was_cut_off(state, now);
        has_news_ = !cut_off;
        looked_at_ = now;
        const bool answered = now < try_deadline_;
        time_for_look_ = (answered ? 2 * (now - try_began_) : Duration::zero()) + margin_of_last_try;
        may_own_it_ =
            state == Lease::Try::failed && lease_->terms().nodes == 1 && lease_->remains().may_hold_a_key();
        if (state == Lease::Try::granted) {
            result_ = Result::granted;
            return;
        }
        report_.note(state, lease_->verdict(), cut_off);
        set_was_refused_ = lease_->set_was_refused();
        split_votes_ = lease_->vote_was_split() ? split_votes_ + 1 : 0;
        if (split_votes_ > 0 && split_votes_ <= most_split_votes) return look_at(after_split_vote(now));
        if (once() || is_hopeless() || now >= give_up_at_) {
            give_up();
            return;
        }
        in_trouble_ = !report_.refused() && trouble_throttle_.is_news(report_.verdict().code, now);
        // Without an answer the whole timeout was pause enough.
        look_at(answered ? next_look(now, state == Lease::Try::failed) : now);
    }

    /// Whether the end of the wait came before anything was heard in this try.
    [[nodiscard]] bool was_cut_off(Lease::Try state, TimePoint now) const {
        const Errc group = group_of(lease_->verdict().code);
        const bool silent = group == Errc::unreachable || group == Errc::maybe_executed;
        return ends_with_wait_ && now >= try_deadline_ && state == Lease::Try::failed && silent;
    }

    // Many have asked at once, and each got some of the votes: who asks again first gets all of them. With one server, one of
    // those who ask at once has the lock, so that is what a single try must come to with several, too.
    [[nodiscard]] TimePoint after_split_vote(TimePoint now) {
        if (split_votes_ == 1) return now;  // that may have been a holder: now the answers tell
        const Duration spread = (std::min)(patience_.retry_interval, time_for_look_ * (1 << split_votes_));
        return saturating_add(now, jitter_.up_to(spread));
    }

    void give_up() { result_ = report_.refused() ? Result::refused : Result::failed; }

    [[nodiscard]] bool is_hopeless() const { return !report_.refused() && report_.verdict().permanent; }

    /// When it has to look though everybody else should have.
    [[nodiscard]] TimePoint last_chance() const {
        return attempts_ > 0 ? give_up_at_ : saturating_add(give_up_at_, -shortest_first_try);
    }

    /// When to look after a look at `last` that has `failed`, or has found what the report tells.
    [[nodiscard]] TimePoint next_look(TimePoint last, bool failed) {
        const auto& holder_ttl = report_.verdict().holder_ttl;
        // The refusal of a plain SET does not tell how long the holder's key lives: look again soon.
        const bool told_nothing = (tries_ <= 1 || set_was_refused_) && !holder_ttl;
        const Duration longest = failed         ? longest_pause_after_failure
                                 : told_nothing ? longest_first_pause
                                                : (Duration::max)();
        const Duration interval = (std::min)(patience_.retry_interval, longest);
        const TimePoint at = saturating_add(last, interval - jitter_.up_to(interval / 2));
        if (failed || !holder_ttl) return at;
        // Redis ends a key after its last millisecond, so one more.
        return (std::min)(at,
                          saturating_add(saturating_add(last, *holder_ttl), std::chrono::milliseconds{1}));
    }

    Lease* lease_;
    RetryPolicy patience_;
    TimePoint give_up_at_;
    kunci::detail::Jitter jitter_;
    TimePoint try_began_;
    TimePoint try_deadline_;
    bool trying_ = false;
    bool ends_with_wait_ = false;  // the deadline of the try is that of the wait
    bool may_own_it_ = false;
    bool set_was_refused_ = false;                 // in its last try
    Duration time_for_look_ = margin_of_last_try;  // what the next one may take, by the last
    TimePoint look_at_ = (TimePoint::min)();
    TimePoint looked_at_;
    bool has_ended_ = false;
    bool has_news_ = false;
    int split_votes_ = 0;       // in a row
    std::size_t tries_ = 0;     // its own looks
    std::size_t attempts_ = 0;  // those that it heard of, too
    WaitReport report_;
    TroubleThrottle trouble_throttle_;
    bool in_trouble_ = false;
    Result result_ = Result::pending;
};

}  // namespace kunci::protocol
