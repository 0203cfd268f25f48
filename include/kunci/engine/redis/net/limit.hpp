#pragma once

#include <kunci/detail/os/condition_variable.hpp>
#include <kunci/time.hpp>

#include <poll.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <mutex>
#include <span>
#include <stop_token>

namespace kunci::detail::redis {

/// The end of any wait within a call: its deadline or a stop request, whichever comes first. Value type. The
/// stop token must outlive it.
class Limit {
  public:
    /// A stop must take effect within 50 ms. With shorter sleeps, a thousand clients that await a slow server
    /// keep their machine overloaded.
    static constexpr Duration longest_without_wakeup = std::chrono::milliseconds{40};

    Limit(Deadline deadline, const std::stop_token* stop = nullptr) noexcept  // NOLINT: implicit
        : deadline_{deadline}, stop_{stop != nullptr && stop->stop_possible() ? stop : nullptr} {}

    [[nodiscard]] Deadline deadline() const noexcept { return deadline_; }
    /// Null if no stop can be requested.
    [[nodiscard]] const std::stop_token* stop() const noexcept { return stop_; }
    [[nodiscard]] bool is_stopped() const noexcept { return stop_ != nullptr && stop_->stop_requested(); }
    [[nodiscard]] bool has_passed(TimePoint now) const noexcept { return now >= deadline_ || is_stopped(); }

    /// Returns this limit, but with `deadline` if that is earlier.
    [[nodiscard]] Limit or_at(Deadline deadline) const noexcept {
        return {std::min(deadline_, deadline), stop_};
    }

    /// Returns this limit, shortened to 1/`parts` of the time until `end` or its own deadline, whichever is
    /// earlier.
    [[nodiscard]] Limit or_after_part(Deadline end, std::size_t parts) const noexcept {
        const TimePoint now = SteadyClock::now();
        return or_at(saturating_add(
            now, saturating_until(now, std::min(end, deadline_)) / static_cast<Duration::rep>(parts)));
    }

    /// The longest single sleep on descriptors. It is at most a second, because the kernel's timer stops
    /// during suspend and the deadline's clock does not. It is shorter with a stop token, because a stop
    /// request does not wake the sleep.
    [[nodiscard]] Duration longest_sleep(TimePoint now) const {
        if (is_stopped()) return Duration::zero();
        constexpr Duration longest = std::chrono::seconds{1};
        return std::min(saturating_until(now, deadline_),
                        stop_ == nullptr ? longest : longest_without_wakeup);
    }
    /// `longest_sleep()` in milliseconds, for poll(). Rounds up: rounding down would spin through the last
    /// millisecond.
    [[nodiscard]] int poll_timeout(TimePoint now) const {
        return static_cast<int>(std::chrono::ceil<std::chrono::milliseconds>(longest_sleep(now)).count());
    }

  private:
    Deadline deadline_;
    const std::stop_token* stop_;
};

/// Waits until the descriptor has one of the events, and returns its events. An error or a hang-up counts as
/// an event; the next call on the descriptor reports the details. Returns 0 if the limit passes first. Polls
/// once even if the limit has already passed.
[[nodiscard]] inline short wait_ready(int fd, short events, const Limit& limit) {
    for (TimePoint now = SteadyClock::now(); true;) {
        pollfd interest{fd, events, 0};
        if (::poll(&interest, 1, limit.poll_timeout(now)) > 0) return interest.revents;
        now = SteadyClock::now();
        if (limit.has_passed(now)) return 0;
    }
}

/// Like `wait_ready`, for several descriptors. Sets all `revents`.
inline void wait_for_any(std::span<pollfd> interests, const Limit& limit) {
    for (TimePoint now = SteadyClock::now(); true;) {
        if (::poll(interests.data(), static_cast<nfds_t>(interests.size()), limit.poll_timeout(now)) > 0)
            return;
        now = SteadyClock::now();
        if (limit.has_passed(now)) return;
    }
}

/// Waits until one of two descriptors is readable, or the limit passes. A descriptor of -1 is ignored.
inline void wait_for_either(int one, int other, const Limit& limit) {
    std::array<pollfd, 2> interests{pollfd{one, POLLIN, 0}, pollfd{other, POLLIN, 0}};
    wait_for_any({interests.data(), interests.size()}, limit);
}

/// Waits until a descriptor has an event, and sets all `revents`. Returns false if `until` passes first. Polls
/// once even if it has already passed. It does not wake to read the clock, so a suspend makes it late.
[[nodiscard]] inline bool wait_idly(std::span<pollfd> interests, Deadline until) {
    constexpr Duration longest = std::chrono::hours{1};  // the timeout must fit into an int
    for (TimePoint now = SteadyClock::now(); true;) {
        const auto left =
            std::chrono::ceil<std::chrono::milliseconds>(std::min(saturating_until(now, until), longest));
        if (::poll(interests.data(), static_cast<nfds_t>(interests.size()), static_cast<int>(left.count())) >
            0)
            return true;
        now = SteadyClock::now();
        if (now >= until) return false;
    }
}

/// Sleeps once, until `condition` is notified or for `limit.longest_sleep()`. The caller checks the limit.
inline void sleep_on(os::ConditionVariable& condition, std::unique_lock<std::mutex>& lock,
                     const Limit& limit) {
    condition.wait_for(lock, std::chrono::milliseconds{limit.poll_timeout(SteadyClock::now())});
}

}  // namespace kunci::detail::redis
