#pragma once

#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/engine/hiredis/client.hpp>
#include <kunci/engine/hiredis/cluster.hpp>
#include <kunci/engine/hiredis/failover_listeners.hpp>
#include <kunci/engine/hiredis/master_finder.hpp>
#include <kunci/engine/hiredis/node_subscription.hpp>
#include <kunci/engine/hiredis/sentinels.hpp>
#include <kunci/engine/hiredis/target.hpp>
#include <kunci/engine/hiredis/wait.hpp>

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kunci::hiredis_detail {

/// Returns `target` with a credentials function whose copies share one call at a time. The client and a
/// subscription may connect at the same moment.
[[nodiscard]] inline Target with_serial_credentials(Target target) {
    struct Shared {
        std::function<RedisCredentials()> function;
        std::mutex mutex;
    };
    if (!target.options.credentials) return target;
    const auto shared = std::make_shared<Shared>();
    shared->function = std::move(target.options.credentials);
    target.options.credentials = [shared] {
        const std::lock_guard lock{shared->mutex};
        return shared->function();
    };
    return target;
}

/// What a `HiredisConnection` has in one process. Thread-safe.
struct Server {
    explicit Server(const Target& given) : target{with_serial_credentials(given.for_this_process())} {
        if (target.url.is_cluster()) {
            cluster = std::make_unique<Cluster>(target, listeners);
            return;
        }
        if (target.url.is_sentinel()) sentinels = std::make_unique<Sentinels>(target, listeners);
        client_listens.emplace(listeners, client.emplace(target, finder()));
    }

    /// Called in a forked child instead of the destructor.
    void leave_to_parent() noexcept {
        if (sentinels) sentinels->leave_to_parent();
        cluster ? cluster->leave_to_parent() : client->leave_to_parent();
        subscribed.leave_to_parent();
    }

    [[nodiscard]] Outcome execute(const Command& command, const Limit& limit, const Recall* recall) {
        return cluster ? cluster->execute(command, limit, recall) : client->execute(command, limit, recall);
    }
    void reconnect() noexcept { cluster ? cluster->reconnect() : client->reconnect(); }

    /// The finder of `client`. Null if the URL names the server itself.
    [[nodiscard]] MasterFinder* finder() const noexcept { return sentinels.get(); }
    [[nodiscard]] bool can_fail_over() const noexcept { return sentinels || cluster; }
    [[nodiscard]] std::string address() const {
        return sentinels ? sentinels->address() : target.url.address();
    }

    const Target target;
    FailoverListeners listeners;
    std::unique_ptr<Sentinels> sentinels;  ///< Null without a Sentinel URL.
    std::unique_ptr<Cluster> cluster;      ///< Null without a cluster URL.
    std::optional<Client> client;          ///< Empty with a cluster URL.
    std::optional<FailoverListeners::Entry> client_listens;
    SubscribedSockets subscribed;
};

}  // namespace kunci::hiredis_detail
