#pragma once

#include <kunci/detail/token_kind.hpp>

#include "failovers.hpp"
#include "history.hpp"
#include "tokens.hpp"
#include "violation.hpp"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <vector>

namespace kunci::campaign {

/// For how long a process may get no lock while an address is foreign, in nanoseconds. A new one has to start, too.
inline constexpr std::int64_t longest_pause_in_visit = 1'000'000'000;

/// What a client promises beside a second installation. A visit excuses nothing in the other rules, so `FailoverRule`
/// finds a lock that it has cost.
///
/// - The second installation grants no lock, and executes no write.
/// - Each process goes on getting locks during a visit. The time of a failover does not count.
class NeighbourRule {
  public:
    NeighbourRule(const History& history, const Tokens& tokens, std::vector<Violation>& violations)
        : history_{history}, tokens_{tokens}, violations_{violations} {}

    void check() {
        check_writes();
        check_grants();
        for (const Visit& each : history_.visits) {
            for (const auto& [process, begun] : history_.clients_begun)
                check_progress(process, std::max(each.from, begun), std::min(each.to, end_of(process, each)));
        }
    }

  private:
    void check_writes() {
        if (history_.foreign_writes.empty()) return;
        std::string what = "the second installation executed " +
                           std::to_string(history_.foreign_writes.size()) + " writes, such as:";
        for (const std::string& word : history_.foreign_writes.front()) what += ' ' + word;
        violations_.push_back({"foreign write", what});
    }

    /// Names one tenure of each process, because a client that has gone astray gets hundreds.
    void check_grants() {
        std::set<int> processes;
        for (const std::vector<std::string>& write : history_.foreign_writes) {
            const auto found = write.at(0) == "SET" ? tokens_.find(kunci::detail::without_label(write.at(2)))
                                                    : tokens_.end();
            const Tenure* held = found != tokens_.end() ? found->second.held : nullptr;
            if (held == nullptr || !processes.insert(held->process).second) continue;
            violations_.push_back(
                {"foreign grant", name_of(*held) + " was granted by the second installation", held->token});
        }
    }

    void check_progress(int process, std::int64_t from, std::int64_t to) {
        std::set<std::int64_t> grants{to};
        for (const Tenure& each : history_.tenures) {
            if (each.process == process && each.entered > from && each.entered < to)
                grants.insert(each.entered);
        }
        std::int64_t last = from;
        for (const std::int64_t next : grants) {
            if (next - last > longest_pause_in_visit &&
                time_for_a_grant(process, last, next) > longest_pause_in_visit) {
                violations_.push_back({"progress", "process " + std::to_string(process) +
                                                       " got no lock for " + in_ms(next - last) +
                                                       " while an address was foreign"});
            }
            last = next;
        }
    }

    /// Returns how much of that time is left without failovers, standstill and a slow machine.
    [[nodiscard]] std::int64_t time_for_a_grant(int process, std::int64_t from, std::int64_t to) const {
        std::int64_t time = to - from - held_up(history_, process, from, to);
        for (const Failover& each : history_.failovers)
            time -= std::max<std::int64_t>(0, std::min(to, each.usable) - std::max(from, each.begun));
        return time;
    }

    [[nodiscard]] std::int64_t end_of(int process, const Visit& visit) const {
        const auto ended = history_.clients_ended.find(process);
        return ended != history_.clients_ended.end() ? ended->second : visit.to;
    }

    const History& history_;
    const Tokens& tokens_;
    std::vector<Violation>& violations_;
};

/// Returns what a campaign with neighbours has not put to the test, though it should have.
[[nodiscard]] inline std::vector<std::string> untested_by_neighbours(const History& history) {
    const auto met = [&](const auto& all, auto is_witness) {
        return std::ranges::any_of(history.visits, [&](const Visit& visit) {
            return std::ranges::any_of(all, [&](const auto& each) { return is_witness(visit, each); });
        });
    };
    const auto held_across = [](const Visit& visit, const Tenure& each) {
        return each.entered < visit.from && each.last_held > visit.from + failed_master_delay;
    };
    const auto switched_within = [](const Visit& visit, const Failover& each) {
        return each.switched > visit.from && each.switched < visit.to;
    };
    std::vector<std::string> untested;
    if (!met(history.tenures, held_across))
        untested.emplace_back("no lock was held while an address changed hands");
    if (!met(history.failovers, switched_within))
        untested.emplace_back("there was no failover while an address was foreign");
    return untested;
}

}  // namespace kunci::campaign
