#pragma once

#include <kunci/engine/protocol/lease_states.hpp>
#include <kunci/engine/protocol/verdict.hpp>
#include <kunci/error.hpp>

#include <algorithm>
#include <cstddef>

namespace kunci::protocol {

/// What a wait that ends without the lock has to tell: of all that its tries have heard, what explains it. A value.
///
/// The last try that learnt something stands. A try that was cut off by the end of the wait has learnt nothing about
/// the server, since it was the caller who had no more time, and neither has one that could not be sent in time: they
/// never replace what was heard before. What such a try may have left on the server is not the matter here.
class WaitReport {
  public:
    /// Notes how a try ended. `cut_off`: its deadline was that of the wait, came first, and nothing was heard. Returns
    /// whether it has learnt something.
    bool note(LeaseTry state, const Verdict& verdict, bool cut_off) {
        cut_off_ = cut_off;
        const bool learnt = !cut_off && verdict.code != Errc::not_sent_in_time;
        if (learnt || times_ == 0) stand(state == LeaseTry::refused, verdict, 1);
        return learnt;
    }

    /// Takes over what others know, of whose looks `looks` are news. Without any news it still tells how things stand,
    /// until somebody learns more, but counts for nothing: it may be older than this wait.
    void hear(const WaitReport& others, std::size_t looks) {
        if (looks > others.times_) times_ = 0;  // they heard something else in between
        cut_off_ = false;
        stand(others.refused_, others.verdict_, (std::min)(looks, others.times_));
    }

    /// Whether the lock was found taken; otherwise it could not be asked for.
    [[nodiscard]] bool refused() const { return refused_; }
    [[nodiscard]] const Verdict& verdict() const { return verdict_; }
    /// How many tries in a row have heard the same, as far as they learnt something. 0: nothing was heard in this wait.
    [[nodiscard]] std::size_t times() const { return times_; }
    /// Whether the last try was cut off by the end of the wait.
    [[nodiscard]] bool last_was_cut_off() const { return cut_off_; }

  private:
    void stand(bool refused, const Verdict& verdict, std::size_t times) {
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

}  // namespace kunci::protocol
