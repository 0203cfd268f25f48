#pragma once

#include <kunci/time.hpp>

#include "witness.hpp"

#include <signal.h>
#include <sys/types.h>
#include <sys/wait.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <vector>

namespace kunci::command {

/// Decides which of the signals that kunci received are passed on to the command. It drops those that the
/// command has received too, because many programs take a second signal as an order to abort at once.
///
/// systemd signals kunci first, and the other processes of the unit just after. So each signal is held back
/// for a moment, to see whether it also reaches the `Witness`.
class SignalFilter {
  public:
    static constexpr std::chrono::milliseconds delay{250};

    struct Verdict {
        int signal;
        bool is_heard;  ///< Every process has received it, so it must not be passed on.
    };

    [[nodiscard]] Witness& witness() { return witness_; }

    /// Holds back a signal that another process has sent to kunci.
    void add(int signal, TimePoint now) {
        const bool has_witness = witness_.process() != 0 || now < heard_.until;
        held_.push_back({signal, Witness::can_hear(signal) && has_witness ? now + delay : now});
    }

    [[nodiscard]] bool holds_any() const { return !held_.empty(); }

    /// Takes the wait status of the witness.
    void witness_has_ended(int status, TimePoint now) {
        witness_.forget();
        if (!WIFSIGNALED(status)) return;              // a new one would fail too
        heard_ = {WTERMSIG(status), now + 2 * delay};  // kunci may report the same signal later
        replace_at_ = now + delay;  // systemd signals each new process that it finds while it stops a unit
    }

    /// Returns the next signal that is decided, if there is one.
    [[nodiscard]] std::optional<Verdict> next(TimePoint now) {
        if (now >= replace_at_) {
            replace_at_ = TimePoint::max();
            witness_.start();
        }
        const auto is_heard = [&](const Held& each) {
            return each.signal == heard_.signal && now < heard_.until;
        };
        const auto is_due = [now](const Held& each) { return each.until <= now; };
        auto found = std::ranges::find_if(held_, is_heard);
        if (found == held_.end()) found = std::ranges::find_if(held_, is_due);
        if (found == held_.end()) return std::nullopt;
        const Verdict verdict{found->signal, is_heard(*found)};
        held_.erase(found);
        // With SendSIGHUP=yes, systemd sends that right behind SIGTERM. The witness can die only once.
        if (verdict.is_heard) heard_.signal = verdict.signal == SIGTERM ? SIGHUP : 0;
        return verdict;
    }

    /// Returns when `next` has to be called again.
    [[nodiscard]] TimePoint next_wakeup() const {
        TimePoint next = replace_at_;
        for (const Held& each : held_) next = std::min(next, each.until);
        return next;
    }

  private:
    struct Held {
        int signal = 0;
        TimePoint until = {};
    };

    Witness witness_;
    std::vector<Held> held_;
    Held heard_;
    TimePoint replace_at_ = TimePoint::max();
};

}  // namespace kunci::command
