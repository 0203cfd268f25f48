#pragma once

// Asks one node of a cluster for its table. A connection with a cluster URL hides the nodes.

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/redis/cluster/layout.hpp>
#include <kunci/engine/redis/cluster/table_answer.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../messages.hpp"
#include "../options.hpp"
#include "../servers.hpp"
#include "../url_text.hpp"

#include <algorithm>
#include <expected>
#include <optional>
#include <string>
#include <vector>

namespace kunci::command {

using detail::cluster::Layout;

/// Returns where the master of `span` is. The port is 0 if that is not known.
[[nodiscard]] inline const HostAndPort& master_of(const Layout& layout, const Layout::Span& span) {
    return layout.members.at(span.master).node.address;
}

/// Returns each master that has an address once, in the order of their first slots.
[[nodiscard]] inline std::vector<HostAndPort> masters_in(const Layout& layout) {
    std::vector<HostAndPort> masters;
    for (const Layout::Span& each : layout.spans) {
        const HostAndPort& master = master_of(layout, each);
        if (master.port != 0 && !std::ranges::contains(masters, master)) masters.push_back(master);
    }
    return masters;
}

/// Like `cluster::answer_in`, but refuses a master that cannot be written in a URL.
[[nodiscard]] inline detail::cluster::Answer table_in(const Reply& reply, const std::string& asked_host) {
    detail::cluster::Answer answer = detail::cluster::answer_in(reply, asked_host);
    if (!answer) return answer;
    for (const HostAndPort& each : masters_in(*answer)) {
        if (!fits_in_url(each))
            return std::unexpected{detail::Trouble{Errc::bad_reply, "it names a master at " + each.text()}};
    }
    return answer;
}

/// Returns the ranges whose master has no address.
[[nodiscard]] inline std::vector<std::string> slots_without_address(const Layout& layout) {
    std::vector<std::string> ranges;
    for (const Layout::Span& each : layout.spans) {
        if (master_of(layout, each).port == 0)
            ranges.push_back(detail::cluster::range_text(each.first, each.last));
    }
    return ranges;
}

/// What one node says of its cluster. It is a seed if the URL leads to it.
struct NodeView {
    Contact contact;
    std::optional<Error> error = std::nullopt;  ///< Why it gave no slots.
    Layout layout = {};                         ///< Without an error, it has a master with an address.
    bool lacks_cluster_mode = false;
    bool knows_no_slots = false;
};

/// Returns "NODE is in the cluster of MASTERS". REQUIRES: `view` has no error.
[[nodiscard]] inline std::string membership_of(const NodeView& view) {
    std::vector<std::string> masters;
    for (const HostAndPort& each : masters_in(view.layout)) masters.push_back(each.text());
    return view.contact.text() + " is in the cluster of " + first_few(masters);
}

[[nodiscard]] inline NodeView ask_node(const Contact& contact, const RedisUrl& url,
                                       const ServerOptions& servers) {
    HiredisConnection node = connect_to_ask(contact, url, servers);
    NodeView view{contact};
    try {
        const Reply reply = ask(node, servers.client.operation_timeout, {"CLUSTER", "SLOTS"});
        const detail::cluster::Answer answer = table_in(reply, contact.name());
        if (!answer) {
            const detail::Trouble& trouble = answer.error();
            view.lacks_cluster_mode = reply.is(Reply::Kind::error) && trouble.code == Errc::misconfigured;
            view.knows_no_slots = reply.is(Reply::Kind::array) && reply.elements().empty();
            throw Error{trouble.code, trouble.why};
        }
        view.layout = *answer;
    } catch (const Error& error) {
        view.error = error;
    }
    return view;
}

}  // namespace kunci::command
