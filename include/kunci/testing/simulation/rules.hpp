#pragma once

#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/fencing_gate.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/testing/simulation/network.hpp>
#include <kunci/testing/simulation/simulated_clock.hpp>
#include <kunci/testing/simulation/simulated_server.hpp>
#include <kunci/testing/simulation/threads.hpp>
#include <kunci/testing/simulation/timeline.hpp>
#include <kunci/testing/simulation/trace.hpp>
#include <kunci/testing/simulation/world.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

namespace kunci::testing {

/// A rule that was broken in a simulation: a promise of the lock that did not hold.
struct BrokenRule {
    std::string name;  ///< The rule's short name, such as "containment", "fencing" or "liveness".
    std::string what;  ///< A description of what happened.
    Duration at{0};    ///< The true time since the start of the simulation.
};

namespace detail {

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

/// The invariants of a simulation, which must hold under all faults. They are checked after every event. The
/// checks use what no client or server knows: the true time, and the state of all machines at once.
///
/// A failover excuses only what it has really lost, and adds three rules:
/// - "failover_notice": a guard that refreshes is told in time that the new master lacks its lock.
/// - "failover_survival": it is not told of a loss if the new master has its lock, and answers in time.
/// - "failover_wait": a thread that waits for a lock that is free on the new master gets it in time.
///
/// `Recovery` says what is in time.
class Rules {
  public:
    /// Checks one holder, from the return of its acquire to the start of its release.
    class Watch {
      public:
        Watch(Rules& rules, const Threads::Machine& machine, const SimulatedClock& clock,
              const LockGuard& guard, const LockOptions& options)
            : Watch{rules, machine, clock, guard.token(), [&guard] { return guard.valid_until(); }} {
            lost_ = guard.stop_token();
            if (options.auto_refresh && !options.max_hold) refreshed_ttl_ = options.ttl.value();
        }
        /// For a token without a guard. Its holder gets no notice of a loss, and must check the clock itself.
        Watch(Rules& rules, const Threads::Machine& machine, const SimulatedClock& clock,
              const LockToken& token, const LockOptions& /*options*/)
            : Watch{rules, machine, clock, token, [&token] { return token.valid_until(); }} {}
        Watch(const Watch&) = delete;
        Watch& operator=(const Watch&) = delete;
        ~Watch() { end(); }

        void end() { std::erase(rules_.watches_, this); }

        /// Returns the number of this tenure, counting from 1 in order of their start. Returns 0 if the lease
        /// had already expired when the watch began, or a failover had lost it.
        [[nodiscard]] std::uint64_t tenure() const { return tenure_; }

      private:
        friend Rules;

        Watch(Rules& rules, const Threads::Machine& machine, const SimulatedClock& clock,
              const LockToken& token, std::function<TimePoint()> valid_until)
            : rules_{rules},
              machine_{machine},
              clock_{clock},
              key_{token.key()},
              token_{token.token()},
              valid_until_{std::move(valid_until)} {
            if (valid_until_() > clock_.now() && !rules_.is_lost_by_failover(*this))
                rules_.note_tenure(*this, token.fencing_token());
            rules_.watches_.push_back(this);
        }

        Rules& rules_;
        const Threads::Machine& machine_;
        const SimulatedClock& clock_;
        std::string key_;
        std::string token_;
        std::function<TimePoint()> valid_until_;
        std::stop_token lost_;
        std::uint64_t tenure_ = 0;
        Duration since_ = rules_.timeline_.now();
        std::optional<Duration> refreshed_ttl_;  // set for a guard that refreshes without end
        bool has_ended_ = false;                 // set for a guard whose lease was seen to be over
        bool is_loss_checked_ = false;
        // The values at the last containment check:
        TimePoint certain_until_;
        std::uint64_t changes_ = 0;
        bool is_excused_ = false;
    };

    /// Checks one acquire, for as long as it lives. `key` includes the prefix.
    class Wait {
      public:
        Wait(Rules& rules, std::uint32_t client, std::string key, const LockOptions& options)
            : rules_{rules},
              client_{client},
              key_{std::move(key)},
              ttl_{options.ttl.value()},
              longest_pause_{std::max<Duration>(options.retry_interval.value(), std::chrono::seconds{1})},
              ends_at_{rules.timeline_.after(options.wait_timeout)} {
            rules_.waits_.push_back(this);
        }
        Wait(const Wait&) = delete;
        Wait& operator=(const Wait&) = delete;
        ~Wait() { std::erase(rules_.waits_, this); }

      private:
        friend Rules;

        Rules& rules_;
        std::uint32_t client_;
        std::string key_;
        Duration ttl_;
        Duration longest_pause_;  // between two polls; a waiter far back in the queue polls once a second
        Duration ends_at_;
        Duration since_ = rules_.timeline_.now();
        std::optional<Duration> free_since_;
    };

    Rules(const Timeline& timeline, const std::deque<SimulatedServer>& servers, Recovery recovery,
          Trace& trace)
        : timeline_{timeline}, servers_{servers}, recovery_{recovery}, trace_{trace} {}

    /// Returns the first rule that was broken, if any.
    [[nodiscard]] const std::optional<BrokenRule>& broken() const { return broken_; }
    void breaks(std::string name, const std::string& what) {
        if (broken_) return;
        trace_.note([&](auto& out) { out << "BROKEN    " << name << ": " << what; });
        broken_ = BrokenRule{std::move(name), what, timeline_.now()};
    }

    void check() {
        for (Wait* each : waits_) check_wait(*each);
        if (watches_.empty()) return;
        std::uint64_t changes = 0;
        for (const SimulatedServer& server : servers_) changes += server.changes();
        for (Watch* each : watches_) {
            const TimePoint until = each->valid_until_();
            const TimePoint now = each->clock_.now();
            if (until <= now) {
                each->has_ended_ = each->lost_.stop_possible();
                // In the instant of `until`, the notice may be pending. A fast clock can skip that reading.
                if (until < now - Duration{1}) check_notified(*each);
                if (each->lost_.stop_requested() && !std::exchange(each->is_loss_checked_, true))
                    check_survival(*each, until);
                continue;
            }
            if (each->has_ended_ || each->lost_.stop_requested())
                breaks("no_revival", who(*each) + " has the lock again after it had lost it");
            // The passing of time alone can only end an excuse. Skip the check if nothing else has changed.
            if (std::exchange(each->certain_until_, until) == until &&
                std::exchange(each->changes_, changes) == changes && !each->is_excused_)
                continue;
            check_containment(*each, each->clock_.true_time(until) - Duration{1});
        }
    }

    /// Records a use of the protected resource by a client that held the lock at its last check. Returns
    /// false if the resource rejects the fencing token.
    bool use(std::uint64_t tenure, FencingToken token) {
        if (token && !gate_.admit(token)) {
            if (tenure >= last_user_)
                breaks("fencing", "tenure " + std::to_string(tenure) + " is refused, though none is newer");
            return false;
        }
        if (token && tenure < last_user_)
            breaks("fencing", "tenure " + std::to_string(tenure) + " is let in after tenure " +
                                  std::to_string(last_user_));
        last_user_ = (std::max)(last_user_, tenure);
        return true;
    }

  private:
    [[nodiscard]] static std::string who(const Watch& watch) {
        return "client " + std::to_string(watch.machine_.number);
    }

    /// Checks that a quorum of servers stores the holder's token until `until`. Mutual exclusion follows from
    /// this rule, because two tokens cannot both have a quorum (see `protocol::Lease`). So this check fails
    /// no later than the moment when there are two holders.
    void check_containment(Watch& watch, Duration until) {
        const std::size_t keeping = count_keeping(watch, until);
        watch.is_excused_ = !is_quorum(keeping) && is_quorum(keeping + count_losses(watch, until, false));
        if (is_quorum(keeping)) return;
        if (watch.is_excused_) {
            if (is_quorum(keeping + count_losses(watch, until, true))) return;
            return breaks("failover_notice", who(watch) + " still relies on what only an old master knows");
        }
        breaks("containment", who(watch) + " is certain of the lock until " +
                                  std::to_string(until / std::chrono::microseconds{1}) + " us, and " +
                                  std::to_string(keeping) + " of " + std::to_string(servers_.size()) +
                                  " servers keep its token that long");
    }

    [[nodiscard]] bool is_quorum(std::size_t count) const { return count > servers_.size() / 2; }

    [[nodiscard]] std::size_t count_keeping(const Watch& watch, Duration until) const {
        return static_cast<std::size_t>(std::ranges::count_if(servers_, [&](const SimulatedServer& server) {
            return server.keeps(watch.key_, watch.token_, until);
        }));
    }

    /// Counts the servers that would keep the token until `until`, but for a failover. With `only_unknown`,
    /// leaves out those that must have told the holder by now.
    [[nodiscard]] std::size_t count_losses(const Watch& watch, Duration until, bool only_unknown) const {
        std::size_t count = 0;
        for (std::size_t i = 0; i < servers_.size(); ++i) {
            const SimulatedServer& server = servers_[i];
            if (server.keeps(watch.key_, watch.token_, until) ||
                !server.has_lost(watch.key_, watch.token_, until))
                continue;
            const bool is_known =
                watch.refreshed_ttl_ &&
                timeline_.now() >
                    recovery_.answered_by(watch.machine_.number, i, watch.since_, *watch.refreshed_ttl_);
            if (!only_unknown || !is_known) ++count;
        }
        return count;
    }

    /// Such a tenure has no place in the order of fencing tokens: two masters have granted the lock at once.
    [[nodiscard]] bool is_lost_by_failover(const Watch& watch) const {
        const Duration now = timeline_.now();
        return !is_quorum(count_keeping(watch, now)) && count_losses(watch, now, false) > 0;
    }

    /// Checks a guard that was just told that it has lost the lock at `lost_at`.
    void check_survival(const Watch& watch, TimePoint lost_at) {
        const std::uint32_t client = watch.machine_.number;
        if (!watch.refreshed_ttl_ || !recovery_.has_switched_since(client, watch.since_)) return;
        if (count_keeping(watch, timeline_.now()) < servers_.size()) return;
        // A Redlock restores a missing key, so there a key proves nothing about the last refresh.
        const bool is_early = servers_.size() == 1 && lost_at < watch.certain_until_;
        const Duration answered_by = recovery_.answered_by(client, watch.since_, *watch.refreshed_ttl_);
        if (is_early || answered_by < watch.clock_.true_time(lost_at))
            breaks("failover_survival", who(watch) + " is told of a loss though the new master has its lock");
    }

    /// Checks a wait that has seen a switch, or began within a TTL after one. It may take one more poll.
    void check_wait(Wait& wait) {
        if (!recovery_.has_switched_since(wait.client_, wait.since_ - wait.ttl_)) return;
        const auto has_key = [&](const SimulatedServer& server) { return server.find(wait.key_) != nullptr; };
        if (std::ranges::any_of(servers_, has_key)) return wait.free_since_.reset();
        if (!wait.free_since_) wait.free_since_ = timeline_.now();
        const Duration answered_by = recovery_.answered_by(wait.client_, *wait.free_since_, wait.ttl_);
        const Duration now = (std::min)(timeline_.now(), wait.ends_at_ - recovery_.longest_rest_of_wait());
        if (now - wait.longest_pause_ > answered_by)
            breaks("failover_wait",
                   "client " + std::to_string(wait.client_) + " waits for a lock that is free");
    }

    void check_notified(const Watch& watch) {
        const bool can_be_notified =
            watch.lost_.stop_possible() && watch.machine_.paused_until < timeline_.now();
        if (can_be_notified && !watch.lost_.stop_requested())
            breaks("loss_in_time", who(watch) + " was not told that it has lost the lock");
    }

    void note_tenure(Watch& watch, FencingToken token) {
        watch.tenure_ = ++tenures_;
        if (!token) return;
        FencingToken& newest = newest_tokens_[watch.key_];
        if (token.value() <= newest.value()) {
            breaks("fencing", who(watch) + " was given " + std::to_string(token.value()) + " after " +
                                  std::to_string(newest.value()));
        }
        newest = token;
    }

    const Timeline& timeline_;
    const std::deque<SimulatedServer>& servers_;
    Recovery recovery_;
    Trace& trace_;
    std::vector<Wait*> waits_;
    std::vector<Watch*> watches_;
    std::optional<BrokenRule> broken_;
    std::uint64_t tenures_ = 0;
    std::uint64_t last_user_ = 0;
    std::map<std::string, FencingToken> newest_tokens_;  // by lock key
    FencingGate gate_;
};

}  // namespace detail
}  // namespace kunci::testing
