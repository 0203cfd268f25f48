#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <utility>

namespace kunci::protocol {

/// The backoff between the attempts of a persistent release on one node. The pause doubles each time, up to
/// the operation timeout and at most one second. It is reset when an outage begins or ends, because commands
/// that the outage has delayed arrive then.
class ReleaseBackoff {
  public:
    static constexpr Duration shortest = std::chrono::milliseconds{50};
    static constexpr Duration longest = std::chrono::seconds{1};
    /// A command that has not reached the server after this time never will. Kernels give up on a silent link
    /// after a minute, and a server soon executes what it has received. The time counts from the first reply,
    /// which shows that the server is working.
    static constexpr Duration latest_arrival = std::chrono::seconds{90};

    void restart() { *this = {}; }

    /// Whether the release has been answered, and is repeated only in case an acquire is executed late.
    [[nodiscard]] bool echoing() const { return echoing_; }

    /// When the release no longer needs to be repeated.
    [[nodiscard]] TimePoint ends_at() const { return ends_at_; }

    /// Returns the pause before the next attempt. `answered`: the last attempt got a definite reply.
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
