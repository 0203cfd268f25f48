#pragma once

#include <kunci/clock.hpp>
#include <kunci/connection/connection.hpp>
#include <kunci/detail/per_process.hpp>
#include <kunci/engine/driver/checks.hpp>
#include <kunci/engine/driver/identified_calls.hpp>
#include <kunci/engine/driver/server_identities.hpp>
#include <kunci/engine/driver/submitting.hpp>
#include <kunci/engine/driver/transport.hpp>
#include <kunci/engine/protocol/requests.hpp>

#include <cstddef>
#include <memory>
#include <stop_token>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kunci::driver {

/// Several servers, each behind a connection of its own.
template <Connection C>
class ManyNodes final : public Transport {
    /// A connection that can only execute is given a thread while there is something to send.
    using Node = std::conditional_t<SubmittingConnection<C>, C, Submitting<C>>;

  public:
    /// Throws `std::invalid_argument` if they cannot make a quorum.
    ManyNodes(std::vector<C> connections, Clock& clock) : Transport{connections.size()}, clock_{clock} {
        nodes_.reserve(connections.size());
        for (C& each : connections) {
            if constexpr (AddressedConnection<C>) addresses_.push_back(each.address());
            if constexpr (SubmittingConnection<C>) {
                nodes_.push_back(std::move(each));
            } else {
                nodes_.emplace_back(std::move(each), clock);
            }
        }
        check_nodes(nodes(), addresses_);
    }

    Outcome execute(protocol::NodeIndex node, const Command& command, Deadline deadline,
                    const Recall* /*recall*/, const std::stop_token* /*stop*/) override {
        return nodes_[node].execute(command, deadline);
    }

    [[nodiscard]] bool can_submit() const noexcept override { return true; }
    [[nodiscard]] std::unique_ptr<Transport::Calls> open_calls() override {
        return std::make_unique<IdentifiedCalls<Node>>(nodes_, identities_.get(), clock_);
    }

    std::string address(protocol::NodeIndex node) override {
        return node < addresses_.size() ? addresses_[node] : std::string{};
    }

    [[nodiscard]] std::string misfit() override {
        const auto twins = identities_.get().twins();
        if (!twins) return {};
        const auto name = [this](protocol::NodeIndex node) {
            return "number " + std::to_string(node + 1) +
                   (addresses_.empty() ? "" : " (" + addresses_[node] + ')');
        };
        return "the servers " + name(twins->first) + " and " + name(twins->second) +
               " of this Redlock are one and the same: it would have two votes";
    }

  private:
    const Clock& clock_;
    kunci::detail::PerProcess<ServerIdentities> identities_{
        [this] { return std::make_unique<ServerIdentities>(nodes()); }};
    std::vector<std::string> addresses_;  // none if the connections do not tell
    std::vector<Node> nodes_;
};

}  // namespace kunci::driver
