#pragma once

// What `kunci doctor` says of a sentinel that names another master than the majority.

#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/engine/redis/sentinel/master_vote.hpp>
#include <kunci/kunci.hpp>

#include "findings.hpp"
#include "sentinel_view.hpp"

#include <algorithm>
#include <string>
#include <vector>

namespace kunci::command {

/// Returns, for example, "10.0.0.1:26379: it names 10.0.0.7:6379 at epoch 3".
[[nodiscard]] inline std::string claim_of(const SentinelView& view) {
    const detail::sentinel::Report& report = view.report;
    return view.contact.text() + ": it names " + report.master.text() +
           (report.epoch ? " at epoch " + std::to_string(*report.epoch) : "") +
           (view.role == detail::sentinel::Role::replica ? ", which is a replica" : "");
}

/// Whether two sentinels belong to one installation. IDs decide if there are some, because addresses are reused.
[[nodiscard]] inline bool is_same_group(const detail::sentinel::Report& one,
                                        const detail::sentinel::Report& other) {
    const auto knows = [](const detail::sentinel::Report& who, const detail::sentinel::Report& whom) {
        return !whom.id.empty() && std::ranges::count(who.peers, whom.id, &detail::sentinel::Peer::id) > 0;
    };
    if (knows(one, other) || knows(other, one)) return true;
    if (!one.id.empty() && !other.id.empty() && !one.peers.empty() && !other.peers.empty()) return false;
    return detail::sentinel::has_replica(one, other.master) ||
           detail::sentinel::has_replica(other, one.master);
}

/// `majority`: the sentinels that name the master, the greatest epoch first. REQUIRES: it is not empty.
[[nodiscard]] inline Finding judge_dissent(const SentinelView& view,
                                           const std::vector<SentinelView>& majority) {
    const auto finding = [&view](Grade grade, const std::string& verdict, const std::string& advice) {
        return Finding{grade, "sentinel", claim_of(view) + verdict, advice};
    };
    const auto is_related = [&](const SentinelView& each) { return is_same_group(view.report, each.report); };
    const auto tells_lists = [](const SentinelView& each) { return each.replicas.is(Reply::Kind::array); };
    const bool is_ours = std::ranges::any_of(majority, is_related);
    const auto epoch = majority.front().report.epoch;
    const std::string if_it_lasts =
        "if that lasts, see whether it can reach the other sentinels and the master";
    const std::string risk = ": a client that reaches only this sentinel locks on another master";

    if (is_ours && view.report.epoch < epoch)
        return finding(Grade::warn, ", and has missed a failover: kunci ignores it", if_it_lasts);
    if (view.role == detail::sentinel::Role::replica) {
        return finding(Grade::warn, ": kunci ignores it",
                       "if that lasts, give it the master with SENTINEL REMOVE and SENTINEL MONITOR");
    }
    if (is_ours && view.report.epoch > epoch)
        return finding(Grade::warn, ", after a failover that the others do not confirm", if_it_lasts);
    if (is_ours) {
        return finding(Grade::bad, ", although it is of the same group" + risk,
                       "give all sentinels the same address in SENTINEL MONITOR");
    }
    if (std::ranges::none_of(majority, tells_lists)) {
        return finding(view.report.epoch < epoch ? Grade::warn : Grade::bad,
                       ", and either lags or belongs to another installation",
                       "if that lasts, take it out of the URL");
    }
    return finding(Grade::bad, ", and belongs to another installation" + risk,
                   "take it out of the URL, and give each installation its own master name or password");
}

}  // namespace kunci::command
