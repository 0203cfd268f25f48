#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/assert.hpp>
#include <kunci/detail/os/futex.hpp>
#include <kunci/engine/redis/client/pending_call.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/waker.hpp>
#include <kunci/time.hpp>

#include <pthread.h>
#include <sched.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <new>
#include <optional>
#include <stop_token>
#include <utility>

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

/// One blocking call. It lives on the stack of the calling thread.
///
/// Requires the client's mutex, except for `is_settled()`, and for `take()` once the call is settled.
class Caller final : public PendingCall {
  public:
    Caller(const Command& command, const Recall* recall, const Limit& limit, TimePoint now)
        : PendingCall{command, recall, limit}, now_{now} {}

    /// The time when the thread last read the clock.
    [[nodiscard]] TimePoint now() const noexcept { return now_; }
    void update_now() noexcept { now_ = SteadyClock::now(); }

    [[nodiscard]] bool is_settled() const noexcept {
        return state_.load(std::memory_order_acquire) == settled;
    }
    /// Returns the outcome. Throws `std::bad_alloc` if there was no memory to store it.
    [[nodiscard]] Outcome take() {
        KUNCI_ASSERT(is_settled());
        if (!outcome()) throw std::bad_alloc{};
        return *std::move(outcome());
    }

    bool notify(ClientLock& lock) noexcept override {
        const std::uint32_t before = mark_notified(state_);
        if (before == asleep) lock.wake_later(&state_);
        return before == asleep || before == about_to_sleep;
    }

    /// Unlocks the mutex and sleeps until the call is notified, settled or late, or until `until`. Locks the
    /// mutex again unless the call is settled on wake-up. Notices a `pthread_cancel` within a second.
    /// If `yielder` is not null, the thread yields before it sleeps. Pass one when the pipeline is contended.
    void sleep(ClientLock& lock, Deadline until, AdaptiveYield* yielder = nullptr) {
        until = std::min({until, limit().deadline(), reply_deadline()});
        state_.store(about_to_sleep);
        lock.unlock();
        {
            const auto wake = [this] {
                if (mark_notified(state_) == asleep) os::wake_sleeper(&state_);
            };
            std::optional<std::stop_callback<decltype(wake)>> on_stop;
            if (limit().stop() != nullptr) on_stop.emplace(*limit().stop(), wake);
            if (yielder != nullptr) yield_before_sleep(*yielder);
            fall_asleep(until);
        }
        if (is_settled()) return;
        lock.lock();
        if (!is_settled()) state_.store(awake);
    }

  private:
    void on_settled(ClientLock& lock) noexcept override {
        const os::Futex* word = &state_;
        // After the exchange the calling thread may return and destroy this object.
        if (state_.exchange(settled, std::memory_order_acq_rel) == asleep) lock.wake_later(word);
    }

    void yield_before_sleep(AdaptiveYield& yielder) const noexcept {
        constexpr int worthwhile = 2;  // a third yield gains hardly anything
        for (int i = 0; i < worthwhile && state_.load() == about_to_sleep; ++i) yielder.yield();
    }

    void fall_asleep(Deadline until) {
        constexpr Duration longest = std::chrono::seconds{1};  // the futex clock stops during suspend
        std::uint32_t expected = about_to_sleep;
        state_.compare_exchange_strong(expected, asleep);
        for (update_now(); now_ < until && state_.load() == asleep; update_now()) {
            os::sleep_on(state_, asleep, std::min(saturating_until(now_, until), longest));
            ::pthread_testcancel();
        }
    }

    TimePoint now_;
    os::Futex state_{awake};
};

}  // namespace kunci::detail::redis
