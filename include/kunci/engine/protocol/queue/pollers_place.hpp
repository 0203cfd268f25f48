#pragma once

#include <kunci/time.hpp>

#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

namespace kunci::protocol {

/// Decides whether a waiter without a subscription asks for a place in the queue. It uses no clock, thread or
/// socket. Not thread-safe.
///
/// It asks once it knows of a queue, or has seen the lock go to somebody else. Until then it only tries the lock.
/// So a waiter that nobody passes over writes nothing, and needs no right to the queue.
class PollersPlace {
  public:
    [[nodiscard]] bool is_wanted() const { return has_reason_ && !paused_until_; }

    void note_queue() { has_reason_ = true; }

    /// Call after each try. `holder`: see `Verdict::holder`.
    void note_holder(std::int64_t holder, TimePoint now) {
        if (paused_until_ && now >= *paused_until_) paused_until_.reset();
        if (holder == 0) return;
        const std::int64_t before = std::exchange(holder_, holder);
        has_reason_ |= before != 0 && before != holder;
    }

    /// Call when the server has given no place, because nobody in the queue listens.
    void note_refusal(TimePoint now) {
        has_reason_ = false;
        paused_until_ = saturating_add(now, std::chrono::milliseconds{500});
    }

    /// Call when the queue cannot be used.
    void note_failure(TimePoint now) { paused_until_ = saturating_add(now, std::chrono::seconds{10}); }

  private:
    bool has_reason_ = false;
    std::int64_t holder_ = 0;
    std::optional<TimePoint> paused_until_;
};

}  // namespace kunci::protocol
