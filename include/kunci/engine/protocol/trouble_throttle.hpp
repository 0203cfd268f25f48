#pragma once

#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <optional>

namespace kunci::protocol {

/// Decides which failures of a long wait to report. The first failure is reported. An error that differs from
/// the last reported one is reported after at least one second. The same error is reported again every ten
/// seconds.
class TroubleThrottle {
  public:
    static constexpr Duration shortest = std::chrono::seconds{1};
    static constexpr Duration longest = std::chrono::seconds{10};

    /// Returns whether to report this failure. If so, marks it as reported.
    [[nodiscard]] bool is_news(Errc code, TimePoint now) {
        const Duration silence = reported_ ? saturating_until(reported_at_, now) : (Duration::max)();
        if (silence < (reported_ == code ? longest : shortest)) return false;
        reported_ = code;
        reported_at_ = now;
        return true;
    }

  private:
    std::optional<Errc> reported_;
    TimePoint reported_at_;
};

}  // namespace kunci::protocol
