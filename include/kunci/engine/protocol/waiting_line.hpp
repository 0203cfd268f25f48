#pragma once

#include <kunci/engine/protocol/acquisition.hpp>
#include <kunci/engine/protocol/lease_terms.hpp>
#include <kunci/engine/protocol/try_constraints.hpp>
#include <kunci/engine/protocol/wait_report.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <optional>
#include <utility>

namespace kunci::protocol {

/// Those of one process who wait for one lock, in the order of their arrival: who of them looks at it, when, and what all
/// of them know by that. No clock, no thread, no I/O. Not thread-safe.
///
/// The oldest looks for all, and a later one only if none before him looks at least as often as he wants to, or if the lock
/// may be his own. Nobody relies on who cannot look: the next one takes over when there is no time left for a look before
/// the end of a wait, and when a look does not come to its end. He keeps to the pace of the one before, so the number of
/// looks does not depend on that of the waiters.
///
/// A failure that may come from the options of one waiter is told only to waiters with the same `TryConstraints`. The others do not rely on
/// those.
class WaitingLine {
  public:
    /// The place of one waiter.
    class Place {
      public:
        /// `terms` outlives this.
        Place(Duration retry_interval, const LeaseTerms& terms)
            : retry_interval_{retry_interval}, terms_{terms} {}
        Place(const Place&) = delete;
        Place& operator=(const Place&) = delete;

        /// Has `brief` called for him soon. It must not call the line.
        virtual void wake() noexcept = 0;

      protected:
        ~Place() = default;

      private:
        friend class WaitingLine;

        /// Whether he relies on others. Then he will be woken when he cannot any more, and so is as good as one who looks.
        [[nodiscard]] bool rests() const { return reliable_until_ == (TimePoint::max)(); }
        /// Whether he should have looked, and has found nothing yet.
        [[nodiscard]] bool hangs(TimePoint now) const {
            return reliable_until_ <= now && reliable_until_ != (TimePoint::min)();
        }

        const Duration retry_interval_;
        const LeaseTerms& terms_;
        Place* before_ = nullptr;
        Place* behind_ = nullptr;
        std::size_t looks_known_ = 0;
        // So long those behind him need not look; min: he has no time for a look any more.
        TimePoint reliable_until_ = (TimePoint::max)();
        bool called_ = false;   // to look at once
        bool answers_ = false;  // he looks for that reason, and it is not known yet what he finds
    };

    [[nodiscard]] bool empty() const { return first_ == nullptr; }

    /// Whether somebody waits here in the hope of getting the lock: what is hopeless they tell their callers just now.
    [[nodiscard]] bool has_hope() const {
        return !empty() && (report_.refused() || !report_.verdict().permanent);
    }

    /// Takes the last place, for a waiter who has looked himself, or who has not if `has_hope()`. The place stays where it
    /// is until it leaves.
    void join(Place& place) {
        place.looks_known_ = looks_;
        place.reliable_until_ = (TimePoint::max)();
        place.called_ = place.answers_ = false;
        place.behind_ = nullptr;
        place.before_ = last_;
        (last_ != nullptr ? last_->behind_ : first_) = &place;
        last_ = &place;
    }

    /// Lets a waiter know how things stand who has not looked himself. If nobody has for a while, the lock may be free.
    void welcome(Acquisition& acquisition, TimePoint now) {
        if (report_concerns(acquisition.terms())) acquisition.hear(report_, 0, time_for_look_);
        if (saturating_add(looked_at_, patience()) <= now) call(now);
    }

    /// Gives up the place, whatever the reason.
    void leave(Place& place, TimePoint now) {
        (place.before_ != nullptr ? place.before_->behind_ : first_) = place.behind_;
        (place.behind_ != nullptr ? place.behind_->before_ : last_) = place.before_;
        wake_behind(place);
        if (place.called_ || place.answers_) call(now);
    }

    /// What a waiter has found by a look of his own.
    void note(Place& place, const PollResult& look) {
        // The time that the holder's key had left counts from the look that has told it.
        if (report_.note(look.state, look.verdict, false)) {
            looked_at_ = look.at;
            report_is_for_ = look.constraints;
        }
        note_constraints(place, look);
        time_for_look_ = look.time_for_next;
        ++looks_;
        ++place.looks_known_;
        place.answers_ = false;
        rely_on(place, saturating_add(look.at, patience()));  // he plans his next look right now
        if (!has_hope()) wake_all();
    }

    /// The lock may have been released just now: the oldest is to look at once.
    void call(TimePoint now) { call(first_, now); }

    /// Tells a waiter what the others have found since, and when he has to look himself. For each time that he wakes.
    void brief(Place& place, Acquisition& acquisition, TimePoint now) {
        const std::size_t news = looks_ - std::exchange(place.looks_known_, looks_);
        if (news > 0 && report_concerns(place.terms_)) acquisition.hear(report_, news, time_for_look_);
        const Others others = others_for(place, now);
        const bool called = std::exchange(place.called_, false);
        if (!called && !acquisition.may_own_it() && others.look_until > now) {
            acquisition.leave_looking_to_others(others.look_until);
            return rely_on(place, (TimePoint::max)());
        }
        if (called || (place.rests() && others.hanging > 0)) {
            acquisition.look_at(now);
        } else if (place.rests()) {
            acquisition.take_over_looking(looked_at_, now);
        } else {
            acquisition.look_at(
                (std::max)(now, acquisition.wake_at()));  // as planned, if there is still time
        }
        const auto next = acquisition.looks_at();
        rely_on(place, next ? saturating_add(*next, (others.hanging + 1) * patience()) : (TimePoint::min)());
        if (!called) return;
        place.answers_ = next && *next <= now;
        if (!place.answers_) call(place.behind_, now);
    }

  private:
    // A look that takes no longer is nothing unusual.
    static constexpr Duration shortest_patience = std::chrono::milliseconds{50};

    /// What those before a waiter do for him.
    struct Others {
        TimePoint look_until = (TimePoint::min)();  ///< So long he need not look.
        int hanging = 0;  ///< How many of them hang: each new look gets more time than the last.
    };

    /// How long after the beginning of a look the next one begins if it has not ended.
    [[nodiscard]] Duration patience() const { return (std::max)(shortest_patience, time_for_look_); }

    [[nodiscard]] bool report_concerns(const LeaseTerms& terms) const {
        return !report_is_for_ || report_is_for_->concerns(terms);
    }

    [[nodiscard]] bool is_constrained(const Place& place) const {
        return std::ranges::any_of(constraints_,
                                   [&](const auto& each) { return each && each->concerns(place.terms_); });
    }

    /// A handicap lasts until a waiter that has it looks without failing by it.
    void note_constraints(const Place& place, const PollResult& look) {
        if (look.constraints.has_value() == is_constrained(place)) return;
        constraints_[place.terms_.fencing ? 1 : 0] = look.constraints;
        wake_all();
    }

    /// Only who looks at least as often as he wants to does it for him, too.
    [[nodiscard]] Others others_for(const Place& place, TimePoint now) const {
        Others others;
        for (const Place* each = place.before_; each != nullptr; each = each->before_) {
            if (each->retry_interval_ > place.retry_interval_) continue;
            if (is_constrained(*each) && !is_constrained(place)) continue;
            others.look_until = (std::max)(others.look_until, each->reliable_until_);
            if (each->rests()) break;
            if (each->hangs(now)) ++others.hanging;
        }
        return others;
    }

    /// Those behind him may rely on him until then.
    void rely_on(Place& place, TimePoint until) {
        const TimePoint before = std::exchange(place.reliable_until_, until);
        if (saturating_add(until, patience()) < before) wake_behind(place);
    }

    /// Has those plan anew who relied on him, and who will not be woken by one of them.
    void wake_behind(const Place& place) const {
        const Place* woken = nullptr;
        for (Place* each = place.behind_; each != nullptr; each = each->behind_) {
            if (!each->rests()) continue;
            if (woken != nullptr && woken->retry_interval_ <= each->retry_interval_) continue;
            each->wake();
            if (is_constrained(*each) && !is_constrained(place)) continue;  // others do not rely on it
            woken = each;
            if (each->retry_interval_ <= place.retry_interval_) return;
        }
    }

    /// Calls the first, from `place` on, of whom it is not known that he hangs.
    void call(Place* place, TimePoint now) {
        for (; place != nullptr; place = place->behind_) {
            const bool hangs = place->hangs(now);
            place->called_ = true;
            place->wake();
            if (hangs) continue;
            return rely_on(*place, (std::min)(place->reliable_until_, saturating_add(now, patience())));
        }
    }

    void wake_all() {
        for (Place* each = first_; each != nullptr; each = each->behind_) each->wake();
    }

    Place* first_ = nullptr;
    Place* last_ = nullptr;
    WaitReport report_;                                         // as all of them would tell it
    TimePoint looked_at_;                                       // when that was heard
    std::optional<TryConstraints> report_is_for_;               // none: all waiters
    std::array<std::optional<TryConstraints>, 2> constraints_;  // without fencing, and with it
    Duration time_for_look_{0};
    std::size_t looks_ = 0;
};

}  // namespace kunci::protocol
