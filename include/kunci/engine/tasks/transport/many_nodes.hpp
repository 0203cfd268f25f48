#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/engine/protocol/node/requests.hpp>
#include <kunci/engine/protocol/quorum/servers.hpp>
#include <kunci/engine/tasks/transport/addresses.hpp>
#include <kunci/engine/tasks/transport/identified_calls.hpp>

#include <cstddef>
#include <memory>
#include <mutex>
#include <stop_token>
#include <string>
#include <utility>

namespace kunci::detail::tasks {

/// The servers of a Redlock. Learns the identity of each server, so that no server votes twice.
template <typename OnDemand>  // see factory.hpp
class ManyNodes final : public Transport {
  public:
    /// `submitting`: the same servers, in a form that can submit. Throws `std::invalid_argument` if the servers
    /// cannot form a quorum.
    ManyNodes(std::shared_ptr<Transport> servers, std::shared_ptr<Transport> submitting, const Clock& clock)
        : Transport{servers->nodes()},
          clock_{clock},
          servers_{std::move(servers)},
          addresses_{addresses_of(*servers_)},
          submitting_{std::move(submitting)} {
        protocol::check_nodes(addresses_);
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
    void add_failover_listener(FailoverListener& listener) override {
        servers_->add_failover_listener(listener);
    }
    void remove_failover_listener(FailoverListener& listener) noexcept override {
        servers_->remove_failover_listener(listener);
    }

    [[nodiscard]] bool allows_heartbeat() const noexcept override { return servers_->allows_heartbeat(); }

    [[nodiscard]] std::string why_no_quorum() override {
        SharedIdentities& shared = identities_.get();
        const std::lock_guard lock{shared.mutex};
        return shared.identities.why_no_quorum(addresses_);
    }

  private:
    const Clock& clock_;
    PerProcess<SharedIdentities, std::size_t> identities_{nodes()};
    const std::shared_ptr<Transport> servers_;
    const protocol::Addresses addresses_;
    const std::shared_ptr<Transport> submitting_;
};

}  // namespace kunci::detail::tasks
