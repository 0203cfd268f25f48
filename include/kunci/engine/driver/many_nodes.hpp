#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/connections.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/engine/driver/identified_calls.hpp>
#include <kunci/engine/driver/submitting.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>

#include <cstddef>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

namespace kunci::driver {

/// The servers of a Redlock. Learns the identity of each server, so that no server votes twice.
template <typename OnDemand>  // see factory.hpp
class ManyNodes final : public Transport {
  public:
    /// Throws `std::invalid_argument` if the servers cannot form a quorum.
    ManyNodes(std::unique_ptr<Transport> servers, Clock& clock)
        : Transport{servers->nodes()},
          clock_{clock},
          servers_{std::move(servers)},
          addresses_{addresses_of(*servers_)} {
        protocol::check_nodes(addresses_);
        submitting_ = servers_->can_submit() ? servers_ : with_threads(servers_, clock);
    }

    Outcome execute(protocol::NodeIndex node, const Command& command, Deadline deadline,
                    const Recall* /*recall*/, const std::stop_token* stop) override {
        return servers_->execute(node, command, deadline, nullptr, stop);
    }

    [[nodiscard]] bool can_submit() const noexcept override { return true; }
    [[nodiscard]] std::unique_ptr<Transport::Calls> open_calls() override {
        return std::make_unique<IdentifiedCalls>(*submitting_, identities_.get(), clock_);
    }

    [[nodiscard]] bool can_subscribe() const noexcept override { return servers_->can_subscribe(); }
    [[nodiscard]] std::unique_ptr<Subscription> open_subscription(protocol::NodeIndex node) override {
        return servers_->open_subscription(node);
    }

    std::string address(protocol::NodeIndex node) override { return addresses_[node]; }
    void reconnect(protocol::NodeIndex node) override { servers_->reconnect(node); }

    [[nodiscard]] std::string misfit() override {
        SharedIdentities& shared = identities_.get();
        const std::lock_guard lock{shared.mutex};
        return shared.identities.misfit(addresses_);
    }

  private:
    /// Presents one node of a transport as a connection.
    struct Node {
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

    /// Wraps connections that cannot submit. Each gets a thread while it has commands to send.
    [[nodiscard]] static std::shared_ptr<Transport> with_threads(const std::shared_ptr<Transport>& servers,
                                                                 Clock& clock) {
        std::vector<Submitting<Node>> each;
        for (protocol::NodeIndex node = 0; node < servers->nodes(); ++node)
            each.emplace_back(Node{servers, node}, clock);
        return std::make_shared<kunci::detail::Connections<Submitting<Node>>>(std::move(each));
    }

    const Clock& clock_;
    kunci::detail::PerProcess<SharedIdentities, std::size_t> identities_{nodes()};
    const std::shared_ptr<Transport> servers_;
    const protocol::Addresses addresses_;
    std::shared_ptr<Transport> submitting_;  // the same servers, with threads if they need them to submit
};

}  // namespace kunci::driver
