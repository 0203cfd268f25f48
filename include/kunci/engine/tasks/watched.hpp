#pragma once

#include <kunci/engine/protocol/heartbeat_plan.hpp>
#include <kunci/engine/protocol/timers.hpp>
#include <kunci/time.hpp>

#include <optional>
#include <string_view>

namespace kunci::detail::tasks {

/// A lease as the `LossTimer` and the `Heartbeat` see it. Its end may move.
class Watched : public protocol::Timers<Watched>::Entry {
  public:
    Watched() = default;
    Watched(const Watched&) = delete;
    Watched& operator=(const Watched&) = delete;

    /// If the lease is lost, starts to tell the holder, without waiting for that. Returns the time of the next
    /// poll, or nothing to end the watch.
    [[nodiscard]] virtual std::optional<TimePoint> poll(TimePoint now) = 0;

    // These take no mutex.

    [[nodiscard]] virtual std::string_view key() const { return {}; }
    /// Returns the times of the lease, without its id and shard. Empty if it may get no heartbeat at `now`.
    [[nodiscard]] virtual std::optional<protocol::HeartbeatPlan::Guard> for_heartbeat(
        TimePoint /*now*/) const {
        return std::nullopt;
    }

  protected:
    ~Watched() = default;
};

}  // namespace kunci::detail::tasks
