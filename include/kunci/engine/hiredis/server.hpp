#pragma once

#include <kunci/adapters/hiredis/options.hpp>
#include <kunci/engine/hiredis/client.hpp>
#include <kunci/engine/hiredis/sentinels.hpp>
#include <kunci/engine/hiredis/subscription.hpp>
#include <kunci/engine/hiredis/target.hpp>

#include <functional>
#include <memory>
#include <mutex>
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

/// What a `HiredisConnection` has in one process: its sentinels, the client for commands, and what subscriptions need.
struct Server {
    explicit Server(const Target& given)
        : target{with_serial_credentials(given)}, sentinels{target}, client{target, sentinels} {}

    /// Called in a forked child instead of the destructor.
    void leave_to_parent() noexcept {
        sentinels.leave_to_parent();
        client.leave_to_parent();
        subscribed.leave_to_parent();
    }

    const Target target;
    Sentinels sentinels;
    Client client;
    SubscribedSockets subscribed;
};

}  // namespace kunci::hiredis_detail
