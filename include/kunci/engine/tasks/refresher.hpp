#pragma once

#include <kunci/clock.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/refresh_queue.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/engine/tasks/timer_queue.hpp>
#include <kunci/time.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>

namespace kunci::detail::tasks {

/// The task that refreshes any number of leases. It runs a `protocol::RefreshQueue`.
///
/// Refreshes that are due together are sent together, and no code of the application runs here. So a hang that
/// affects one lease delays no other.
class Refresher : public TimerQueue<protocol::Refreshable> {
  public:
    /// Both references must outlive this.
    Refresher(Pump& pump, const Clock& clock, std::size_t nodes)
        : TimerQueue{pump}, pump_{pump}, clock_{clock}, queue_{*this, nodes} {}

    [[nodiscard]] std::optional<TimePoint> advance() {
        if (is_stopped()) return std::nullopt;
        pump_.send_due(queue_);
        return queue_.wake_at(clock_.now());
    }

    /// See `protocol::RefreshQueue::let_go`. Call it only where `advance` is called.
    [[nodiscard]] bool let_go(const protocol::Refreshable& lease, bool may_wait) {
        return queue_.let_go(lease, may_wait, [this](protocol::NodeIndex node, std::uint64_t id) {
            pump_.withdraw(node, id);
        });
    }

  private:
    Pump& pump_;
    const Clock& clock_;
    protocol::RefreshQueue<TimerQueue> queue_;
};

}  // namespace kunci::detail::tasks
