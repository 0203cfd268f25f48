#pragma once

#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

namespace kunci::protocol {

/// Makes the first waiter poll faster while clients outside the queue take the lock again and again. Value type.
///
/// Such a client may ask again right after its release. The lock is then free for one round trip, and only a poll
/// in that instant wins it back for the queue.
class Barging {
  public:
    /// Call after each poll. `holder`: a digest of its token; 0 unless the waiter is first and expects no message.
    void note(std::int64_t holder, TimePoint now) {
        const std::int64_t before = std::exchange(holder_, holder);
        if (holder == 0 || now - changed_at_ > longest_tenure) changes_ = 0;
        if (holder == 0 || before == 0 || holder == before) return;
        changes_ = (std::min)(changes_ + 1, most_changes);
        changed_at_ = now;
    }

    /// From the second new holder on, each one cuts the pause to a sixteenth.
    [[nodiscard]] Duration shortened(Duration pause) const {
        if (changes_ < 2) return pause;
        return std::clamp(pause / (1 << 4 * (changes_ - 1)), (std::min)(pause, shortest_pause), pause);
    }

  private:
    // Polling through a longer one would cost the server too much.
    static constexpr Duration longest_tenure = std::chrono::seconds{5};
    static constexpr Duration shortest_pause = std::chrono::microseconds{50};
    static constexpr int most_changes = 5;

    std::int64_t holder_ = 0;
    int changes_ = 0;
    TimePoint changed_at_;
};

}  // namespace kunci::protocol
