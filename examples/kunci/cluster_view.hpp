#pragma once

// Asks the nodes of a cluster for its masters. A connection with a cluster URL hides them.

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/cluster/slot_ranges.hpp>
#include <kunci/engine/cluster/table_answer.hpp>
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
#include <variant>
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

/// Like `cluster::answer_in`, but sorts the ranges, and refuses a master that cannot be written in a URL.
[[nodiscard]] inline cluster::Answer table_in(const Reply& reply, const std::string& asked_host) {
    cluster::Answer answer = cluster::answer_in(reply, asked_host);
    SlotRanges* ranges = std::get_if<SlotRanges>(&answer);
    if (ranges == nullptr) return answer;
    std::ranges::sort(*ranges, {}, &cluster::SlotRange::first);
    for (const HostAndPort& each : masters_in(*ranges)) {
        try {
            static_cast<void>(parse_redis_url(direct_url(each, {})));
        } catch (const std::invalid_argument&) {
            return cluster::Trouble{Errc::bad_reply, "it names a master at " + each.text()};
        }
    }
    return answer;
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
    SeedView view{seed};
    try {
        const Reply reply = ask(node, servers.client.operation_timeout, {"CLUSTER", "SLOTS"});
        const cluster::Answer answer = table_in(reply, seed.host);
        if (const auto* trouble = std::get_if<cluster::Trouble>(&answer)) {
            view.lacks_cluster_mode = reply.is(Reply::Kind::error) && trouble->code == Errc::misconfigured;
            throw Error{trouble->code, "redis at " + node.address() + ": " + trouble->why};
        }
        view.ranges = std::get<SlotRanges>(answer);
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
