#pragma once

#include <kunci/testing/simulation/network.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <deque>

namespace kunci::testing::detail {

/// Tells the rules how long a client may take to recover from a failover.
class Recovery {
  public:
    Recovery(const World& world, const std::deque<Network::Link>& links) : world_{world}, links_{links} {}

    /// Returns true if `client` has switched to a new master at or after `time`.
    [[nodiscard]] bool has_switched_since(std::size_t client, Duration time) const {
        for (std::size_t server = 0; server < world_.servers; ++server) {
            const Network::Link& link = link_of(client, server);
            if (link.switched_at && *link.switched_at >= time) return true;
        }
        return false;
    }

    /// Returns the time by which `client` must have had an answer from the present master of `server`, about
    /// a lock with this `ttl` that it has had or wanted from `since` on. That is a few round trips after its
    /// switch. A fault after the switch adds a timeout and a retry.
    [[nodiscard]] Duration answered_by(std::size_t client, std::size_t server, Duration since,
                                       Duration ttl) const {
        const Network::Link& link = link_of(client, server);
        if (link.old_epoch || !link.server->is_up()) return (Duration::max)();
        const Duration switched_at = link.switched_at.value_or(Duration::zero());
        const Duration fault_at = (std::max)(
            {link.troubled_at, link.cut_until, link.machine->paused_until, link.server->restarted_at()});
        const Duration retried_at = fault_at + world_.client.operation_timeout.value() + ttl / 3;
        const bool has_fault = fault_at > Duration::zero() && fault_at >= switched_at;
        return (std::max)(since, has_fault ? retried_at : switched_at) +
               round_trips * 2 * world_.longest_latency;
    }

    /// The same for all servers.
    [[nodiscard]] Duration answered_by(std::size_t client, Duration since, Duration ttl) const {
        Duration last{0};
        for (std::size_t server = 0; server < world_.servers; ++server)
            last = (std::max)(last, answered_by(client, server, since, ttl));
        return last;
    }

    /// Returns how long before its end a wait may stop polling. A waiter expects a poll to take twice as long
    /// as its last one, and sends none that would end too late.
    [[nodiscard]] Duration longest_rest_of_wait() const {
        return 2 * world_.client.operation_timeout.value();
    }

  private:
    /// The old master's last reply, the script's digest, its text, and a Redlock's check of the server.
    static constexpr int round_trips = 4;

    [[nodiscard]] const Network::Link& link_of(std::size_t client, std::size_t server) const {
        return links_[client * world_.servers + server];
    }

    const World& world_;
    const std::deque<Network::Link>& links_;
};

}  // namespace kunci::testing::detail
