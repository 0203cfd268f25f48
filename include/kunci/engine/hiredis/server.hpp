#pragma once

#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/engine/hiredis/client.hpp>
#include <kunci/engine/hiredis/failover_listeners.hpp>
#include <kunci/engine/hiredis/master_finder.hpp>
#include <kunci/engine/hiredis/sentinels.hpp>
#include <kunci/engine/hiredis/subscription.hpp>
#include <kunci/engine/hiredis/target.hpp>

#include <functional>
#include <memory>
#include <mutex>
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
    explicit Server(const Target& given)
        : target{with_serial_credentials(given)},
          sentinels{target.url.is_sentinel() ? std::make_unique<Sentinels>(target, listeners) : nullptr},
          client{target, finder()} {}

    /// Called in a forked child instead of the destructor.
    void leave_to_parent() noexcept {
        if (sentinels) sentinels->leave_to_parent();
        client.leave_to_parent();
        subscribed.leave_to_parent();
    }

    /// Null if the URL names the server itself.
    [[nodiscard]] MasterFinder* finder() const noexcept { return sentinels.get(); }
    [[nodiscard]] std::string address() const {
        return sentinels ? sentinels->address() : target.url.address();
    }

    const Target target;
    FailoverListeners listeners;
    const std::unique_ptr<Sentinels> sentinels;  ///< Null without a Sentinel URL.
    Client client;
    const FailoverListeners::Entry client_listens{listeners, client};
    SubscribedSockets subscribed;
};

}  // namespace kunci::hiredis_detail
