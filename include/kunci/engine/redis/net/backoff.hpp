#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace kunci::detail::redis {

/// Exponential backoff between attempts to connect. The delay has jitter, so that clients that lost the
/// server together do not reconnect together. Not thread-safe.
class Backoff {
  public:
    static constexpr Duration shortest = std::chrono::milliseconds{10};
    static constexpr Duration longest = std::chrono::milliseconds{250};

    Backoff() = default;
    Backoff(Duration first, Duration most) : first_{first}, most_{most} {}

    /// The earliest time for the next attempt.
    [[nodiscard]] TimePoint retry_at() const noexcept { return retry_at_; }

    /// Records a failure. The delay counts from `at`: the time when the failure was detected, or the start of
    /// an attempt that was itself slow.
    void failed(TimePoint at) {
        retry_at_ = saturating_add(at, delay_ - jitter_.up_to(delay_ / 2));
        delay_ = std::min(delay_ * 2, most_);
    }

    void succeeded() noexcept {
        delay_ = first_;
        retry_at_ = TimePoint::min();
    }

  private:
    Duration first_ = shortest;
    Duration most_ = longest;
    Duration delay_ = first_;
    TimePoint retry_at_ = TimePoint::min();
    // The jitter need not be secret. The clock gives each client a different seed.
    Jitter jitter_{static_cast<std::uint64_t>(SteadyClock::now().time_since_epoch().count())};
};

}  // namespace kunci::detail::redis
