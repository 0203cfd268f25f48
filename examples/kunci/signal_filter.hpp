#pragma once

#include <kunci/time.hpp>

#include "witness.hpp"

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
    [[nodiscard]] Witness& witness() { return witness_; }

    /// Holds back a signal that another process has sent to kunci. A repetition within the delay is dropped.
    void add(int signal, TimePoint now) {
        if (std::ranges::count(held_, signal, &Held::signal) > 0) return;
        const bool may_be_heard = Witness::can_hear(signal) && witness_.process() != 0;
        held_.push_back({signal, may_be_heard ? now + delay : now});
    }

    /// Takes the wait status of the witness.
    void witness_has_ended(int status, TimePoint now) {
        witness_.forget();
        if (!WIFSIGNALED(status)) return;  // a new one would fail too
        heard_ = {WTERMSIG(status), now + memory};
        replace_at_ = now + delay;  // systemd signals each new process that it finds while it stops a unit
    }

    /// Returns the next signal to pass on now, if there is one.
    [[nodiscard]] std::optional<int> next(TimePoint now) {
        if (now >= replace_at_) {
            replace_at_ = (TimePoint::max)();
            witness_.start();
        }
        const auto is_heard = [&](const Held& each) {
            return each.signal == heard_.signal && now < heard_.until;
        };
        if (std::erase_if(held_, is_heard) > 0) heard_ = {};
        const auto due = std::ranges::find_if(held_, [now](const Held& each) { return each.until <= now; });
        if (due == held_.end()) return std::nullopt;
        const int signal = due->signal;
        held_.erase(due);
        return signal;
    }

    /// Returns when `next` has to be called again.
    [[nodiscard]] TimePoint next_wakeup() const {
        TimePoint next = replace_at_;
        for (const Held& each : held_) next = (std::min)(next, each.until);
        return next;
    }

  private:
    struct Held {
        int signal = 0;
        TimePoint until = {};
    };

    static constexpr std::chrono::milliseconds delay{250};
    /// The witness may die before kunci reports the same signal.
    static constexpr std::chrono::seconds memory{1};

    Witness witness_;
    std::vector<Held> held_;
    Held heard_;
    TimePoint replace_at_ = (TimePoint::max)();
};

}  // namespace kunci::command
