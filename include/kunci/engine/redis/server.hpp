#pragma once

#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/engine/redis/client/failover_listeners.hpp>
#include <kunci/engine/redis/client/node_client.hpp>
#include <kunci/engine/redis/cluster/cluster.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/sentinel/sentinels.hpp>

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kunci::detail::redis {

/// Calls `HiredisOptions::credentials` one call at a time. The client and a subscription may connect at the same
/// moment. Thread-safe.
class SerialCredentials {
  public:
    /// Returns `target` with a function that calls its old one through `self`.
    [[nodiscard]] static Target put_into(Target target, const std::shared_ptr<SerialCredentials>& self) {
        if (!target.options.credentials) return target;
        self->function_ = std::exchange(target.options.credentials, [self] { return self->get(); });
        return target;
    }

    /// Repeats the last result from now on. What the function refers to may be gone.
    void freeze() noexcept { is_frozen_ = true; }

  private:
    [[nodiscard]] RedisCredentials get() {
        const std::lock_guard lock{mutex_};
        if (!is_frozen_) last_ = function_();
        return last_;
    }

    std::function<RedisCredentials()> function_;
    std::atomic<bool> is_frozen_{false};
    std::mutex mutex_;
    RedisCredentials last_;  // guarded by mutex_
};

/// What a `HiredisConnection` has in one process. Thread-safe.
struct Server {
    explicit Server(const Target& given)
        : target{SerialCredentials::put_into(given.for_this_process(), credentials)} {
        if (target.url.is_cluster()) {
            cluster = std::make_unique<Cluster>(target, listeners);
            return;
        }
        if (target.url.is_sentinel()) sentinels = std::make_unique<Sentinels>(target, listeners);
        client_listens.emplace(listeners, client.emplace(target, finder()));
    }

    /// Called in a forked child instead of the destructor. Each `Socket` has closed itself there.
    void leave_to_parent() noexcept {}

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

    const std::shared_ptr<SerialCredentials> credentials = std::make_shared<SerialCredentials>();
    const Target target;
    FailoverListeners listeners;
    std::unique_ptr<Sentinels> sentinels;  ///< Null without a Sentinel URL.
    std::unique_ptr<Cluster> cluster;      ///< Null without a cluster URL.
    std::optional<NodeClient> client;      ///< Empty with a cluster URL.
    std::optional<FailoverListeners::Entry> client_listens;
};

}  // namespace kunci::detail::redis
