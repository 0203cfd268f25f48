#pragma once

#include "failovers.hpp"
#include "history.hpp"
#include "lock_names.hpp"
#include "tokens.hpp"
#include "violation.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::campaign {

/// The longest waits for a lock that nobody else wants, in nanoseconds. Standstill is included.
struct ClusterTimes {
    std::int64_t gap = 0;            ///< While its master was up.
    std::int64_t until_granted = 0;  ///< From when the cluster had agreed on a new master.
};

/// What a cluster promises beyond `FailoverRule`. Only a killed or hung master excuses anything, and only in
/// its own slots.
///
/// - A lock that nobody else wants is granted within `failover_delay`, fenced or not. If its master has
///   failed, it is granted within `failed_master_delay` of the switch.
/// - A release within the lease finds the lock, and is not refused for longer than `failover_delay`.
/// - No key stays until it expires when its client has no more use for it.
/// - No caller hears that it has asked the wrong node.
class ClusterRule {
  public:
    ClusterRule(const History& history, const Tokens& tokens, std::vector<Violation>& violations)
        : history_{history}, tokens_{tokens}, violations_{violations} {}

    ClusterTimes check() {
        if (!history_.cluster) return times_;
        for (const Tenure& each : history_.tenures) {
            if (each.lock >= first_own_lock) check_gap(each);
            check_found_by_release(each);
            check_release_not_refused(each);
        }
        for (const auto& [token, of_token] : tokens_) check_taken_away(token, of_token);
        if (history_.needless_errors > 0) {
            violations_.push_back({"errors", std::to_string(history_.needless_errors) +
                                                 " calls failed for what kunci must follow or wait out"});
        }
        return times_;
    }

  private:
    void check_gap(const Tenure& tenure) {
        const Failover* failover = failover_during(tenure.lock, tenure.called, tenure.entered);
        const std::int64_t from = std::max(tenure.called, failover != nullptr ? failover->switched : 0);
        const std::int64_t took = tenure.entered - from;
        std::int64_t& longest = failover != nullptr ? times_.until_granted : times_.gap;
        longest = std::max(longest, took);
        const std::int64_t limit = failover != nullptr ? failed_master_delay : failover_delay;
        if (took - held_up(history_, tenure.process, from, tenure.entered) <= limit) return;
        violations_.push_back(
            {"gap", name_of(tenure) + " was free, and was granted after " + in_ms(took), tenure.token});
    }

    void check_found_by_release(const Tenure& tenure) {
        if (tenure.release_result != ReleaseResult::no || tenure.release_ended >= tenure.valid_until) return;
        if (tokens_.at(tenure.token).was_released_by_its_client()) return;  // by a try without an answer
        if (failover_during(tenure.lock, tenure.called, tenure.release_ended) != nullptr) return;
        violations_.push_back({"kept", name_of(tenure) + " was gone before its release", tenure.token});
    }

    void check_release_not_refused(const Tenure& tenure) {
        const std::int64_t from = tenure.release_begun;
        const auto is_late_refusal = [&](const Sent* each) {
            return each->asked == Asked::release && each->answer.starts_with("TRYAGAIN") &&
                   each->begun - from - held_up(history_, tenure.process, from, each->begun) > failover_delay;
        };
        const auto& commands = tokens_.at(tenure.token).commands;
        // What follows a release that was executed only looks for orphans.
        const auto done = std::ranges::find_if(commands, [](const Sent* each) {
            return each->asked == Asked::release && !each->is_release_in_vain();
        });
        if (from == 0 || std::none_of(commands.begin(), done, is_late_refusal)) return;
        violations_.push_back(
            {"gap", name_of(tenure) + " stayed taken while its slot was moved", tenure.token});
    }

    void check_taken_away(std::string_view token, const TokenHistory& of_token) {
        const auto left = std::ranges::find_if(
            of_token.on_server, [&](const ServerTenure* key) { return was_left_behind(*key, of_token); });
        if (left == of_token.on_server.end()) return;
        violations_.push_back({"left behind",
                               (*left)->key + ", token " + short_form(token) + " was not deleted on server " +
                                   std::to_string((*left)->server),
                               std::string{token}});
    }

    [[nodiscard]] bool was_left_behind(const ServerTenure& key, const TokenHistory& of_token) const {
        const std::int64_t ended = of_token.ended();
        if (key.end != End::expired || ended == 0 || history_.was_killed(of_token.process())) return false;
        const std::int64_t gone = by_holders_clock(history_, key.last_expiry);
        const std::int64_t time = gone - ended - paused(history_, of_token.process(), ended, gone);
        if (time <= 2 * history_.operation_timeout) return false;
        const int lock = of_token.held != nullptr ? of_token.held->lock : of_token.commands.front()->lock;
        const std::int64_t made = made_at(history_, key);
        if (failover_during(lock, made, gone) != nullptr) return false;
        // The record of an atomic migration's source looks as if the key had expired there.
        const auto took_it = [&](const Move& each) {
            return each.kind == Move::Kind::atomic && each.homes.contains(home_of(lock)) &&
                   each.begun <= gone && each.ended >= made;
        };
        return std::ranges::none_of(history_.moves, took_it) ||
               std::ranges::count(of_token.on_server, End::deleted, &ServerTenure::end) == 0;
    }

    /// Returns the last failover of the lock's master in that time, or null.
    [[nodiscard]] const Failover* failover_during(int lock, std::int64_t from, std::int64_t to) const {
        const Failover* last = nullptr;
        for (const Failover& each : history_.failovers) {
            if (each.concerns(lock) && each.begun <= to && each.switched + failed_master_delay >= from)
                last = &each;
        }
        return last;
    }

    const History& history_;
    const Tokens& tokens_;
    std::vector<Violation>& violations_;
    ClusterTimes times_;
};

/// Returns what a campaign on a cluster has not put to the test, though it should have.
[[nodiscard]] inline std::vector<std::string> untested_in_cluster(const History& history,
                                                                  const LostLocks& lost) {
    const auto met = [&](Move::Kind kind, auto is_witness) {
        return std::ranges::any_of(history.moves, [&](const Move& move) {
            return move.kind == kind && std::ranges::any_of(history.tenures, [&](const Tenure& each) {
                       return move.homes.contains(home_of(each.lock)) && is_witness(move, each);
                   });
        });
    };
    const auto held_across = [](const Move& move, const Tenure& each) {
        return each.entered < move.begun && each.last_held > move.ended;
    };
    const auto fenced_within = [](const Move& move, const Tenure& each) {
        return each.fenced && each.called > move.begun && each.entered < move.ended;
    };
    std::vector<std::string> untested;
    for (const Move::Kind kind : Move::kinds) {
        const bool is_unknown_to_server =
            kind == Move::Kind::atomic && std::ranges::count(history.moves, kind, &Move::kind) == 0;
        if (is_unknown_to_server || met(kind, held_across)) continue;
        untested.push_back("no lock was held across " + std::string{name_of(kind)});
    }
    if (!met(Move::Kind::half_moved, fenced_within))
        untested.emplace_back("no fenced lock was taken in a half-moved slot");
    if (history.server.arrivals == 0) untested.emplace_back("no server has recorded a moved lock");
    if (history.server.reservations == 0) untested.emplace_back("no lock was handed to a waiter");
    const auto is_lost = [&](const Tenure& each) { return lost.lost_by(each) != nullptr; };
    if (std::ranges::any_of(history.failovers, &Failover::lagged) &&
        std::ranges::none_of(history.tenures, is_lost))
        untested.emplace_back("a replica that was cut off lacked no lock");
    return untested;
}

}  // namespace kunci::campaign
