#pragma once

#include <kunci/detail/algo.hpp>
#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/try_constraints.hpp>
#include <kunci/engine/protocol/wait_report.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

namespace kunci::protocol {

/// The waiters of one process for one lock and one limit, in order of arrival. Decides which waiter polls and when,
/// and shares the poll results among them. It uses no clock, thread or I/O. Not thread-safe.
///
/// The oldest waiter polls for all. A later waiter polls only in these cases:
/// - No waiter ahead of it polls at least as often as it wants to.
/// - No other waiter can poll for it (`Acquisition::must_poll_itself`).
/// - Its wait is about to end, and it has no poll result yet.
/// - The waiter that it relied on has no time left for a poll, or that waiter's poll is overdue.
///
/// A waiter that takes over continues the previous schedule. So the number of polls does not depend on the
/// number of waiters.
///
/// Only the oldest waiter joins the server's queue. So a process has one turn, however many of its threads wait.
/// Readers use that turn together. With a limit, the next waiter tries as soon as one has got a place.
///
/// A failure that one waiter's options may have caused is shared only with waiters that have the same
/// `TryConstraints`. The other waiters do not rely on the polls of those.
class WaitingLine {
  public:
    /// The place of one waiter.
    class Place {
      public:
        /// REQUIRES: `terms` outlives this.
        Place(Duration retry_interval, const LeaseTerms& terms)
            : retry_interval_{retry_interval}, terms_{terms} {}
        Place(const Place&) = delete;
        Place& operator=(const Place&) = delete;

        /// Wakes the waiter, so that it calls `brief` soon. An override must not call into the line.
        virtual void wake() noexcept = 0;

      protected:
        virtual ~Place() = default;  // -Wnon-virtual-dtor asks for that in a class with a friend

      private:
        friend class WaitingLine;

        /// Whether the waiter relies on others to poll. It is woken when it no longer can, so the waiters
        /// behind it may rely on it as if it polled.
        [[nodiscard]] bool is_passive() const { return reliable_until_ == (TimePoint::max)(); }
        /// Whether the waiter should have had a poll result by now.
        [[nodiscard]] bool is_overdue(TimePoint now) const {
            return reliable_until_ <= now && reliable_until_ != (TimePoint::min)();
        }

        const Duration retry_interval_;
        const LeaseTerms& terms_;
        Place* before_ = nullptr;
        Place* behind_ = nullptr;
        std::size_t polls_seen_ = 0;
        // Until then, the waiters behind this one need not poll. min: it has no time left for a poll. max: it
        // is passive.
        TimePoint reliable_until_ = (TimePoint::max)();
        bool poll_requested_ = false;  // it is asked to poll at once
        bool serves_request_ = false;  // it polls on that request, and has no result yet
        bool follows_ = false;         // see Acquisition::follow
    };

    [[nodiscard]] bool empty() const { return first_ == nullptr; }
    /// The place of the line in the server's queue, or 0.
    [[nodiscard]] std::int64_t ticket() const { return ticket_; }

    /// Whether the line has waiters that may still get the lock. After a permanent error they are all about
    /// to return it to their callers.
    [[nodiscard]] bool has_live_waiters() const {
        return !empty() && (report_.refused() || !report_.verdict().permanent);
    }

    /// Appends `place` to the line, or puts it `in_front`. `place` must stay at its address until `leave`.
    /// REQUIRES: the waiter has polled, or `has_live_waiters()`.
    void join(Place& place, bool in_front = false) {
        place.polls_seen_ = polls_;
        place.reliable_until_ = (TimePoint::max)();
        place.poll_requested_ = place.serves_request_ = false;
        place.behind_ = in_front ? first_ : nullptr;
        place.before_ = in_front ? nullptr : last_;
        (place.before_ != nullptr ? place.before_->behind_ : first_) = &place;
        (place.behind_ != nullptr ? place.behind_->before_ : last_) = &place;
    }

    /// Gives the current report to a new waiter that has not polled. If no waiter has polled recently, the
    /// lock may be free, so this also requests a poll.
    void welcome(Acquisition& acquisition, TimePoint now) {
        if (report_concerns(acquisition.terms())) acquisition.hear(report_, 0, time_for_poll_);
        if (saturating_add(polled_at_, grace_period()) <= now) call(now);
    }

    /// Removes `place` from the line, however its wait ended.
    void leave(Place& place, TimePoint now) {
        (place.before_ != nullptr ? place.before_->behind_ : first_) = place.behind_;
        (place.behind_ != nullptr ? place.behind_->before_ : last_) = place.before_;
        wake_behind(place);
        // The new first must take over the place in the server's queue, even if it has a schedule of its own.
        if (ticket_ != 0 && place.before_ == nullptr && first_ != nullptr && !first_->is_passive())
            first_->wake();
        if (place.poll_requested_ || place.serves_request_) call(first_, now);
    }

    /// Records the result of a waiter's own poll.
    void note(Place& place, const PollResult& result) {
        // The holder's remaining TTL counts from the poll that returned it.
        if (report_.note(result.state, result.verdict, false)) {
            polled_at_ = result.at;
            report_is_for_ = result.constraints;
        }
        note_constraints(place, result);
        time_for_poll_ = result.time_for_next;
        if (&place == first_) ticket_ = result.ticket;
        ++polls_;
        ++place.polls_seen_;
        place.serves_request_ = false;
        // The waiter schedules its next poll right after this call.
        set_reliable_until(place, saturating_add(result.at, grace_period()));
        if (!has_live_waiters()) wake_all();
        if (result.company == PollResult::Company::nobody) return;
        place.poll_requested_ = true;  // the waiter leaves, and passes the request on
        is_handed_over_ = false;
        if (result.company != PollResult::Company::all) return;
        for (Place* each = first_; each != nullptr; each = each->behind_) each->follows_ = true;
        wake_all();
    }

    /// Asks the oldest waiter to poll at once, because the lock may just have been released. `handed_over`:
    /// that release has passed the lock on to the queue.
    void call(TimePoint now, bool handed_over = false) {
        is_handed_over_ = handed_over;
        call(first_, now);
    }

    /// Gives a waiter the new poll results of the others, and decides when it polls itself. Call it each time
    /// the waiter wakes.
    void brief(Place& place, Acquisition& acquisition, TimePoint now) {
        const std::size_t new_polls = polls_ - std::exchange(place.polls_seen_, polls_);
        if (new_polls > 0 && report_concerns(place.terms_))
            acquisition.hear(report_, new_polls, time_for_poll_);
        const Others others = others_for(place, now);
        acquisition.set_lead(&place == first_, ticket_, now);
        const bool follows = std::exchange(place.follows_, false);
        if (follows) acquisition.follow();
        const bool requested =
            (std::exchange(place.poll_requested_, false) && acquisition.note_call(is_handed_over_)) ||
            follows;
        if (!requested && !acquisition.must_poll_itself() && others.poll_until > now) {
            acquisition.leave_polling_to_others(others.poll_until);
            return set_reliable_until(place, (TimePoint::max)());
        }
        if (requested || (place.is_passive() && others.overdue > 0)) {
            acquisition.schedule_poll(now);
        } else if (place.is_passive()) {
            acquisition.take_over_polling(polled_at_, now);
        } else {
            acquisition.schedule_poll(
                (std::max)(now, acquisition.wake_at()));  // as planned, if there is still time
        }
        const auto next = acquisition.polls_at();
        set_reliable_until(
            place, next ? saturating_add(*next, (others.overdue + 1) * grace_period()) : (TimePoint::min)());
        if (!requested) return;
        place.serves_request_ = next && *next <= now;
        if (!place.serves_request_) call(place.behind_, now);
    }

  private:
    // A poll that takes up to this long is normal.
    static constexpr Duration shortest_grace_period = std::chrono::milliseconds{50};

    /// What the waiters ahead of a waiter do for it.
    struct Others {
        TimePoint poll_until = (TimePoint::min)();  ///< Until then, the waiter need not poll.
        int overdue = 0;  ///< How many are overdue. Each new poll gets more time than the last.
    };

    /// How long a poll may take before the next waiter starts its own.
    [[nodiscard]] Duration grace_period() const { return (std::max)(shortest_grace_period, time_for_poll_); }

    [[nodiscard]] bool report_concerns(const LeaseTerms& terms) const {
        return !report_is_for_ || report_is_for_->concerns(terms);
    }

    [[nodiscard]] bool is_constrained(const Place& place) const {
        return algo::any_of(constraints_,
                            [&](const auto& each) { return each && each->concerns(place.terms_); });
    }

    /// A constraint lasts until a waiter that it applies to polls without such a failure.
    void note_constraints(const Place& place, const PollResult& result) {
        if (result.constraints.has_value() == is_constrained(place)) return;
        constraints_[place.terms_.fencing ? 1 : 0] = result.constraints;
        wake_all();
    }

    /// A waiter relies only on those ahead of it that poll at least as often as it wants to.
    [[nodiscard]] Others others_for(const Place& place, TimePoint now) const {
        Others others;
        for (const Place* each = place.before_; each != nullptr; each = each->before_) {
            if (each->retry_interval_ > place.retry_interval_) continue;
            if (is_constrained(*each) && !is_constrained(place)) continue;
            others.poll_until = (std::max)(others.poll_until, each->reliable_until_);
            if (each->is_passive()) break;
            if (each->is_overdue(now)) ++others.overdue;
        }
        return others;
    }

    /// Lets the waiters behind `place` rely on it until `until`. Wakes them if that is much sooner than
    /// before.
    void set_reliable_until(Place& place, TimePoint until) {
        const TimePoint before = std::exchange(place.reliable_until_, until);
        if (saturating_add(until, grace_period()) < before) wake_behind(place);
    }

    /// Wakes the waiters that relied on `place`, so that they reschedule. Skips those that another woken
    /// waiter will wake.
    void wake_behind(const Place& place) const {
        const Place* woken = nullptr;
        for (Place* each = place.behind_; each != nullptr; each = each->behind_) {
            if (!each->is_passive()) continue;
            if (woken != nullptr && woken->retry_interval_ <= each->retry_interval_) continue;
            each->wake();
            if (is_constrained(*each) && !is_constrained(place)) continue;  // others do not rely on it
            woken = each;
            if (each->retry_interval_ <= place.retry_interval_) return;
        }
    }

    /// Requests a poll from each waiter from `place` on, up to and including the first that is not overdue.
    void call(Place* place, TimePoint now) {
        for (; place != nullptr; place = place->behind_) {
            const bool overdue = place->is_overdue(now);
            place->poll_requested_ = true;
            place->wake();
            if (overdue) continue;
            return set_reliable_until(
                *place, (std::min)(place->reliable_until_, saturating_add(now, grace_period())));
        }
    }

    void wake_all() {
        for (Place* each = first_; each != nullptr; each = each->behind_) each->wake();
    }

    Place* first_ = nullptr;
    Place* last_ = nullptr;
    WaitReport report_;                                         // shared by all waiters
    TimePoint polled_at_;                                       // when the poll behind report_ ended
    std::optional<TryConstraints> report_is_for_;               // none: all waiters
    std::array<std::optional<TryConstraints>, 2> constraints_;  // without fencing, and with it
    Duration time_for_poll_{0};
    std::size_t polls_ = 0;
    std::int64_t ticket_ = 0;
    bool is_handed_over_ = false;  // see call()
};

}  // namespace kunci::protocol
