#pragma once

#include <kunci/detail/jitter.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace kunci::hiredis_detail {

/// How long to leave a server alone that could not be connected to: longer after each failure, and never for
/// exactly the same time, so that clients that lost it together do not return together. One thread at a time.
class Backoff {
  public:
    static constexpr Duration shortest = std::chrono::milliseconds{10};
    static constexpr Duration longest = std::chrono::milliseconds{250};

    /// No attempt before this instant.
    [[nodiscard]] TimePoint retry_at() const noexcept { return retry_at_; }

    /// `at`: when it was known, or when an attempt began that took a while of its own.
    void failed(TimePoint at) {
        retry_at_ = saturating_add(at, delay_ - jitter_.up_to(delay_ / 2));
        delay_ = (std::min)(delay_ * 2, longest);
    }

    void succeeded() noexcept {
        delay_ = shortest;
        retry_at_ = (TimePoint::min)();
    }

  private:
    Duration delay_ = shortest;
    TimePoint retry_at_ = (TimePoint::min)();
    // Nothing depends on these numbers being secret; the clock tells the clients apart.
    detail::Jitter jitter_{static_cast<std::uint64_t>(SteadyClock::now().time_since_epoch().count())};
};

}  // namespace kunci::hiredis_detail
