#pragma once

#include <kunci/time.hpp>

#include <sched.h>

#include <atomic>
#include <chrono>

namespace kunci::detail::redis {

/// Yields the processor as long as yielding is cheap. Thread-safe.
///
/// With many concurrent callers a yield pays off. Their commands go out in one write. The reply has often
/// arrived when this thread runs again, which is cheaper than a sleep and a wake-up. On a machine that is
/// busy with other work, a yield costs a whole time slice. The class then yields only occasionally.
class AdaptiveYield {
  public:
    void yield() noexcept {
        const TimePoint before = SteadyClock::now();
        if (before.time_since_epoch() < not_before_.load(std::memory_order_relaxed)) return;
        ::sched_yield();
        const TimePoint after = SteadyClock::now();
        // Threads may overwrite each other's updates. That is acceptable for a heuristic.
        const int share = slow_share_.load(std::memory_order_relaxed);
        const bool slow = after - before >= time_slice;
        slow_share_.store(share + ((slow ? whole : 0) - share) / window, std::memory_order_relaxed);
        if (share < whole / 3) return;
        not_before_.store((after + 100 * (after - before)).time_since_epoch(), std::memory_order_relaxed);
    }

  private:
    /// A yield that takes this long is slow: a hundred callers can all run in less time.
    static constexpr Duration time_slice = std::chrono::milliseconds{1};
    static constexpr int whole = 1 << 20;
    /// The moving average covers about this many yields. It is large because a single stall of the machine
    /// slows all callers at once, and predicts nothing.
    static constexpr int window = 256;

    // Relaxed: these only decide whether a thread yields. No other memory depends on them.
    std::atomic<int> slow_share_{0};  // the share of slow yields among the recent ones; `whole` means all
    std::atomic<Duration> not_before_{Duration::zero()};
};

}  // namespace kunci::detail::redis
