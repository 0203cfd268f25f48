#pragma once

#include <kunci/fencing_gate.hpp>
#include <kunci/fencing_token.hpp>

#include "failovers.hpp"
#include "history.hpp"
#include "tokens.hpp"
#include "violation.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// The rules for fencing tokens: no two tenures of a lock have the same, they rise in the order in which it was held, and a
/// gate that asks for them refuses nobody who holds it.
///
/// Only members of a group may have the same. By the order, those that hold the lock together must, and the token of
/// a writer lies strictly between those of the groups before and after it.
///
/// A lock that a failover has lost is not held, whatever its holder believes. So a gate may refuse that holder. It
/// may also refuse the true holder, if the old master has given a later token. But tokens follow the servers'
/// clock, which is the same for all here. So they stay unique, and larger than all that were granted before the call.
/// In a cluster the counters are ahead of the clock, so nothing is asked of a lost lock's token there.
class FencingRule {
  public:
    FencingRule(const History& history, const LostLocks& lost, std::vector<Violation>& violations)
        : history_{history}, lost_{lost}, violations_{violations} {}

    void check() {
        std::map<int, Tenures> of_lock;
        for (const Tenure& each : history_.tenures) {
            if (each.fenced) of_lock[each.lock].push_back(&each);
        }
        for (auto& [lock, tenures] : of_lock) {
            const auto is_lost = [this](const Tenure* each) { return lost_.lost_by(*each) != nullptr; };
            const auto is_forgotten = [&](const Tenure* each) {
                return is_lost(each) || lost_.was_never_replicated(*each);
            };
            if (history_.cluster) std::erase_if(tenures, is_forgotten);
            check_unique(tenures);
            if (std::ranges::any_of(tenures, is_lost)) {
                check_order(tenures, [](const Tenure* each) { return each->called; });
                std::erase_if(tenures, is_lost);
            }
            check_order(tenures, [](const Tenure* each) { return std::max(each->called, each->last_held); });
            check_gate(tenures);
        }
    }

  private:
    using Tenures = std::vector<const Tenure*>;

    void check_unique(const Tenures& tenures) {
        std::map<FencingToken, const Tenure*> owners;
        for (const Tenure* each : tenures) {
            const auto [owner, is_new] = owners.emplace(each->fencing_token, each);
            if (is_new || (each->limit > 1 && owner->second->limit > 1)) continue;
            violate("fencing, unique", *each, "is also that of " + name_of(*owner->second));
        }
    }

    // Tenure B follows tenure A if B was still reported as held, or was first requested, after A was granted.
    // The reason is that a lost lock does not come back.
    template <typename After>
    void check_order(Tenures tenures, After after) {
        Tenures by_entry = tenures;
        std::ranges::sort(by_entry, {}, &Tenure::entered);
        std::ranges::sort(tenures, {}, after);
        auto next = by_entry.begin();
        const Tenure* newest = nullptr;  // of those that had got it by then
        for (const Tenure* each : tenures) {
            for (; next != by_entry.end() && (*next)->entered <= after(each); ++next) {
                if (newest == nullptr || newest->fencing_token < (*next)->fencing_token) newest = *next;
            }
            if (newest == nullptr || newest->fencing_token <= each->fencing_token) continue;
            violate("fencing, order", *each,
                    "is smaller than " + std::to_string(newest->fencing_token.value_or(0)) +
                        ", which had been given before to " + name_of(*newest));
        }
    }

    // Each look at the lock stands for an access to what it protects. Only the first and the last of a tenure matter: a gate is
    // closed by the first, and one that lets the last pass has let pass those before it.
    void check_gate(const Tenures& tenures) {
        struct Access {
            std::int64_t at;
            const Tenure* by;
            bool while_held;
        };
        std::vector<Access> accesses;
        for (const Tenure* each : tenures) {
            accesses.push_back({each->entered, each, false});  // perhaps too late, which a gate cannot know
            if (each->last_held != 0) accesses.push_back({each->last_held, each, true});
        }
        std::ranges::stable_sort(accesses, {}, &Access::at);
        FencingGate gate;
        for (const Access& each : accesses) {
            if (gate.admit(each.by->fencing_token) || !each.while_held) continue;
            violate("fencing at a gate", *each.by,
                    "was refused after " + std::to_string(gate.newest().value_or(0)) + ", though it held");
        }
    }

    void violate(std::string rule, const Tenure& tenure, const std::string& what) {
        violations_.push_back({std::move(rule),
                               name_of(tenure) + ": fencing token " +
                                   std::to_string(tenure.fencing_token.value_or(0)) + ' ' + what,
                               tenure.token});
    }

    const History& history_;
    const LostLocks& lost_;
    std::vector<Violation>& violations_;
};

/// How often several servers did not agree at once on a fencing token.
struct SecondRounds {
    std::size_t acquires = 0;  ///< That were fenced, and got the lock.
    std::size_t taken = 0;     ///< Those of them that took another round.
};

/// Whether a server was asked again after it had refused the token. A waiter does that in its turn, on all servers.
[[nodiscard]] inline bool tried_again(const TokenHistory& of_token) {
    return std::ranges::any_of(of_token.commands, [&](const Sent* again) {
        const auto had_refused = [again](const Sent* each) {
            return each->server == again->server && each->answer.starts_with("{0, ") &&
                   each->ended <= again->begun;
        };
        return again->asked == Asked::claim && again->begun <= of_token.held->entered &&
               std::ranges::any_of(of_token.commands, had_refused);
    });
}

/// Whether its client had to ask a server again that had granted the lock already, before it had its fencing token. Only `tried_again`
/// makes it do that, too: what it asks again has refused the lock, or has not been heard, and what was granted to a try that came to
/// nothing had another token. Whether the second answer has come does not count, since the first ones of others may do.
[[nodiscard]] inline bool took_second_round(const TokenHistory& of_token) {
    const auto in_time = [&](const Sent* each) { return each->begun <= of_token.held->entered; };
    return std::ranges::any_of(of_token.commands, [&](const Sent* again) {
        const auto had_granted = [again](const Sent* each) {
            return each->server == again->server && each->was_granted() && each->ended <= again->begun;
        };
        return again->asked == Asked::claim && in_time(again) &&
               std::ranges::any_of(of_token.commands, had_granted);
    });
}

[[nodiscard]] inline SecondRounds second_rounds(const Tokens& tokens) {
    SecondRounds rounds;
    for (const auto& [token, of_token] : tokens) {
        if (of_token.held == nullptr || !of_token.held->fenced) continue;
        ++rounds.acquires;
        if (took_second_round(of_token) && !tried_again(of_token)) ++rounds.taken;
    }
    return rounds;
}

}  // namespace kunci::campaign
