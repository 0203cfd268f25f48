#pragma once

#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/protocol/client/timers.hpp>
#include <kunci/engine/protocol/refresh/heartbeat_plan.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/engine/tasks/timer_queue.hpp>
#include <kunci/engine/tasks/transport/server_numbers.hpp>
#include <kunci/engine/tasks/watched.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <mutex>
#include <string_view>
#include <vector>

namespace kunci::detail::tasks {

/// Runs a `protocol::HeartbeatPlan` for the guards of a `LossTimer`, which knows all guards of a client. It sends
/// nothing: it has a guard polled, and that asks its refresher for the heartbeat.
///
/// If memory runs out, a heartbeat is late. The regular refreshes do not depend on it.
class Heartbeat {
  public:
    /// Both arguments must outlive this.
    Heartbeat(TimerQueue<Watched>& guards, Transport& nodes) : guards_{guards}, nodes_{nodes} {}

    // ---- thread-safe; the caller holds no tenure's mutex ------------------------------------------------

    /// Call after a guard has been added. It takes no mutex, because each short lock comes here.
    void note_guard(TimePoint acquired_at) noexcept {
        if (review_by(saturating_add(acquired_at, protocol::times::heartbeat_interval))) guards_.wake();
    }

    /// See `protocol::HeartbeatPlan::note_missing`.
    void note_missing(NodeIndex node, std::string_view key, TimePoint confirmed_at, TimePoint new_server_at,
                      TimePoint now) noexcept try {
        const std::size_t server = server_of(nodes_, node, key);
        std::unique_lock lock{mutex_};
        if (!plan_.note_missing(server, confirmed_at, new_server_at, now)) return;
        lock.unlock();
        if (review_by(TimePoint::min())) guards_.wake();
    } catch (...) {  // NOLINT(bugprone-empty-catch): see the class
    }

    // ---- only for the task of the loss timer ------------------------------------------------------------

    [[nodiscard]] TimePoint review_at() const noexcept { return review_at_; }

    /// Makes the guards due that need a heartbeat.
    void review(TimePoint now) noexcept try {
        // First, so that a guard which the review misses sets it again.
        review_at_ = TimePoint::max();
        const std::lock_guard lock{mutex_};
        plan_.begin_review(count_servers(nodes_));
        guards_.rearrange([&](protocol::Timers<Watched>& timers) {
            timers.for_each_while([&](const Watched& guard) {
                consider(guard, now);
                return !plan_.has_seen_enough();
            });
            const auto choose = [&](const protocol::HeartbeatPlan::Key& key) {
                const auto* guard = static_cast<const Watched*>(key.guard);
                order_for(key.server).chosen = guard;
                static_cast<void>(timers.bring_forward(*guard));
            };
            const auto sweep = [&](std::size_t server) {
                order_for(server).swept_at = now;
                return timers.spread_from(now);
            };
            review_by(plan_.end_review(now, choose, sweep));
        });
    } catch (...) {
        review_by(saturating_add(now, protocol::times::pause_after_exception));
    }

    /// If not, `take_order` has nothing for any guard.
    [[nodiscard]] bool has_orders() const noexcept {
        return std::ranges::any_of(orders_, [](const Order& each) {
            return each.chosen != nullptr || each.swept_at != TimePoint::min();
        });
    }

    /// Call when `guard` is polled. It sends `node` a heartbeat if its last request there is older than the result.
    /// That is `now` for a guard that was chosen, and for any other the start of the last sweep.
    [[nodiscard]] TimePoint take_order(const Watched& guard, NodeIndex node, TimePoint now) noexcept try {
        Order& order = order_for(server_of(nodes_, node, guard.key()));
        if (order.chosen != &guard) return order.swept_at;
        order.chosen = nullptr;
        return now;
    } catch (...) {
        return TimePoint::min();
    }

  private:
    /// What the reviews have decided for one server.
    struct Order {
        const Watched* chosen = nullptr;  // only compared, since that guard may be gone
        TimePoint swept_at = TimePoint::min();
    };

    [[nodiscard]] Order& order_for(std::size_t server) {
        if (server >= orders_.size()) orders_.resize(server + 1);
        return orders_[server];
    }

    void consider(const Watched& guard, TimePoint now) {
        for (NodeIndex node = 0; node < nodes_.nodes(); ++node) {
            auto key = guard.key_for_heartbeat(node, now);
            if (!key) return;
            key->guard = &guard;
            key->server = server_of(nodes_, node, guard.key());
            plan_.consider(*key);
        }
    }

    /// Returns true if that is sooner than planned.
    bool review_by(TimePoint at) noexcept {
        for (TimePoint old = review_at_; at < old;) {
            if (review_at_.compare_exchange_weak(old, at)) return true;
        }
        return false;
    }

    TimerQueue<Watched>& guards_;
    Transport& nodes_;
    std::atomic<TimePoint> review_at_{TimePoint::max()};
    std::vector<Order> orders_;     // by server
    std::mutex mutex_;              // taken before that of `guards_`, and that before those of the tenures
    protocol::HeartbeatPlan plan_;  // guarded by mutex_
};

}  // namespace kunci::detail::tasks
