#pragma once

#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/protocol/heartbeat_plan.hpp>
#include <kunci/engine/protocol/timers.hpp>
#include <kunci/engine/tasks/timer_queue.hpp>
#include <kunci/engine/tasks/watched.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <cstddef>
#include <mutex>
#include <optional>

namespace kunci::detail::tasks {

/// Runs a `protocol::HeartbeatPlan` for the guards of a `LossTimer`, which knows all guards of a client. It sends
/// nothing: it has a guard polled, and that asks its refresher for the heartbeat. Thread-safe.
///
/// If memory runs out, a heartbeat is late. The regular refreshes do not depend on it.
class Heartbeat {
  public:
    /// Both arguments must outlive this.
    Heartbeat(TimerQueue<Watched>& guards, Transport& nodes) : guards_{guards}, nodes_{nodes} {}

    // ---- for the guards ---------------------------------------------------------------------------------

    /// Call after a guard has been added. It takes no mutex, because each short lock comes here.
    void note_guard(TimePoint confirmed_at, Duration ttl) noexcept {
        if (review_by(saturating_add(confirmed_at, protocol::heartbeat_interval(ttl)))) guards_.wake();
    }

    void note_refresh(const Watched& guard, TimePoint now) noexcept try {
        const auto seen = describe(guard, now);
        if (!seen) return;
        const std::lock_guard lock{mutex_};
        plan_.note_refresh(*seen);
    } catch (...) {  // NOLINT(bugprone-empty-catch): see the class
    }

    /// See `protocol::HeartbeatPlan::note_missing`.
    void note_missing(const Watched& guard, TimePoint confirmed_at, TimePoint new_server_at,
                      TimePoint now) noexcept try {
        const std::size_t shard = nodes_.shard_of(guard.key());
        std::unique_lock lock{mutex_};
        if (!plan_.note_missing(shard, confirmed_at, new_server_at, now)) return;
        lock.unlock();
        if (review_by((TimePoint::min)())) guards_.wake();
    } catch (...) {  // NOLINT(bugprone-empty-catch): see the class
    }

    /// See `protocol::HeartbeatPlan::take_heartbeat`.
    [[nodiscard]] TimePoint take(const Watched& guard, TimePoint now) noexcept try {
        const std::size_t shard = nodes_.shard_of(guard.key());
        const std::lock_guard lock{mutex_};
        return plan_.take_heartbeat(&guard, shard, now);
    } catch (...) {
        return (TimePoint::min)();
    }

    // ---- for the loss timer -----------------------------------------------------------------------------

    [[nodiscard]] TimePoint review_at() const noexcept { return review_at_; }

    /// Makes the guards due that need a heartbeat.
    void review(TimePoint now) noexcept try {
        // First, so that a guard which the review misses sets it again.
        review_at_ = (TimePoint::max)();
        const std::lock_guard lock{mutex_};
        plan_.begin_review(nodes_.shards());
        guards_.rearrange([&](protocol::Timers<Watched>& timers) {
            timers.for_each_while([&](const Watched& each) {
                const auto seen = describe(each, now);
                return !seen || plan_.consider(*seen);
            });
            const auto result = plan_.end_review(now, [&](const void* id) {
                static_cast<void>(timers.bring_forward(*static_cast<const Watched*>(id)));
            });
            if (result.sweeps) plan_.note_end_of_sweep(timers.spread_from(now));
            review_by(result.next_review_at);
        });
    } catch (...) {
        review_by(saturating_add(now, protocol::pause_after_exception));
    }

  private:
    [[nodiscard]] std::optional<protocol::HeartbeatPlan::Guard> describe(const Watched& guard,
                                                                         TimePoint now) const {
        auto seen = guard.for_heartbeat(now);
        if (!seen) return seen;
        seen->id = &guard;
        seen->shard = nodes_.shard_of(guard.key());
        return seen;
    }

    /// Returns true if that is sooner than planned.
    bool review_by(TimePoint at) noexcept {
        for (TimePoint planned = review_at_; at < planned;) {
            if (review_at_.compare_exchange_weak(planned, at)) return true;
        }
        return false;
    }

    TimerQueue<Watched>& guards_;
    Transport& nodes_;
    std::atomic<TimePoint> review_at_{(TimePoint::max)()};
    std::mutex mutex_;  // taken before that of `guards_`
    protocol::HeartbeatPlan plan_;
};

}  // namespace kunci::detail::tasks
