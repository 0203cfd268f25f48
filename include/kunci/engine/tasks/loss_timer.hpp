#pragma once

#include <kunci/clock.hpp>
#include <kunci/engine/interface/transport.hpp>
#include <kunci/engine/tasks/heartbeat.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/engine/tasks/timer_queue.hpp>
#include <kunci/engine/tasks/watched.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::tasks {

/// The task that notices in time that a lease has ended. It knows every guard of a client that holds its lock.
///
/// It sends no command and takes no mutex that is held during I/O, so nothing that hangs can delay it. A lease is
/// polled at the time that its last poll has returned. A refresh does not touch the timer. It also times the
/// `Heartbeat`.
class LossTimer final : public TimerQueue<Watched> {
  public:
    /// All arguments must outlive this. `with_heartbeat`: the nodes, or null if they get no heartbeat.
    LossTimer(Waker& waker, const Clock& clock, Transport* with_heartbeat = nullptr)
        : TimerQueue{waker}, clock_{clock} {
        if (with_heartbeat != nullptr) heartbeat_.emplace(*this, *with_heartbeat);
    }

    /// Null if the client has none.
    [[nodiscard]] Heartbeat* heartbeat() noexcept { return heartbeat_ ? &*heartbeat_ : nullptr; }

    /// Polls all leases soon. See `protocol::Timers::spread_from`.
    void poll_all_soon() noexcept {
        wants_all_ = true;
        wake();
    }

    /// Whether a lease on this lock key is watched. It looks at no more than `most` leases.
    [[nodiscard]] bool watches(std::string_view key, std::size_t most) const {
        return has_any([key](const Watched& each) { return each.key() == key; }, most);
    }

    [[nodiscard]] std::optional<TimePoint> advance() {
        const TimePoint now = clock_.now();
        if (wants_all_.exchange(false)) spread_from(now);
        if (heartbeat_ && now >= heartbeat_->review_at() && !is_stopped()) heartbeat_->review(now);
        while (std::shared_ptr<Watched> due = begin_poll(now)) {
            const std::optional<TimePoint> next = due->poll(now);
            end_poll(std::move(due), next);
        }
        if (is_stopped()) return std::nullopt;  // a poll may have destroyed the client, and then the clock
        const TimePoint next_poll_at = begin_sleep(clock_.now());
        return heartbeat_ ? std::min(next_poll_at, heartbeat_->review_at()) : next_poll_at;
    }

  private:
    const Clock& clock_;
    std::atomic<bool> wants_all_{false};
    std::optional<Heartbeat> heartbeat_;
};

}  // namespace kunci::detail::tasks
