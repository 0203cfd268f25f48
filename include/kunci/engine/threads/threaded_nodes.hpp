#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/engine/interface/connections.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/threads/execute.hpp>
#include <kunci/engine/threads/submitting.hpp>

#include <memory>
#include <stop_token>
#include <utility>
#include <vector>

namespace kunci::detail::threads {

/// Presents one node of a transport as a connection.
struct NodeConnection {
    Outcome execute(const Command& command, Deadline deadline) const {
        return transport->execute(index, command, deadline, nullptr, nullptr);
    }
    Outcome execute(const Command& command, Deadline deadline, const Recall* recall,
                    const std::stop_token& stop) const {
        return transport->execute(index, command, deadline, recall, &stop);
    }
    void reconnect() const { transport->reconnect(index); }

    std::shared_ptr<Transport> transport;
    protocol::NodeIndex index;
};

/// Returns `servers` in a form that can submit. A connection that cannot gets a thread while it has commands
/// to send.
template <typename OnDemand, typename Node = NodeConnection>  // see factory.hpp
[[nodiscard]] std::shared_ptr<Transport> with_threads_if_needed(const std::shared_ptr<Transport>& servers,
                                                                Clock& clock) {
    if (servers->can_submit()) return servers;
    std::vector<Submitting<Node>> each;
    for (protocol::NodeIndex node = 0; node < servers->nodes(); ++node)
        each.emplace_back(Node{servers, node}, clock);
    return std::make_shared<Connections<Submitting<Node>>>(std::move(each));
}

}  // namespace kunci::detail::threads
