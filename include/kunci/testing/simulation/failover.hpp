#pragma once

#include <kunci/testing/model_redis.hpp>
#include <kunci/testing/simulation/chance.hpp>
#include <kunci/testing/simulation/network.hpp>
#include <kunci/testing/simulation/simulated_server.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/trace.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <stdexcept>
#include <utility>
#include <vector>

namespace kunci::testing {

/// One failover: a replica takes the place of a simulated server. An aggregate for designated initialisers.
/// See `Simulation::fail_over`.
///
/// The new master has the old one's clock and no cached scripts. Each client switches to it on its own. The
/// client's commands in flight then get an unknown outcome, its subscription ends, and its connection reports
/// the failover.
///
/// Fencing tokens keep growing on a single server. On the nodes of a Redlock they may not, if several nodes
/// lose their latest counters.
struct Failover {
    /// What happens to the old master.
    enum class Cause : std::uint8_t {
        crash,    ///< It stops, as with `SimulatedServer::stop`.
        silence,  ///< It stops, and no client gets an error from it.
        by_hand,  ///< It goes on granting locks to each client that has not switched.
    };
    /// When a client switches. Only an old master that still answers can bring a switch forward.
    enum class Switch : std::uint8_t {
        after_delay,   ///< When its delay has passed.
        losing_reply,  ///< As soon as the old master has executed one of its commands. The reply is lost.
        before_reply,  ///< At the same moment, but replies that are on their way still arrive.
    };

    /// The true time at which the old master fails, or is replaced by hand.
    Duration at{0};
    /// The replica has the data of `at - lag`. With 0 it has all that was written until `at`.
    Duration lag{0};
    /// What happens to the old master.
    Cause cause = Cause::crash;
    /// The time from `at` until the replica is a master.
    Duration outage{0};
    /// For each client, the time from the end of the outage to its switch. A missing delay is 0.
    std::vector<Duration> delays = {};
    /// When a client switches.
    Switch moment = Switch::after_delay;
};

namespace detail {

/// Carries out the failovers of a simulation.
class Failovers {
  public:
    Failovers(Timeline& timeline, Network& network, std::deque<Network::Link>& links, Trace& trace)
        : timeline_{timeline}, network_{network}, links_{links}, trace_{trace} {}

    /// Returns a random failover for `mishap`. Most lose data, and half are by hand.
    [[nodiscard]] static Failover draw(const Mishap& mishap, const Chance& chance, const World& world,
                                       Duration now) {
        std::uint64_t which = 0;
        const auto up_to = [&](Duration most) { return chance.length(mishap, {}, most, ++which); };
        const auto one_of = [&](Duration::rep count) { return up_to(Duration{count}).count(); };
        const Duration ttl = world.lock.ttl.value();
        Failover failover;
        failover.lag = one_of(4) == 0 ? Duration::zero() : up_to(ttl / 2);
        failover.at = now + failover.lag;
        failover.cause = static_cast<Failover::Cause>(std::min(one_of(4), Duration::rep{2}));
        if (failover.cause != Failover::Cause::by_hand) failover.outage = up_to(ttl / 2);
        failover.moment = static_cast<Failover::Switch>(one_of(3));
        const Duration longest = one_of(2) == 0 ? world.longest_latency : ttl / 2;
        for (std::size_t i = 0; i < world.clients; ++i) failover.delays.push_back(up_to(longest));
        return failover;
    }

    /// Returns true if `failover` would overlap another one of `server`.
    [[nodiscard]] bool overlaps(const SimulatedServer& server, const Failover& failover) const {
        return std::ranges::any_of(planned_, [&](const Planned& other) {
            return other.server == &server && begin_of(failover) <= end_of(other.failover) &&
                   begin_of(other.failover) <= end_of(failover);
        });
    }

    void plan(SimulatedServer& server, Failover failover) {
        check(server, failover);
        Planned& planned = planned_.emplace_back(Planned{&server, std::move(failover)});
        const Failover& what = planned.failover;
        timeline_.plan(begin_of(what), [&planned] { planned.replica = planned.server->snapshot(); });
        timeline_.plan(what.at, [&planned] {
            if (planned.failover.cause == Failover::Cause::crash) planned.server->stop();
            if (planned.failover.cause == Failover::Cause::silence) planned.server->fall_silent();
        });
        timeline_.plan(what.at + what.outage, [this, &planned] { promote(planned); });
    }

  private:
    struct Planned {
        SimulatedServer* server;
        Failover failover;
        ModelRedis replica = {};
    };

    [[nodiscard]] static Duration begin_of(const Failover& failover) { return failover.at - failover.lag; }
    [[nodiscard]] static Duration end_of(const Failover& failover) {
        const Duration last = failover.delays.empty() ? Duration::zero() : std::ranges::max(failover.delays);
        return failover.at + failover.outage + last;
    }

    void check(const SimulatedServer& server, const Failover& failover) const {
        const auto is_negative = [](Duration span) { return span < Duration::zero(); };
        if (is_negative(failover.lag) || is_negative(failover.outage) ||
            std::ranges::any_of(failover.delays, is_negative))
            throw std::invalid_argument("kunci: a failover cannot have a negative lag, outage or delay");
        if (begin_of(failover) < timeline_.now())
            throw std::invalid_argument("kunci: a failover must be planned before its lag begins");
        if (overlaps(server, failover))
            throw std::invalid_argument("kunci: two failovers of one server cannot overlap");
    }

    void promote(const Planned& planned) {
        const Failover& failover = planned.failover;
        const std::size_t old_epoch = planned.server->failovers();
        planned.server->promote(planned.replica);
        for (Network::Link& link : links_) {
            if (link.server != planned.server) continue;
            link.old_epoch = old_epoch;
            const auto switch_link = [this, &link, moment = failover.moment] { switch_over(link, moment); };
            if (failover.moment != Failover::Switch::after_delay) link.on_answer = switch_link;
            const bool has_delay = link.client < failover.delays.size();
            timeline_.plan(timeline_.now() + (has_delay ? failover.delays[link.client] : Duration::zero()),
                           switch_link);
            if (link.client == 0)
                trace_.note(
                    [&](auto& out) { out << "server " << link.server_number << "  is a new master"; });
        }
    }

    void switch_over(Network::Link& link, Failover::Switch moment) {
        if (!link.old_epoch) return;
        trace_.note([&](auto& out) {
            out << "client " << link.client << "  switches to the new server " << link.server_number;
        });
        network_.switch_over(link, moment == Failover::Switch::before_reply);
    }

    Timeline& timeline_;
    Network& network_;
    std::deque<Network::Link>& links_;
    Trace& trace_;
    std::deque<Planned> planned_;
};

}  // namespace detail
}  // namespace kunci::testing
