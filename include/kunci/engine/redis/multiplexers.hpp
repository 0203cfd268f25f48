#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/engine/redis/client/node_client.hpp>
#include <kunci/engine/redis/cluster/cluster.hpp>
#include <kunci/engine/redis/cluster/redirection.hpp>
#include <kunci/engine/redis/multiplexer.hpp>
#include <kunci/engine/redis/net/waker.hpp>
#include <kunci/engine/redis/server.hpp>
#include <kunci/time.hpp>

#include <algorithm>
#include <cstdint>
#include <exception>
#include <list>
#include <optional>

namespace kunci::detail::redis {

/// The asynchronous calls of one thread or event loop, with a `Multiplexer` for each client. A call that a node
/// of a cluster redirects moves from one to another. Not thread-safe.
class Multiplexers {
  public:
    /// `waker` must outlive this.
    explicit Multiplexers(Waker& waker) : waker_{waker} {}

    [[nodiscard]] auto begin() noexcept { return all_.begin(); }
    [[nodiscard]] auto end() noexcept { return all_.end(); }

    [[nodiscard]] bool has_calls() const noexcept {
        return std::ranges::any_of(all_, [](const Multiplexer& each) { return each.in_flight() != 0; });
    }

    /// `server` must outlive the call. `forgets_idle`: the clients without calls may have been destroyed.
    void add(Server& server, const Command& command, Deadline deadline, std::uint64_t tag,
             bool forgets_idle) {
        const Redirection redirection =
            server.cluster ? server.cluster->first_hop_of(command) : Redirection{};
        NodeClient& client = server.cluster ? server.cluster->client_for(redirection) : *server.client;
        multiplexer_for(client, forgets_idle).add(command, deadline, tag, redirection);
    }

    /// Calls `settle(multiplexer, ended)` for each multiplexer, which appends its settled calls. Repeats that
    /// until no call has been redirected, so that all are sent before the owner sleeps.
    template <typename Settle>
    void collect(Multiplexer::CallList& ended, Settle settle) {
        for (bool again = true; again;) {
            again = false;
            for (Multiplexer& each : all_) {
                Multiplexer::CallList settled;
                settle(each, settled);
                if (settled.remove_if([this](Multiplexer::Call& call) { return sends_on(call); }) != 0) {
                    if (each.in_flight() == 0) each.hand_over();
                    again = true;
                }
                ended.splice(ended.end(), settled);
            }
        }
    }

  private:
    [[nodiscard]] Multiplexer& multiplexer_for(NodeClient& client, bool forgets_idle) {
        for (Multiplexer& each : all_) {
            if (&each.client() == &client) return each;
        }
        if (forgets_idle) all_.remove_if([](const Multiplexer& each) { return each.in_flight() == 0; });
        return all_.emplace_back(client, waker_);
    }

    [[nodiscard]] bool sends_on(Multiplexer::Call& call) noexcept {
        Cluster* cluster = call.redirection.through;
        if (cluster == nullptr || !call.outcome()) return false;
        try {
            if (!cluster->goes_on(call.redirection, *call.outcome(), call.limit())) return false;
            multiplexer_for(cluster->client_for(call.redirection), false)
                .add(call.command(), call.limit().deadline(), call.tag(), call.redirection);
            return true;
        } catch (const std::exception&) {  // out of memory
            call.outcome().reset();
            return false;
        }
    }

    Waker& waker_;
    std::list<Multiplexer> all_;
};

}  // namespace kunci::detail::redis
