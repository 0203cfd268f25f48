#pragma once

#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <utility>

namespace kunci::protocol {

/// How long a waiter expects its next poll to take. Value type.
class PollTime {
  public:
    /// An estimate is twice the time of a poll, plus this margin.
    static constexpr Duration margin = std::chrono::milliseconds{1};

    void note(Duration estimate) {
        const Duration before = std::exchange(last_, estimate);
        least_ =
            (std::min)(estimate, std::exchange(is_first_, false) ? RetryPolicy::shortest_first_try : before);
    }

    [[nodiscard]] Duration last() const { return last_; }
    /// The smaller of the last two estimates. One slow poll must not end the polling long before the wait.
    [[nodiscard]] Duration least() const { return least_; }

  private:
    Duration last_ = margin;
    Duration least_ = margin;
    bool is_first_ = true;
};

}  // namespace kunci::protocol
