#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <utility>

namespace kunci::protocol {

/// How long to wait before a node is asked again for a release that should reach its end: twice as long each time, up
/// to one operation timeout, at most a second; soon again when an outage begins or ends, since what it has held up
/// comes now.
class ReleaseBackoff {
  public:
    static constexpr Duration shortest = std::chrono::milliseconds{50};
    static constexpr Duration longest = std::chrono::seconds{1};
    /// A command that has not come to a server by now never will: kernels give up on a silent link after a minute, and what
    /// a server has received it executes before long. Counted from the first answer, which shows that it is at work.
    static constexpr Duration latest_arrival = std::chrono::seconds{90};

    void restart() { *this = {}; }

    /// Whether the release has its answer, and is asked for again only in case of a late acquire.
    [[nodiscard]] bool echoing() const { return echoing_; }

    /// When there is nothing more to ask for.
    [[nodiscard]] TimePoint ends_at() const { return ends_at_; }

    /// `answered`: whether the last release was.
    [[nodiscard]] Duration next(bool answered, TimePoint now, Duration operation_timeout) {
        if (answered != std::exchange(echoing_, answered)) {
            pause_ = shortest;
            ends_at_ = answered ? saturating_add(now, latest_arrival) : (TimePoint::max)();
        }
        const Duration most = std::clamp(operation_timeout, shortest, longest);
        return std::exchange(pause_, (std::min)(pause_ * 2, most));
    }

  private:
    Duration pause_ = shortest;
    TimePoint ends_at_ = (TimePoint::max)();
    bool echoing_ = false;
};

}  // namespace kunci::protocol
