#pragma once

#include <kunci/clock.hpp>
#include <kunci/engine/protocol/timers.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/engine/tasks/timer_queue.hpp>
#include <kunci/time.hpp>

#include <atomic>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace kunci::detail::tasks {

/// A lease as the `LossTimer` sees it. Its end may move.
class Watched : public protocol::Timers<Watched>::Entry {
  public:
    Watched() = default;
    Watched(const Watched&) = delete;
    Watched& operator=(const Watched&) = delete;

    /// If the lease is lost, starts to tell the holder, without waiting for that. Returns the time of the next
    /// poll, or nothing to end the watch.
    [[nodiscard]] virtual std::optional<TimePoint> poll(TimePoint now) = 0;
    /// Takes no mutex.
    [[nodiscard]] virtual std::string_view key() const { return {}; }

  protected:
    ~Watched() = default;
};

/// The task that notices in time that a lease has ended. It knows every guard of a client that holds its lock.
///
/// It sends no command and takes no mutex that is held during I/O, so nothing that hangs can delay it. A lease is
/// polled at the time that its last poll has returned. A refresh does not touch the timer.
class LossTimer final : public TimerQueue<Watched> {
  public:
    /// Both arguments must outlive this.
    LossTimer(Waker& waker, const Clock& clock) : TimerQueue{waker}, clock_{clock} {}

    /// Polls all leases soon. See `protocol::Timers::spread_from`.
    void poll_all_soon() noexcept {
        wants_all_ = true;
        wake();
    }

    /// Whether a lease on this lock key is watched. Linear in the number of leases.
    [[nodiscard]] bool watches(std::string_view key) const {
        return has_any([key](const Watched& each) { return each.key() == key; });
    }

    [[nodiscard]] std::optional<TimePoint> advance() {
        const TimePoint now = clock_.now();
        if (wants_all_.exchange(false)) spread_from(now);
        while (std::shared_ptr<Watched> due = begin_poll(now)) {
            const std::optional<TimePoint> next = due->poll(now);
            end_poll(std::move(due), next);
        }
        if (is_stopped()) return std::nullopt;  // a poll may have destroyed the client, and then the clock
        return begin_sleep(clock_.now());
    }

  private:
    const Clock& clock_;
    std::atomic<bool> wants_all_{false};
};

}  // namespace kunci::detail::tasks
