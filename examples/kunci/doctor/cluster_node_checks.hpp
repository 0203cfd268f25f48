#pragma once

// The checks of `kunci doctor` on one node of a cluster.

#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../messages.hpp"
#include "../url_text.hpp"
#include "cluster_view.hpp"
#include "examined_server.hpp"
#include "findings.hpp"
#include "info_checks.hpp"
#include "replica_checks.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

namespace kunci::command {

/// Returns "write URL", with this node and some masters as the seeds.
[[nodiscard]] inline std::string cluster_url_advice(ExaminedServer& examined, const Info& info) {
    constexpr std::size_t enough_seeds = 3;
    const RedisUrl url = examined.url();
    std::vector<HostAndPort> seeds{url.is_unix_socket()
                                       ? HostAndPort{"HOST", number_or_zero<std::uint16_t>(info["tcp_port"])}
                                       : HostAndPort{url.host, url.port}};
    const detail::cluster::Answer table = table_in(examined.ask({"CLUSTER", "SLOTS"}), seeds.front().host);
    for (const HostAndPort& each : masters_in(table.value_or(Layout{}))) {
        const HostAndPort seed = dialled(each, examined.options());
        if (seed != seeds.front() && seeds.size() < enough_seeds) seeds.push_back(seed);
    }
    return "write " + advised_url(url, "+cluster", seeds) + db_path(url);
}

/// Checks that a node that a URL without "+cluster" leads to serves every lock. It does if it has all slots,
/// or if the key prefix puts all locks into one of its slots. Every run tries the same keys, so the result is
/// repeatable.
[[nodiscard]] inline Finding check_single_node(ExaminedServer& examined, const Info& info) {
    const std::string advice = cluster_url_advice(examined, info);
    constexpr int keys = 64;
    for (int i = 0; i < keys; ++i) {
        const std::string key = examined.options().client.key_prefix + "kunci-doctor:" + std::to_string(i);
        const Reply reply = examined.ask({"GET", key});
        if (is_error(reply, "NOPERM"))
            return {Grade::warn, "cluster", "a node of a cluster; its slots could not be tried", advice};
        if (is_error(reply, "CLUSTERDOWN")) {
            return {Grade::bad, "cluster", "a node of a cluster that is down (" + reply.text() + ')',
                    "see redis-cli --cluster check, and " + advice};
        }
        if (!is_error(reply, "MOVED")) continue;
        return {Grade::bad, "cluster",
                "one node of a cluster, which refuses the locks of other nodes (" + reply.text() + ')',
                advice};
    }
    return {Grade::ok, "cluster",
            "a node of a cluster that sent none of " + std::to_string(keys) + " keys elsewhere",
            "to follow failovers and moved slots, " + advice};
}

/// Uses INFO, because CLUSTER SLOTS leaves out a replica that has not had a write yet.
[[nodiscard]] inline Finding check_successors(const Info& info) {
    if (info["connected_slaves"].empty()) return {Grade::warn, "failover", "the replicas are not known"};
    const std::size_t online = replicas_online(info);
    if (online > 0) return {Grade::ok, "failover", counted(online, "replica") + " could take over"};
    return {
        Grade::warn, "failover",
        "no replica could take over: while this master is down, none of its locks is granted or refreshed",
        "add a replica, with redis-cli --cluster add-node"};
}

/// Returns the slots that are on their way from or to the node that has sent this reply to CLUSTER NODES.
[[nodiscard]] inline std::vector<std::string> half_moved_slots(const std::string& nodes) {
    std::vector<std::string> slots;
    std::istringstream words{nodes};
    for (std::string word; words >> word;) {
        // "[93->-ID]" is leaving, and "[93-<-ID]" is arriving.
        const std::size_t arrow = std::min(word.find("->-"), word.find("-<-"));
        if (word.starts_with('[') && arrow != std::string::npos) slots.push_back(word.substr(1, arrow - 1));
    }
    return slots;
}

/// Each master must be asked, because only the two that take part know of a move.
[[nodiscard]] inline std::optional<Finding> check_moves(ExaminedServer& examined) {
    const Reply nodes = examined.ask({"CLUSTER", "NODES"});
    if (!nodes.is(Reply::Kind::string)) {
        return Finding{Grade::warn, "moving", "not known whether a slot is half moved",
                       is_error(nodes, "NOPERM") ? grant(examined.url().user, " +cluster|nodes") : ""};
    }
    const std::vector<std::string> slots = half_moved_slots(nodes.text());
    if (slots.empty()) return std::nullopt;
    return Finding{Grade::warn, "moving",
                   counted(slots.size(), "slot") + " half moved (" + first_few(slots) +
                       "): locks work there, but waiters poll, "
                       "and FencedStore and shared locks with fencing fail",
                   "if no reshard is running, use redis-cli --cluster fix"};
}

}  // namespace kunci::command
