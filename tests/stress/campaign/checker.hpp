#pragma once

#include "cluster_rule.hpp"
#include "failovers.hpp"
#include "fencing.hpp"
#include "history.hpp"
#include "holders.hpp"
#include "kind_rule.hpp"
#include "neighbour_rule.hpp"
#include "orphans.hpp"
#include "service.hpp"
#include "tokens.hpp"
#include "violation.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// Proves from what the holders and the server have written down that no rule of a lock was broken, or tells which.
class Checker {
  public:
    /// `loss_delay`: how late a loss may be told, in nanoseconds.
    Checker(const History& history, const Tokens& tokens, std::int64_t loss_delay)
        : history_{history}, tokens_{tokens}, lost_{history, tokens}, loss_delay_{loss_delay} {}

    [[nodiscard]] std::vector<Violation> check() {
        NeighbourRule{history_, tokens_, violations_}.check();  // first, because it explains the others
        for_each_entry(history_,
                       [this](const Tenure& each, const Holders& holders) { check_entry(each, holders); });
        for (const auto& each : history_.tenures) {
            check_loss_in_time(each);
            check_against_servers(each);
        }
        check_server();
        check_progress();
        if (history_.mixes_kinds) {
            KindRule{history_, tokens_, violations_}.check();
        } else {
            check_service(history_, violations_);
        }
        FencingRule{history_, lost_, violations_}.check();
        failover_times_ = FailoverRule{history_, lost_, violations_}.check();
        cluster_times_ = ClusterRule{history_, tokens_, violations_}.check();
        check_orphans();
        for (const auto& each : history_.without_turn) violate("liveness", "no turn for " + each);
        for (const auto& each : history_.keys_left)
            violate("nothing left", "a TTL after the end there is " + each);
        return std::move(violations_);
    }

    [[nodiscard]] const LostLocks& lost() const { return lost_; }
    /// REQUIRES, as for the next two: `check()` was called.
    [[nodiscard]] const FailoverTimes& failover_times() const { return failover_times_; }
    [[nodiscard]] const ClusterTimes& cluster_times() const { return cluster_times_; }
    /// For how long two holders believed in one lock, each time that a failover explains it.
    [[nodiscard]] const std::vector<std::int64_t>& overlaps() const { return overlaps_; }

  private:
    void violate(std::string rule, std::string what) {
        violations_.push_back({std::move(rule), std::move(what)});
    }
    void violate(std::string rule, const Tenure& tenure, const std::string& what) {
        violations_.push_back({std::move(rule), name_of(tenure) + ' ' + what, tenure.token});
    }

    // FailoverRule limits for how long the holder of a lost lock may believe in it.
    void check_entry(const Tenure& tenure, const Holders& holders) {
        const std::int64_t limit = lowest_limit(tenure, holders);
        if (std::ssize(holders) < limit) return;
        if (limit > 1) {
            return violate("exclusion", tenure,
                           "entered at " + std::to_string(tenure.entered) + " beside " +
                               std::to_string(holders.size()) + " others, though the lowest limit was " +
                               std::to_string(limit));
        }
        for (const Tenure* holder : holders) {
            if (!lost_.explains_overlap(*holder, tenure)) {
                return violate("exclusion", tenure,
                               "entered at " + std::to_string(tenure.entered) + ", while " +
                                   name_of(*holder) + " held it until " + std::to_string(holder->last_held));
            }
            overlaps_.push_back(std::min(holder->last_held, tenure.last_held) - tenure.entered);
        }
    }

    // A failover can lose a release, too. The key then stays on the new master, and its client cannot know.
    void check_orphans() {
        if (history_.has_replicas()) return;
        OrphanRule orphans{history_, violations_};
        for (const auto& [token, of_token] : tokens_) orphans.check(token, of_token);
    }

    void check_loss_in_time(const Tenure& tenure) {
        if (tenure.last_held != 0 && tenure.last_held >= tenure.valid_until) {
            violate("loss in time", tenure, "was held beyond valid_until");
        }
        if (tenure.losses > 1) violate("loss in time", tenure, "was told twice");
        if (tenure.lost_at == 0) {
            const bool must_know = tenure.guarded && tenure.release_begun != 0 &&
                                   lateness(tenure, tenure.valid_until, tenure.release_begun) > loss_delay_;
            if (must_know) violate("loss in time", tenure, "was never told");
            return;
        }
        if (tenure.lost_at < tenure.valid_when_lost) violate("loss in time", tenure, "was told too early");
        const auto late = lateness(tenure, tenure.valid_when_lost, tenure.lost_at);
        if (late > loss_delay_) {
            violate("loss in time", tenure, "was told " + std::to_string(late / 1'000'000) + " ms late");
        }
    }

    /// For how long the holder could have been notified that the lease was over. A holder cannot be notified
    /// before it has the guard. On a busy machine it may get the guard after the lease has expired.
    [[nodiscard]] std::int64_t lateness(const Tenure& tenure, std::int64_t over, std::int64_t told) const {
        const std::int64_t from = std::max(over, tenure.entered);
        return told - from - paused(history_, tenure.process, from, told);
    }

    // What is true of a lock is so on a quorum of the servers; what must never be is so on none.
    void check_against_servers(const Tenure& tenure) {
        const auto& keys = tokens_.at(tenure.token).on_server;
        const auto servers_where = [&](auto is) {
            std::set<int> servers;
            for (const ServerTenure* key : keys) {
                if (is(*key)) servers.insert(key->server);
            }
            return static_cast<int>(servers.size());
        };
        const int quorum = history_.quorum();
        const int made = servers_where([](const ServerTenure&) { return true; });
        if (made < quorum) {
            return violate("own token", tenure, "is not in the server's record");
        }
        const auto lived_until = [&](const ServerTenure& key) {
            return to_wall(tenure.last_held) <= key.last_expiry;
        };
        const int deleted = servers_where([](const ServerTenure& key) { return key.end == End::deleted; });
        if (tenure.last_held != 0 && servers_where(lived_until) < quorum) {
            violate("containment", tenure, "was held when the server had dropped it");
        }
        // It is free when a quorum is free of it; of several servers, some may have dropped it by themselves.
        const int free = servers_where([&](const ServerTenure& key) {
            const bool expired = history_.servers > 1 && key.last_expiry <= to_wall(tenure.release_ended);
            return key.end == End::deleted || key.end == End::removed || expired;
        });
        // Across a failover, only the master of the moment need have got the release.
        const bool is_free = history_.has_replicas() ? free > 0 : made - free <= history_.servers - quorum;
        if (tenure.release_result == ReleaseResult::yes && !is_free) {
            violate("own token", tenure, "was told to be released, and was not");
        }
        if (deleted > 0 && tenure.release_begun == 0 && !history_.was_killed(tenure.process)) {
            violate("own token", tenure, "was deleted by somebody else");
        }
        // What a client has lost, but may have left on a server, it takes away by itself.
        const bool by_its_client = tenure.release_begun >= tenure.valid_until &&
                                   tokens_.at(tenure.token).was_released_by_its_client();
        if (tenure.release_result == ReleaseResult::no && deleted >= quorum && !history_.replies_lost &&
            !by_its_client) {
            violate("own token", tenure, "was deleted by somebody else before its release");
        }
        const auto ended = tokens_.at(tenure.token).ended();
        const auto most = to_wall(ended + history_.key_ttl(tenure.token) + history_.longest_stall);
        const auto outlived = [most](const ServerTenure& key) { return key.last_expiry > most; };
        if (ended != 0 && servers_where(outlived) > 0) {
            violate("ttl", tenure, "was kept alive after its end");
        }
    }

    /// By the server's wall clock, in milliseconds.
    [[nodiscard]] std::int64_t to_wall(std::int64_t instant) const {
        return history_.server_clock.to_wall(instant) / 1'000'000;
    }

    void check_server() {
        for (const auto& each : history_.server.oddities) violate("server's record", each);
        for (const auto& each : history_.server.tenures) {
            if (each.end != End::overwritten) continue;
            violations_.push_back({"own token",
                                   each.key + ", token " + short_form(each.token) + " was overwritten",
                                   each.token});
        }
    }

    // Of several servers only a minority is disturbed at a time: then somebody always gets some lock, at the latest when a
    // long stay has ended, and a lease that nobody gave back.
    void check_progress() {
        if (history_.servers == 1) return;
        std::vector<std::int64_t> entered;
        for (const auto& each : history_.tenures) entered.push_back(each.entered);
        std::ranges::sort(entered);
        for (std::size_t i = 1; i < entered.size(); ++i) {
            const auto pause =
                entered[i] - entered[i - 1] - held_up(history_, every_process, entered[i - 1], entered[i]);
            if (pause <= 4 * history_.ttl + history_.longest_stall) continue;
            violate("progress", "nobody got a lock for " + std::to_string(pause / 1'000'000) + " ms");
        }
    }

    const History& history_;
    const Tokens& tokens_;
    const LostLocks lost_;
    const std::int64_t loss_delay_;
    FailoverTimes failover_times_;
    ClusterTimes cluster_times_;
    std::vector<std::int64_t> overlaps_;
    std::vector<Violation> violations_;
};

[[nodiscard]] inline std::vector<Violation> check(const History& history, std::int64_t loss_delay) {
    return Checker{history, tokens_of(history), loss_delay}.check();
}

}  // namespace kunci::campaign
