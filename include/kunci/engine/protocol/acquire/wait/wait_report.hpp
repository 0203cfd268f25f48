#pragma once

#include <kunci/detail/algo.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/node/lease_states.hpp>
#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/node/verdict.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <optional>

namespace kunci::detail::protocol {

/// Explains why a wait ended without the lock. Value type.
///
/// The report holds the result of the last try that learnt something. Two kinds of try learn nothing about
/// the server: one that the end of the wait cut off, and one that could not be sent in time. They never
/// replace a result of this wait. Keys that such a try may have left on the server are not tracked here.
class WaitReport {
  public:
    /// Records how a try ended. Returns whether the try learnt something. `cut_off`: the wait ended before
    /// the try's own timeout, and no reply had come.
    bool note(LeaseTry state, const Verdict& verdict, bool cut_off) {
        cut_off_ = cut_off;
        const bool learnt = !cut_off && verdict.code != Errc::not_sent_in_time;
        if (learnt || times_ == 0) record(state == LeaseTry::refused, verdict, 1);
        return learnt;
    }

    /// Takes over the report of other waiters. `polls`: how many of their polls are new to this waiter. If it
    /// is 0, the report serves until the next result but adds nothing to `times()`: it may be older than this
    /// wait.
    void hear(const WaitReport& others, std::size_t polls) {
        if (polls > others.times_) times_ = 0;  // they had a different result in between
        cut_off_ = false;
        record(others.refused_, others.verdict_, std::min(polls, others.times_));
    }

    /// True if the lock was found taken. False if the request failed.
    [[nodiscard]] bool refused() const { return refused_; }
    /// Whether waiting cannot mend the failure.
    [[nodiscard]] bool is_permanent() const { return !refused_ && verdict_.permanent; }
    /// Whether enough nodes may work once their connections have other credentials. REQUIRES: `is_permanent()`.
    [[nodiscard]] bool new_login_may_mend() const {
        KUNCI_ASSERT(is_permanent());
        if (!verdict_.nodes) return verdict_.login_may_change;
        const auto may_work = [](const Verdict& each) { return !each.permanent || each.login_may_change; };
        return algo::count_if(*verdict_.nodes, may_work) >= quorum_of(verdict_.nodes->size());
    }
    [[nodiscard]] const Verdict& verdict() const { return verdict_; }
    /// How many consecutive tries had this result, not counting those that learnt nothing. 0: this wait has
    /// no result yet.
    [[nodiscard]] std::size_t times() const { return times_; }
    /// Whether the last try was cut off by the end of the wait.
    [[nodiscard]] bool last_was_cut_off() const { return cut_off_; }

  private:
    void record(bool refused, const Verdict& verdict, std::size_t times) {
        const bool same = times_ > 0 && refused == refused_ && (refused || verdict.code == verdict_.code);
        times_ = same ? times_ + times : times;
        refused_ = refused;
        verdict_ = verdict;
    }

    bool refused_ = false;
    Verdict verdict_;
    std::size_t times_ = 0;
    bool cut_off_ = false;
};

/// Decides which failures of a long wait to report: the first, and then one now and then.
class TroubleThrottle {
  public:
    /// Returns whether to report this failure. If so, marks it as reported.
    [[nodiscard]] bool is_news(Errc code, TimePoint now) {
        const Duration silence = reported_ ? saturating_until(reported_at_, now) : Duration::max();
        if (silence < (reported_ == code ? times::between_same_troubles : times::between_other_troubles))
            return false;
        reported_ = code;
        reported_at_ = now;
        return true;
    }

  private:
    std::optional<Errc> reported_;
    TimePoint reported_at_;
};

}  // namespace kunci::detail::protocol
