#pragma once

#include <kunci/connection/command.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/connection/recall.hpp>
#include <kunci/detail/detach_thread.hpp>
#include <kunci/engine/redis/client/failover_listeners.hpp>
#include <kunci/engine/redis/client/node_client.hpp>
#include <kunci/engine/redis/cluster/cluster.hpp>
#include <kunci/engine/redis/connect/master_finder.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/sentinel/sentinels.hpp>
#include <kunci/hiredis_options.hpp>

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kunci::detail::redis {

/// Calls the functions for credentials one call at a time. The client, a subscription and the links to the sentinels
/// may connect at the same moment. Thread-safe.
class SerialCredentials {
  public:
    /// Returns `target` with functions that call its old ones through `self`.
    [[nodiscard]] static Target put_into(Target target, const std::shared_ptr<SerialCredentials>& self) {
        const auto wrap = [&self](std::function<RedisCredentials()>& given, Source& source) {
            if (given) source.function = std::exchange(given, [self, &source] { return self->get(source); });
        };
        wrap(target.options.credentials, self->of_server_);
        wrap(target.options.sentinel_credentials, self->of_sentinels_);
        return target;
    }

    /// Repeats the last results from now on. What the functions refer to may be gone.
    void freeze() noexcept { is_frozen_ = true; }

  private:
    struct Source {
        std::function<RedisCredentials()> function;
        RedisCredentials last;  // guarded by mutex_
    };

    [[nodiscard]] RedisCredentials get(Source& source) {
        const std::lock_guard lock{mutex_};
        if (!is_frozen_) source.last = source.function();
        return source.last;
    }

    Source of_server_;
    Source of_sentinels_;
    std::atomic<bool> is_frozen_{false};
    std::mutex mutex_;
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

    LoadedCodeKeeper keeper;  ///< First, so that it is destroyed after the threads have been joined.
    const std::shared_ptr<SerialCredentials> credentials = std::make_shared<SerialCredentials>();
    const Target target;
    FailoverListeners listeners;
    std::unique_ptr<Sentinels> sentinels;  ///< Null without a Sentinel URL.
    std::unique_ptr<Cluster> cluster;      ///< Null without a cluster URL.
    std::optional<NodeClient> client;      ///< Empty with a cluster URL.
    std::optional<FailoverListeners::Entry> client_listens;
};

}  // namespace kunci::detail::redis
