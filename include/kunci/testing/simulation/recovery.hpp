#pragma once

#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/engine/protocol/times.hpp>
#include <kunci/testing/simulation/network.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <deque>

namespace kunci::testing::detail {

namespace protocol = kunci::detail::protocol;

/// Tells the rules how long a client may take to recover from a failover, or from the wipe of a server.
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
        if (link.old_epoch || !link.server->is_up()) return Duration::max();
        const Duration switched_at = link.switched_at.value_or(Duration::zero());
        const Duration fault_at = std::max(
            {link.troubled_at, link.cut_until, link.machine->paused_until, link.server->restarted_at()});
        const Duration retried_at = fault_at + world_.client.operation_timeout.value() + ttl / 3;
        const bool has_fault = fault_at > Duration::zero() && fault_at >= switched_at;
        return std::max(since, has_fault ? retried_at : switched_at) + few_round_trips();
    }

    /// The same for all servers.
    [[nodiscard]] Duration answered_by(std::size_t client, Duration since, Duration ttl) const {
        Duration last{0};
        for (std::size_t server = 0; server < world_.servers; ++server)
            last = std::max(last, answered_by(client, server, since, ttl));
        return last;
    }

    /// Returns by how much a restart grace may put off a wait that has begun at `since`.
    [[nodiscard]] Duration grace_of_wait(std::size_t client, Duration since) const {
        for (std::size_t server = 0; server < world_.servers; ++server) {
            const Duration restarted_at = link_of(client, server).server->restarted_at();
            if (restarted_at > Duration::zero() && since < restarted_at + restart_grace)
                return in_true_time(restart_grace);
        }
        return Duration::zero();
    }

    /// Returns how long before its end a wait may stop polling. A waiter expects a poll to take twice as long
    /// as its last one, and sends none that would end too late.
    [[nodiscard]] Duration longest_rest_of_wait() const {
        return 2 * world_.client.operation_timeout.value();
    }

    // ---- after a wipe -----------------------------------------------------------------------------------

    /// Returns the time by which a guard of `client` with this `ttl` must know that `server` has lacked its key from
    /// `since` on. That takes a heartbeat and a few round trips. After a fault, the next heartbeat must do.
    [[nodiscard]] Duration noticed_by(std::size_t client, std::size_t server, Duration since,
                                      Duration ttl) const {
        const Network::Link& link = link_of(client, server);
        if (!link.server->is_up()) return Duration::max();
        // A claim that is late or doubled can bring back the very key that the heartbeat asks for.
        const Duration fault_at =
            std::max({link.troubled_at, link.cut_until, link.found_down_at, link.late_arrival_at});
        return std::max({since, link.machine->paused_until, timed_out_by(fault_at)}) +
               longest_silence(link, ttl) + few_round_trips();
    }

    /// Returns true if a guard of `client` must learn of the last restart of `server` within the restart grace. It
    /// needs a heartbeat that no other fault delays.
    [[nodiscard]] bool notices_restart_in_time(std::size_t client, std::size_t server, Duration ttl) const {
        const Network::Link& link = link_of(client, server);
        const bool is_refused = Network::refuses_when_down(link, *link.server);
        const Duration fault_at = std::max({link.troubled_at, link.cut_until, link.late_arrival_at,
                                            is_refused ? Duration::zero() : link.found_down_at});
        const Duration restarted_at = link.server->restarted_at();
        const Duration since = std::max({restarted_at, link.machine->paused_until, timed_out_by(fault_at)});
        const Duration noticed_by = since + longest_silence(link, ttl) + few_round_trips();
        return in_true_time(noticed_by - restarted_at) <= restart_grace;
    }

    /// The same as `noticed_by` for the time by which the guard of a Redlock must have that key again. A quorum must
    /// confirm the lock, and then the key is claimed.
    [[nodiscard]] Duration restored_by(std::size_t client, std::size_t server, Duration since,
                                       Duration ttl) const {
        const Duration noticed = noticed_by(client, server, since, ttl);
        return noticed == Duration::max() ? noticed : noticed + few_round_trips();
    }

    /// Returns the time by which a guard that was granted at `since` must have claimed the servers that its acquire
    /// has skipped, and have had the others confirm the lock after that.
    [[nodiscard]] Duration completed_by(Duration since) const {
        return since + in_true_time(first_claim_pause) + 2 * few_round_trips();
    }

    /// Returns the time by which a guard must have repeated what a fault has kept from `server`.
    [[nodiscard]] Duration retried_by(std::size_t client, std::size_t server, Duration ttl) const {
        const Network::Link& link = link_of(client, server);
        if (!link.server->is_up()) return Duration::max();
        const Duration fault_at =
            std::max({link.troubled_at, link.cut_until, link.machine->paused_until, link.found_down_at});
        if (fault_at == Duration::zero()) return fault_at;
        // The confirmation before a key is restored is a regular refresh, which is retried after `ttl / 20`.
        const bool is_new_server = fault_at == link.found_down_at && link.server->has_restarted_empty();
        const Duration pause = is_new_server ? longest_silence(link, ttl)
                                             : std::max(longest_silence(link, ttl), in_true_time(ttl / 20));
        return timed_out_by(fault_at) + std::min(pause, slowest_retry(ttl)) + few_round_trips();
    }

    /// Returns the time by which a guard that has lacked its key from `since` on must have claimed it again, if another
    /// key was in the way until `last`. The pause between its claims grows with that time.
    [[nodiscard]] Duration claimed_again_by(Duration since, Duration last, Duration ttl) const {
        const Duration pause = in_true_time((last - since) / 8 + first_claim_pause);
        return last + std::min(pause, slowest_retry(ttl)) + few_round_trips();
    }

    /// Returns for how long the waiters and the tries of rivals may keep a guard from a server.
    [[nodiscard]] Duration longest_contention() const {
        return std::chrono::milliseconds{200} + 2 * few_round_trips();
    }

    /// See `Rules::expect_no_orphans`.
    bool may_have_orphans = true;

  private:
    static constexpr Duration first_claim_pause = protocol::times::first_claim_pause;
    /// That of the promise, and not taken from the engine, so that a wrong one there breaks a rule.
    static constexpr Duration restart_grace = std::chrono::milliseconds{1500};

    /// The old master's last reply, the script's digest, its text, and a Redlock's check of the server.
    static constexpr int round_trips = 4;

    [[nodiscard]] Duration few_round_trips() const { return round_trips * 2 * world_.longest_latency; }

    /// The longest that `span` takes on a client's clock.
    [[nodiscard]] Duration in_true_time(Duration span) const {
        return std::chrono::ceil<Duration>(span / (1 - world_.clock_error));
    }

    /// When a command has ended that a fault has hit at `fault_at`. Zero stands for no fault.
    [[nodiscard]] Duration timed_out_by(Duration fault_at) const {
        if (fault_at == Duration::zero()) return fault_at;
        return fault_at + in_true_time(protocol::background_timeout(world_.client.operation_timeout.value()));
    }

    [[nodiscard]] Duration slowest_retry(Duration ttl) const { return in_true_time(ttl / 6); }

    /// For how long a guard may leave its server unasked. The interval is that of the promise, and not taken from the
    /// engine, so that a wrong one there breaks a rule.
    [[nodiscard]] Duration longest_silence(const Network::Link& link, Duration ttl) const {
        if (!link.has_heartbeat) return in_true_time(ttl / 3);
        return in_true_time(std::chrono::seconds{1} + protocol::times::shortest_review_pause);
    }

    [[nodiscard]] const Network::Link& link_of(std::size_t client, std::size_t server) const {
        return links_[client * world_.servers + server];
    }

    const World& world_;
    const std::deque<Network::Link>& links_;
};

}  // namespace kunci::testing::detail
