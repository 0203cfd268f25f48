#pragma once

#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <optional>

namespace kunci::protocol {

/// Which failures of a long wait are worth telling: the first, one that is another than the last told, and the same
/// again every ten seconds; but never more than one a second.
class TroubleThrottle {
  public:
    static constexpr Duration shortest = std::chrono::seconds{1};
    static constexpr Duration longest = std::chrono::seconds{10};

    /// Whether to tell this failure. Then it counts as told.
    [[nodiscard]] bool is_news(Errc code, TimePoint now) {
        const Duration silence = told_ ? saturating_until(told_at_, now) : (Duration::max)();
        if (silence < (told_ == code ? longest : shortest)) return false;
        told_ = code;
        told_at_ = now;
        return true;
    }

  private:
    std::optional<Errc> told_;
    TimePoint told_at_;
};

}  // namespace kunci::protocol
