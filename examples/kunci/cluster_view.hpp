#pragma once

// Asks the nodes of a cluster for its masters. A connection with a cluster URL hides them.

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/cluster/layout.hpp>
#include <kunci/engine/cluster/table_answer.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "answers.hpp"
#include "options.hpp"
#include "servers.hpp"
#include "url_text.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace kunci::command {

using cluster::Layout;

/// Returns where the master of `span` is. The port is 0 if that is not known.
[[nodiscard]] inline const HostAndPort& master_of(const Layout& layout, const Layout::Span& span) {
    return layout.members.at(span.master).node.address;
}

/// Returns each master that has an address once, in the order of their first slots.
[[nodiscard]] inline std::vector<HostAndPort> masters_in(const Layout& layout) {
    std::vector<HostAndPort> masters;
    for (const Layout::Span& each : layout.spans) {
        const HostAndPort& master = master_of(layout, each);
        if (master.port != 0 && std::ranges::find(masters, master) == masters.end())
            masters.push_back(master);
    }
    return masters;
}

/// Like `cluster::answer_in`, but refuses a master that cannot be written in a URL.
[[nodiscard]] inline cluster::Answer table_in(const Reply& reply, const std::string& asked_host) {
    cluster::Answer answer = cluster::answer_in(reply, asked_host);
    const Layout* layout = std::get_if<Layout>(&answer);
    if (layout == nullptr) return answer;
    for (const HostAndPort& each : masters_in(*layout)) {
        if (!fits_in_url(each))
            return cluster::Trouble{Errc::bad_reply, "it names a master at " + each.text()};
    }
    return answer;
}

/// What one seed, a host of a cluster URL, says of its cluster.
struct SeedView {
    HostAndPort seed;
    std::optional<Error> error = std::nullopt;  ///< Why it gave no slots. The rest counts only without it.
    Layout layout = {};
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
        view.layout = std::get<Layout>(answer);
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
        if (!view.error) return masters_in(view.layout);
        errors.push_back(*view.error);
    }
    throw Error{errors.front()};
}

}  // namespace kunci::command
