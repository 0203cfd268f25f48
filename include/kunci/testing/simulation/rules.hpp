#pragma once

#include <kunci/engine/protocol/node/lease_terms.hpp>
#include <kunci/fencing_gate.hpp>
#include <kunci/fencing_token.hpp>
#include <kunci/lock_guard.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/testing/group_twin.hpp>
#include <kunci/testing/simulation/exposure.hpp>
#include <kunci/testing/simulation/recovery.hpp>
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
#include <string_view>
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

/// The invariants of a simulation, which must hold under all faults. They are checked after every event. The
/// checks use what no client or server knows: the true time, and the state of all machines at once. Among them:
/// - "containment": for as long as a holder believes in its lock, a quorum of servers keeps its token.
/// - "loss_in_time": a guard is told when its lease ends.
/// - "fencing": fencing tokens rise, and a resource refuses only older ones.
///
/// The workload adds "liveness": once the faults stop, everybody gets the lock. `Ghosts` and `Grants` add their rules.
///
/// A failover excuses only what it has really lost, and adds three rules:
/// - "failover_notice": a guard that refreshes is told in time that the new master lacks its lock.
/// - "failover_survival": it is not told of a loss if the new master has its lock, and answers in time.
/// - "failover_wait": a thread that waits for a lock that is free on the new master gets it in time.
///
/// In a **wipe**, a server loses all its keys and soon grants locks again. That too excuses only what it has really
/// lost, and adds three rules:
/// - "restart": a guard that reaches its servers is told of an empty restart before a rival gets its lock.
/// - "wipe_notice": a guard that refreshes is told in time that wipes have taken its lock.
/// - "wipe_survival": the guard of a Redlock outlasts the wipe of a minority. See `Exposure`.
///
/// `Recovery` says what is in time.
class Rules {
  public:
    /// Checks one holder, from the return of its acquire to the start of its release.
    class Watch {
      public:
        Watch(Rules& rules, const Threads::Machine& machine, const SimulatedClock& clock,
              const LockGuard& guard, const LockOptions& options)
            : Watch{rules, machine, clock, guard.token(), options, [&guard] { return guard.valid_until(); }} {
            lost_ = guard.stop_token();
            if (!options.auto_refresh || options.max_hold) return;
            refreshed_ttl_ = options.ttl.value();
            if (rules.servers_.size() == 1) return;
            exposure_.emplace(rules.servers_, rules.recovery_,
                              Exposure::Guard{machine.number, key_, token_, since_, *refreshed_ttl_});
        }
        /// For a token without a guard. Its holder gets no notice of a loss, and must check the clock itself.
        Watch(Rules& rules, const Threads::Machine& machine, const SimulatedClock& clock,
              const LockToken& token, const LockOptions& options)
            : Watch{rules, machine, clock, token, options, [&token] { return token.valid_until(); }} {}
        Watch(const Watch&) = delete;
        Watch& operator=(const Watch&) = delete;
        ~Watch() { end(); }

        void end() { std::erase(rules_.watches_, this); }

        /// Returns the number of this tenure, counting from 1 in order of their start. Tenures with the fencing
        /// token of one group have one number. Returns 0 if the lease had already expired when the watch began, or
        /// a failover or a wipe had lost it, or a failover had brought its group back.
        [[nodiscard]] std::uint64_t tenure() const { return tenure_; }

      private:
        friend Rules;

        Watch(Rules& rules, const Threads::Machine& machine, const SimulatedClock& clock,
              const LockToken& token, const LockOptions& options, std::function<TimePoint()> valid_until)
            : rules_{rules},
              machine_{machine},
              clock_{clock},
              key_{token.key()},
              token_{token.token()},
              fencing_token_{token.fencing_token()},
              lock_delay_{options.lock_delay.value()},
              valid_until_{std::move(valid_until)} {
            if (options.limit) limit_ = std::min(limit_, static_cast<double>(*options.limit));
            if (valid_until_() > clock_.now() && !rules_.is_lost_by_servers(*this)) rules_.note_tenure(*this);
            rules_.check_forgotten_holders(*this);
            rules_.watches_.push_back(this);
        }

        Rules& rules_;
        const Threads::Machine& machine_;
        const SimulatedClock& clock_;
        std::string key_;
        std::string token_;
        FencingToken fencing_token_;
        double limit_ = limit_of(token_);
        Duration lock_delay_;
        std::function<TimePoint()> valid_until_;
        std::stop_token lost_;
        std::uint64_t tenure_ = 0;
        Duration since_ = rules_.timeline_.now();
        std::optional<Duration> refreshed_ttl_;  // set for a guard that refreshes without end
        std::optional<Exposure> exposure_;       // set for such a guard of a Redlock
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

    /// For a workload in which each key belongs to a holder, a waiter or a try that is running. Rivals must then not keep
    /// the guard of a Redlock from a server for long.
    void expect_no_orphans() { recovery_.may_have_orphans = false; }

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
        bool has_group_changed = false;
        for (Watch* each : watches_) {
            const TimePoint until = each->valid_until_();
            const TimePoint now = each->clock_.now();
            if (each->exposure_) each->exposure_->update(timeline_.now());
            if (until <= now) {
                each->has_ended_ = each->lost_.stop_possible();
                // In the instant of `until`, the notice may be pending. A fast clock can skip that reading.
                if (until < now - Duration{1}) check_notified(*each);
                if (each->lost_.stop_requested() && !std::exchange(each->is_loss_checked_, true)) {
                    check_survival(*each, until);
                    check_survival_of_wipes(*each);
                }
                continue;
            }
            if (each->has_ended_ || each->lost_.stop_requested())
                breaks("no_revival", who(*each) + " has the lock again after it had lost it");
            // The passing of time alone can only end an excuse. Skip the check if nothing else has changed.
            if (std::exchange(each->certain_until_, until) == until &&
                std::exchange(each->changes_, changes) == changes && !each->is_excused_)
                continue;
            // No allowance for drift covers the `lock_delay`, so only half of it is demanded.
            check_containment(*each, each->clock_.true_time(until) + each->lock_delay_ / 2 - Duration{1});
            has_group_changed |= each->limit_ > 1;
        }
        if (has_group_changed) check_groups();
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
        last_user_ = std::max(last_user_, tenure);
        return true;
    }

  private:
    [[nodiscard]] static std::string who(const Watch& watch) {
        return "client " + std::to_string(watch.machine_.number);
    }

    /// Checks that a quorum of servers stores the holder's token until `until`. For ordinary locks, mutual
    /// exclusion follows from this rule, because two tokens cannot both have a quorum (see `protocol::Lease`). So
    /// this check fails no later than the moment when there are two holders.
    void check_containment(Watch& watch, Duration until) {
        const std::size_t keeping = count_keeping(watch, until);
        watch.is_excused_ = !is_quorum(keeping);
        if (is_quorum(keeping)) return;
        const std::size_t but_for_failovers = keeping + count_losses(watch, until, false);
        if (is_quorum(but_for_failovers)) {
            if (is_quorum(keeping + count_losses(watch, until, true))) return;
            return breaks("failover_notice", who(watch) + " still relies on what only an old master knows");
        }
        if (const Wiped wiped = find_wiped(watch, until); is_quorum(but_for_failovers + wiped.servers)) {
            if (timeline_.now() <= wiped.noticed_by) return;
            return breaks("wipe_notice",
                          who(watch) + " still relies on " + watch.key_ + ", which a wipe has taken");
        }
        breaks("containment", who(watch) + " is certain of the lock until " +
                                  std::to_string(until / std::chrono::microseconds{1}) + " us, and " +
                                  std::to_string(keeping) + " of " + std::to_string(servers_.size()) +
                                  " servers keep its token that long");
    }

    /// Checks that no lock has more holders than the lowest of their limits, and that they have one fencing token.
    /// A holder that no quorum keeps is left to `check_containment`.
    void check_groups() {
        struct Group {
            double holders = 0;
            double limit = unlimited;
            FencingToken token;
        };
        std::map<std::string_view, Group> groups;  // by lock key
        for (const Watch* each : watches_) {
            if (each->valid_until_() <= each->clock_.now() ||
                !is_quorum(count_keeping(*each, timeline_.now())))
                continue;
            Group& group = groups[each->key_];
            group.limit = std::min(group.limit, each->limit_);
            if (++group.holders > group.limit) {
                breaks("limit", who(*each) + " is holder " + lua_whole(group.holders) +
                                    " of a lock with the limit " + lua_whole(group.limit));
            }
            if (!each->fencing_token_ || each->tenure_ == 0 || was_wiped(*each)) continue;
            if (group.token && group.token != each->fencing_token_)
                breaks("fencing", who(*each) + " has another fencing token than the rest of its group");
            group.token = each->fencing_token_;
        }
    }

    /// A second copy of its claim may then put the holder into a new group, whose fencing token it does not have.
    [[nodiscard]] bool was_wiped(const Watch& watch) const {
        return std::ranges::any_of(servers_, [&](const SimulatedServer& server) {
            return server.wiped_at(watch.key_, watch.token_, Duration::zero()).has_value();
        });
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

    struct Wiped {
        std::size_t servers = 0;
        Duration noticed_by{0};  // when the holder must know of all of them
    };
    /// Finds the servers that would keep the token until `until`, but for a wipe.
    [[nodiscard]] Wiped find_wiped(const Watch& watch, Duration until) const {
        Wiped wiped;
        for (std::size_t i = 0; i < servers_.size(); ++i) {
            const std::optional<Duration> at = servers_[i].wiped_at(watch.key_, watch.token_, until);
            if (!at || servers_[i].keeps(watch.key_, watch.token_, until)) continue;
            ++wiped.servers;
            const Duration since = std::max(*at, watch.since_);
            const Duration noticed_by =
                watch.refreshed_ttl_
                    ? recovery_.noticed_by(watch.machine_.number, i, since, *watch.refreshed_ttl_)
                    : Duration::max();
            wiped.noticed_by = std::max(wiped.noticed_by, noticed_by);
        }
        return wiped;
    }

    /// Checks a tenure that begins now against the guards of its lock that restarts have made their servers forget.
    void check_forgotten_holders(const Watch& rival) {
        if (rival.valid_until_() <= rival.clock_.now() || !is_quorum(count_keeping(rival, timeline_.now())))
            return;
        for (const Watch* each : watches_) {
            const bool excludes = each->key_ == rival.key_ && std::min(each->limit_, rival.limit_) == 1;
            if (excludes && each->valid_until_() > each->clock_.now() && must_know_of_restarts(*each))
                breaks("restart", who(rival) + " gets " + rival.key_ + " after a restart, but " + who(*each) +
                                      " still relies on it");
        }
    }

    /// Whether a server has lost the key of this guard, and each has done so by a restart that it must notice in time.
    [[nodiscard]] bool must_know_of_restarts(const Watch& watch) const {
        bool is_forgotten = false;
        for (std::size_t i = 0; i < servers_.size() && watch.refreshed_ttl_; ++i) {
            const std::optional<Duration> at =
                servers_[i].wiped_at(watch.key_, watch.token_, Duration::zero());
            if (!at) continue;
            if (*at != servers_[i].restarted_at() || *at < watch.since_ ||
                !recovery_.notices_restart_in_time(watch.machine_.number, i, *watch.refreshed_ttl_))
                return false;
            is_forgotten = true;
        }
        return is_forgotten;
    }

    /// Such a tenure has no place in the order of fencing tokens: the lock may have been granted again meanwhile.
    [[nodiscard]] bool is_lost_by_servers(const Watch& watch) const {
        const Duration now = timeline_.now();
        return !is_quorum(count_keeping(watch, now)) &&
               count_losses(watch, now, false) + find_wiped(watch, now).servers > 0;
    }

    /// Checks a guard that was just told that it has lost the lock.
    void check_survival_of_wipes(const Watch& watch) {
        if (watch.exposure_ && watch.exposure_->must_survive(timeline_.now()))
            breaks("wipe_survival", who(watch) + " has lost " + watch.key_ + " to the wipe of a minority");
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
        const Duration now = std::min(timeline_.now(), wait.ends_at_ - recovery_.longest_rest_of_wait());
        if (now - wait.longest_pause_ - recovery_.grace_of_wait(wait.client_, wait.since_) > answered_by)
            breaks("failover_wait",
                   "client " + std::to_string(wait.client_) + " waits for a lock that is free");
    }

    void check_notified(const Watch& watch) {
        const bool can_be_notified =
            watch.lost_.stop_possible() && watch.machine_.paused_until < timeline_.now();
        if (can_be_notified && !watch.lost_.stop_requested())
            breaks("loss_in_time", who(watch) + " was not told that it has lost the lock");
    }

    /// Only a member of a group may get the newest token again, and only if that is a group's.
    void note_tenure(Watch& watch) {
        const FencingToken token = watch.fencing_token_;
        Newest& newest = newest_[watch.key_];
        const bool is_shared = watch.limit_ > 1;
        if (token && is_shared && newest.is_shared && token == newest.token) {
            watch.tenure_ = newest.tenure;
            return;
        }
        const bool is_too_old = token && token <= newest.token;
        if (is_too_old && is_of_inherited_group(watch)) return;
        watch.tenure_ = ++tenures_;
        if (is_too_old) {
            breaks("fencing", who(watch) + " was given " + std::to_string(token.value()) + " after " +
                                  std::to_string(newest.token.value()));
        }
        if (token) newest = {token, watch.tenure_, is_shared};
    }

    /// A failover may bring back a group that has ended. Its new members get its old token.
    [[nodiscard]] bool is_of_inherited_group(const Watch& watch) const {
        return std::ranges::any_of(servers_, [&](const SimulatedServer& server) {
            return server.has_inherited(watch.key_, std::to_string(watch.fencing_token_.value()));
        });
    }

    struct Newest {
        FencingToken token;
        std::uint64_t tenure = 0;
        bool is_shared = false;
    };

    const Timeline& timeline_;
    const std::deque<SimulatedServer>& servers_;
    Recovery recovery_;
    Trace& trace_;
    std::vector<Wait*> waits_;
    std::vector<Watch*> watches_;
    std::optional<BrokenRule> broken_;
    std::uint64_t tenures_ = 0;
    std::uint64_t last_user_ = 0;
    std::map<std::string, Newest> newest_;  // by lock key
    FencingGate gate_;
};

}  // namespace detail
}  // namespace kunci::testing
