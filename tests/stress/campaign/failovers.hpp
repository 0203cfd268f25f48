#pragma once

#include "history.hpp"
#include "tokens.hpp"
#include "violation.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// How soon after a switch a holder knows of its loss, and a client gets a lock again. In nanoseconds.
inline constexpr std::int64_t failover_delay = 300'000'000;
/// The same after a cluster has replaced a killed or hung master. No node announces that, so a client must ask.
inline constexpr std::int64_t failed_master_delay = 500'000'000;

/// Whether a guard was told of a loss before its lease had run out. Only a server's reply can cause that.
[[nodiscard]] inline bool was_told_by_a_server(const Tenure& tenure) {
    return tenure.lost_at != 0 && tenure.lost_at < tenure.valid_until;
}

/// The tenures that a failover has lost: the old master had the key, and the new one lacked it while the
/// holder relied on it. Only the servers' records decide that. A key that the new master has deleted before
/// its expiry does not count as lost.
class LostLocks {
  public:
    LostLocks(const History& history, const Tokens& tokens) : history_{history}, tokens_{tokens} {
        for (const Tenure& each : history.tenures) {
            if (const Failover* failover = find_cause(each)) causes_[&each] = failover;
        }
    }

    /// Null if no failover has lost it.
    [[nodiscard]] const Failover* lost_by(const Tenure& tenure) const {
        const auto found = causes_.find(&tenure);
        return found != causes_.end() ? found->second : nullptr;
    }

    /// Whether a failed master has taken the key along, even if its holder had no use for it by then.
    [[nodiscard]] bool was_never_replicated(const Tenure& tenure) const {
        return std::ranges::any_of(history_.failovers, [&](const Failover& each) {
            return each.concerns(tenure.lock) && tenure.called <= each.switched &&
                   kept_until(tenure, each.from) > each.begun && kept_until(tenure, each.to) == 0;
        });
    }

    /// Whether a failover explains that `second` entered while `first` was held. It must have lost exactly one
    /// of them. That can be the second one, if the old master granted it.
    [[nodiscard]] bool explains_overlap(const Tenure& first, const Tenure& second) const {
        const auto had_begun = [&](const Failover* each) {
            return each != nullptr && each->begun <= second.entered;
        };
        return lost_by(first) != lost_by(second) && (had_begun(lost_by(first)) || had_begun(lost_by(second)));
    }

    /// The last expiry of the tenure's key on a server, by the holders' clock. 0 if it never had the key.
    [[nodiscard]] std::int64_t kept_until(const Tenure& tenure, int server) const {
        std::int64_t until = 0;
        for (const ServerTenure* key : tokens_.at(tenure.token).on_server) {
            if (key->server != server) continue;
            until = std::max(until,
                             by_holders_clock(history_, key->last_expiry + 1));  // it lives through that ms
        }
        return until;
    }

  private:
    [[nodiscard]] const Failover* find_cause(const Tenure& tenure) const {
        const std::int64_t needed_until =
            was_told_by_a_server(tenure) ? tenure.lost_at : std::max(tenure.entered, tenure.last_held);
        const std::vector<Failover>& all = history_.failovers;
        for (std::size_t i = 0; i < all.size() && all[i].begun <= needed_until; ++i) {
            if (!all[i].concerns(tenure.lock) || all[i].ended < tenure.called) continue;
            if (i + 1 < all.size() && all[i + 1].begun <= tenure.entered) continue;
            if (kept_until(tenure, all[i].from) != 0 && survived_until(tenure, all[i]) <= needed_until) {
                return &all[i];
            }
        }
        return nullptr;
    }

    /// In a cluster, the key may have gone on from the new master to another one.
    [[nodiscard]] std::int64_t survived_until(const Tenure& tenure, const Failover& failover) const {
        std::int64_t until = kept_until(tenure, failover.to);
        if (!history_.cluster || until == 0) return until;
        for (const ServerTenure* key : tokens_.at(tenure.token).on_server) {
            if (key->server != failover.from) until = std::max(until, kept_until(tenure, key->server));
        }
        return until;
    }

    const History& history_;
    const Tokens& tokens_;
    std::map<const Tenure*, const Failover*> causes_;
};

/// The longest times that the failovers of a campaign took, in nanoseconds. Standstill is included.
struct FailoverTimes {
    std::int64_t until_told = 0;     ///< From a switch until a guard that refreshes itself knew of its loss.
    std::int64_t until_granted = 0;  ///< From when a new master could grant locks until each process had one.
    int grants_checked = 0;          ///< How often a process had the time to get a lock from a new master.
};

/// The promises for a failover. No time limit counts the pauses of the history. In a
/// cluster, the limit is `failed_master_delay`.
///
/// - A guard that refreshes itself knows of a lost lock within `failover_delay` of the switch.
/// - Any other holder of a lost lock believes in it until its lease ends. The old master neither grants nor
///   extends a lease later than `failover_delay` after the switch.
/// - What the new master has is kept, unless the lease runs out before that master can refresh it.
/// - Each process gets a lock from the new master within `failover_delay`, or later on a slow machine.
class FailoverRule {
  public:
    FailoverRule(const History& history, const LostLocks& lost, std::vector<Violation>& violations)
        : history_{history}, lost_{lost}, violations_{violations} {}

    FailoverTimes check() {
        if (!history_.has_replicas()) return times_;
        std::set<int> processes;
        for (const Tenure& each : history_.tenures) {
            processes.insert(each.process);
            if (const Failover* failover = lost_.lost_by(each)) {
                check_lease(each, *failover);
                check_told(each, *failover);
            } else {
                check_kept(each);
            }
        }
        if (history_.cluster) return times_;  // `ClusterRule` times every grant
        for (const Failover& each : history_.failovers) {
            for (const int process : processes) check_granted_again(each, process);
        }
        return times_;
    }

  private:
    void check_lease(const Tenure& tenure, const Failover& failover) {
        const std::int64_t last_grant = std::max(tenure.entered, tenure.valid_until - history_.ttl);
        if (!is_late(tenure.process, failover.switched, last_grant)) return;
        violate(
            "old master", tenure,
            "was granted or refreshed there " + in_ms(last_grant - failover.switched) + " after the switch");
    }

    void check_told(const Tenure& tenure, const Failover& failover) {
        if (!tenure.auto_refresh || tenure.last_held == 0) return;
        const std::int64_t ended = tenure.lost_at != 0 ? tenure.lost_at : tenure.release_begun;
        const std::int64_t believed_until = std::max(tenure.last_held, ended);
        times_.until_told = std::max(times_.until_told, believed_until - failover.switched);
        if (!is_late(tenure.process, failover.switched, believed_until)) return;
        violate("told of a failover", tenure,
                "was lost, and did not know it " + in_ms(believed_until - failover.switched) +
                    " after the switch");
    }

    void check_kept(const Tenure& tenure) {
        if (was_told_by_a_server(tenure)) return violate("kept", tenure, "was told of a loss that was none");
        if (!tenure.auto_refresh || tenure.lost_at == 0) return;
        const auto was_in_the_way = [&](const Failover& each) {
            return each.concerns(tenure.lock) && each.begun <= tenure.valid_until &&
                   !is_late(tenure.process, each.usable, tenure.valid_until);
        };
        const bool stood_still = paused(history_, tenure.process, tenure.valid_until - history_.ttl,
                                        tenure.valid_until) > history_.ttl / 2;
        if (stood_still || std::ranges::any_of(history_.failovers, was_in_the_way)) return;
        violate("kept", tenure, "ran out, though a master was there to refresh it");
    }

    /// On a busy machine the sentinels fail over unasked, also right after another failover or at the end of a run.
    [[nodiscard]] bool had_time_for_a_grant(const Failover& failover, int process) const {
        const std::int64_t due = failover.usable + failover_delay;
        const auto ended = history_.clients_ended.find(process);
        if (ended != history_.clients_ended.end() && ended->second < due) return false;
        const auto begun = history_.clients_begun.find(process);
        if (begun != history_.clients_begun.end() && begun->second > failover.switched) return false;
        return std::ranges::none_of(history_.failovers, [&](const Failover& next) {
            return next.switched > failover.switched && next.switched < due;
        });
    }

    void check_granted_again(const Failover& failover, int process) {
        if (!had_time_for_a_grant(failover, process)) return;
        ++times_.grants_checked;
        const Tenure* first = nullptr;
        for (const Tenure& each : history_.tenures) {
            if (each.process != process || each.entered < failover.switched) continue;
            if (lost_.kept_until(each, failover.to) == 0) continue;
            if (first == nullptr || each.entered < first->entered) first = &each;
        }
        if (first == nullptr) {
            violations_.push_back(
                {"granted again", "process " + std::to_string(process) + " got no lock from a new master"});
            return;
        }
        times_.until_granted = std::max(times_.until_granted, first->entered - failover.usable);
        const auto lost_time = held_up(history_, process, failover.usable, first->entered);
        if (first->entered - failover.usable - lost_time <= failover_delay) return;
        violate("granted again", *first,
                "was the first from a new master, after " + in_ms(first->entered - failover.usable));
    }

    [[nodiscard]] bool is_late(int process, std::int64_t from, std::int64_t to) const {
        return to - from - paused(history_, process, from, to) >
               (history_.cluster ? failed_master_delay : failover_delay);
    }

    void violate(std::string rule, const Tenure& tenure, const std::string& what) {
        violations_.push_back({std::move(rule), name_of(tenure) + ' ' + what, tenure.token});
    }

    const History& history_;
    const LostLocks& lost_;
    std::vector<Violation>& violations_;
    FailoverTimes times_;
};

}  // namespace kunci::campaign
