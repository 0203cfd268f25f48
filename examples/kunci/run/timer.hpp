#pragma once

#include <kunci/time.hpp>

#include "signals.hpp"

#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace kunci::command {

/// A timer that wakes poll(2) at a deadline. Time that the machine spends suspended counts too.
class Timer {
  public:
    [[nodiscard]] int descriptor() const { return descriptor_.value(); }

    void set(TimePoint at) const {
        constexpr Duration least{1};  // 0 would disarm the timer
        const Duration left =
            std::clamp<Duration>(saturating_until(SteadyClock::now(), at), least, std::chrono::hours{1});
        const auto seconds = std::chrono::floor<std::chrono::seconds>(left);
        const itimerspec when{
            {}, {static_cast<time_t>(seconds.count()), static_cast<long>((left - seconds).count())}};
        ::timerfd_settime(descriptor(), 0, &when, nullptr);
    }
    void clear() const {
        std::uint64_t count = 0;
        [[maybe_unused]] const ssize_t got = ::read(descriptor(), &count, sizeof count);
    }

  private:
    Descriptor descriptor_{::timerfd_create(CLOCK_BOOTTIME, TFD_NONBLOCK | TFD_CLOEXEC), "timerfd_create"};
};

}  // namespace kunci::command
