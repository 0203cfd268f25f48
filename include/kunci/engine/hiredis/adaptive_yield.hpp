#pragma once

#include <kunci/time.hpp>

#include <sched.h>

#include <atomic>
#include <chrono>

namespace kunci::hiredis_detail {

/// Lets other threads run first, where that pays. In a crowd of callers it does: what they have to say goes out in one
/// piece, and a reply is often there by the time it is this thread's turn again, which costs less than to sleep and be
/// woken. On a machine that is busy with other work it costs a time slice of that: then it is only tried now and then.
/// Thread-safe.
class AdaptiveYield {
  public:
    void yield() noexcept {
        const TimePoint before = SteadyClock::now();
        if (before.time_since_epoch() < not_before_.load(std::memory_order_relaxed)) return;
        ::sched_yield();
        const TimePoint after = SteadyClock::now();
        // Threads may spoil each other's sum: it is a rule of thumb.
        const int share = slow_share_.load(std::memory_order_relaxed);
        const bool slow = after - before >= time_slice;
        slow_share_.store(share + ((slow ? whole : 0) - share) / window, std::memory_order_relaxed);
        if (share < whole / 3) return;
        not_before_.store((after + 100 * (after - before)).time_since_epoch(), std::memory_order_relaxed);
    }

  private:
    /// More than a hundred callers need for their turns.
    static constexpr Duration time_slice = std::chrono::milliseconds{1};
    static constexpr int whole = 1 << 20;
    /// So many of the last times count. One standstill of the machine is felt by all callers at once, and says nothing.
    static constexpr int window = 256;

    std::atomic<int> slow_share_{0};  // of the last times, in parts of `whole`
    std::atomic<Duration> not_before_{Duration::zero()};
};

}  // namespace kunci::hiredis_detail
