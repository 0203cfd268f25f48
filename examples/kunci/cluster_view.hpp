#pragma once

// Asks the nodes of a cluster for its masters. A connection with a cluster URL hides them.

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/cluster/slot_ranges.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "answers.hpp"
#include "options.hpp"
#include "servers.hpp"
#include "url_text.hpp"

#include <algorithm>
#include <optional>
#include <set>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::command {

using SlotRanges = std::vector<cluster::SlotRange>;

/// Returns each master once, in the order of their first ranges.
[[nodiscard]] inline std::vector<HostAndPort> masters_in(const SlotRanges& ranges) {
    std::vector<HostAndPort> masters;
    for (const cluster::SlotRange& each : ranges) {
        if (std::ranges::find(masters, each.master) == masters.end()) masters.push_back(each.master);
    }
    return masters;
}

/// Returns nothing unless `reply` is a slot table whose masters can be written in a URL.
[[nodiscard]] inline std::optional<SlotRanges> slot_ranges_in(const Reply& reply,
                                                              const std::string& asked_host) try {
    std::optional<SlotRanges> ranges = cluster::parse_slots(reply, asked_host);
    if (!ranges) return std::nullopt;
    for (const HostAndPort& each : masters_in(*ranges))
        static_cast<void>(parse_redis_url(direct_url(each, {})));
    std::ranges::sort(*ranges, {}, &cluster::SlotRange::first);
    return ranges;
} catch (const std::invalid_argument&) {
    return std::nullopt;
}

/// Returns the IDs of the masters and replicas in a reply to CLUSTER SLOTS.
[[nodiscard]] inline std::set<std::string> node_ids_in(const Reply& reply) {
    std::set<std::string> ids;
    for (const Reply& range : reply.elements()) {
        for (const Reply& node : range.elements()) {
            if (node.elements().size() > 2) ids.insert(node.elements()[2].text());
        }
    }
    return ids;
}

/// What one seed, a host of a cluster URL, says of its cluster.
struct SeedView {
    HostAndPort seed;
    std::optional<Error> error = std::nullopt;  ///< Why it gave no slots. The rest counts only without it.
    SlotRanges ranges = {};                     ///< Sorted, and not empty.
    std::set<std::string> node_ids = {};
    bool lacks_cluster_mode = false;
};

[[nodiscard]] inline SeedView ask_seed(const HostAndPort& seed, const RedisUrl& url, ServerOptions servers) {
    servers.connection.min_uptime = {};
    servers.connection.acknowledged_by = 0;
    HiredisConnection node = connect(direct_url(seed, url), servers);
    const std::string where = "redis at " + node.address() + ": ";
    SeedView view{seed};
    try {
        const Reply reply = ask(node, servers.client.operation_timeout, {"CLUSTER", "SLOTS"});
        view.lacks_cluster_mode = reply.text().find("cluster support disabled") != std::string::npos ||
                                  reply.text().starts_with("ERR unknown command");
        if (view.lacks_cluster_mode) throw Error{Errc::misconfigured, where + "it is not in cluster mode"};
        check(node, reply);
        std::optional<SlotRanges> ranges = slot_ranges_in(reply, seed.host);
        if (!ranges) throw Error{Errc::bad_reply, where + "the answer to CLUSTER SLOTS is not understood"};
        if (ranges->empty()) throw Error{Errc::cluster_down, where + "it knows no master with slots"};
        view.ranges = std::move(*ranges);
        view.node_ids = node_ids_in(reply);
    } catch (const Error& error) {
        view.error = error;
    }
    return view;
}

/// Returns the masters according to the first seed that knows them. Throws the first seed's `Error` if none
/// does. REQUIRES: `url` is a cluster URL.
[[nodiscard]] inline std::vector<HostAndPort> find_masters(const RedisUrl& url,
                                                           const ServerOptions& servers) {
    std::vector<Error> errors;
    for (const HostAndPort& seed : url.hosts) {
        const SeedView view = ask_seed(seed, url, servers);
        if (!view.error) return masters_in(view.ranges);
        errors.push_back(*view.error);
    }
    throw Error{errors.front()};
}

}  // namespace kunci::command
