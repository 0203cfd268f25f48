#pragma once

#include <kunci/engine/protocol/client/timers.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/refresh/heartbeat_plan.hpp>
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

    /// Takes no mutex.
    [[nodiscard]] virtual std::string_view key() const { return {}; }

    /// Describes the key on `node`, without its guard and server. Empty if the lease may get no heartbeat at `now`.
    [[nodiscard]] virtual std::optional<protocol::HeartbeatPlan::Key> key_for_heartbeat(
        protocol::NodeIndex /*node*/, TimePoint /*now*/) const {
        return std::nullopt;
    }

  protected:
    ~Watched() = default;
};

}  // namespace kunci::detail::tasks
