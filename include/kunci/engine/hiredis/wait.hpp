#pragma once

#include <kunci/time.hpp>

#include <errno.h>
#include <poll.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <stop_token>

namespace kunci::hiredis_detail {

/// Until when a call waits, whatever it waits for: its deadline, or a request to stop, whichever comes first.
/// A value; the stop token outlives it.
class Limit {
  public:
    Limit(Deadline deadline, const std::stop_token* stop = nullptr) noexcept  // NOLINT: implicit
        : deadline_{deadline}, stop_{stop != nullptr && stop->stop_possible() ? stop : nullptr} {}

    [[nodiscard]] Deadline deadline() const noexcept { return deadline_; }
    /// Null if nobody can request a stop.
    [[nodiscard]] const std::stop_token* stop() const noexcept { return stop_; }
    [[nodiscard]] bool is_stopped() const noexcept { return stop_ != nullptr && stop_->stop_requested(); }
    [[nodiscard]] bool has_passed(TimePoint now) const noexcept { return now >= deadline_ || is_stopped(); }

    /// The same, but `deadline` at the latest.
    [[nodiscard]] Limit or_at(Deadline deadline) const noexcept {
        return {(std::min)(deadline_, deadline), stop_};
    }

    /// The same, but no longer than that part of the time from now to `end`.
    [[nodiscard]] Limit or_after_part(Deadline end, std::size_t parts) const noexcept {
        const TimePoint now = SteadyClock::now();
        return or_at(saturating_add(
            now, saturating_until(now, (std::min)(end, deadline_)) / static_cast<Duration::rep>(parts)));
    }

    /// How long to sleep on descriptors. At most a second, since the kernel's clock for that stands still during suspend and
    /// the deadline's does not; and since the kernel does not hear of a stop request, less where there may be one.
    [[nodiscard]] Duration longest_sleep(TimePoint now) const {
        if (is_stopped()) return Duration::zero();
        constexpr Duration longest = std::chrono::seconds{1};
        constexpr Duration longest_without_wakeup = std::chrono::milliseconds{20};
        return (std::min)(saturating_until(now, deadline_),
                          stop_ == nullptr ? longest : longest_without_wakeup);
    }
    /// The same for poll(): rounded up, since rounding down would spin through the last millisecond.
    [[nodiscard]] int poll_timeout(TimePoint now) const {
        return static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(longest_sleep(now)).count());
    }

  private:
    Deadline deadline_;
    const std::stop_token* stop_;
};

/// Waits until the descriptor has one of the events, and returns those that it has (an error or a hang-up is one, too:
/// the next call on it then tells more). 0 if the limit came first; it looks at least once, however late it is.
[[nodiscard]] inline short wait_ready(int fd, short events, const Limit& limit) {
    for (TimePoint now = SteadyClock::now(); true;) {
        pollfd interest{fd, events, 0};
        if (::poll(&interest, 1, limit.poll_timeout(now)) > 0) return interest.revents;
        now = SteadyClock::now();
        if (limit.has_passed(now)) return 0;
    }
}

/// Waits until one of two descriptors has something to read, or the limit comes. -1 stands for none.
inline void wait_for_either(int one, int other, const Limit& limit) {
    for (TimePoint now = SteadyClock::now(); true;) {
        std::array<pollfd, 2> interests{pollfd{one, POLLIN, 0}, pollfd{other, POLLIN, 0}};
        if (::poll(interests.data(), interests.size(), limit.poll_timeout(now)) > 0) return;
        now = SteadyClock::now();
        if (limit.has_passed(now)) return;
    }
}

/// Whether the descriptor has one of the events now.
[[nodiscard]] inline bool is_ready(int fd, short events) {
    return wait_ready(fd, events, (TimePoint::min)()) != 0;
}

}  // namespace kunci::hiredis_detail
