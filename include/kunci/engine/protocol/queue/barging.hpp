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
///
/// A holder that rewrites its value looks the same, and there is no such instant. So fast polls that fail are
/// followed by a rest, which grows to 64 times their duration.
class Barging {
  public:
    /// Call after each poll. `holder`: a digest of its token; 0 unless the waiter is first and expects no message.
    void note(std::int64_t holder, TimePoint now) {
        const std::int64_t before = std::exchange(holder_, holder);
        if (holder == 0 || now - changed_at_ > longest_tenure) changes_ = 0;
        if (holder == 0 || before == 0 || holder == before || now < rests_until_) return;
        if (++changes_ == 1) began_at_ = now;
        changed_at_ = now;
        if (changes_ < fewest_changes || now - began_at_ < shortest_hunt) return;
        changes_ = 0;
        rests_until_ = saturating_add(now, (now - began_at_) * rest_factor_);
        rest_factor_ = (std::min)(8 * rest_factor_, 64);
    }

    /// From the second new holder on, each one cuts the pause to a sixteenth.
    [[nodiscard]] Duration shortened(Duration pause) const {
        if (changes_ < 2) return pause;
        return std::clamp(pause / (1 << 4 * (std::min)(changes_ - 1, 4)), (std::min)(pause, shortest_pause),
                          pause);
    }

  private:
    // Polling through a longer one would cost the server too much.
    static constexpr Duration longest_tenure = std::chrono::seconds{5};
    static constexpr Duration shortest_pause = std::chrono::microseconds{50};
    // It rests only after both.
    static constexpr Duration shortest_hunt = std::chrono::seconds{3};
    static constexpr int fewest_changes = 8;

    std::int64_t holder_ = 0;
    int changes_ = 0;
    int rest_factor_ = 1;
    TimePoint began_at_;
    TimePoint changed_at_;
    TimePoint rests_until_ = (TimePoint::min)();
};

}  // namespace kunci::protocol
