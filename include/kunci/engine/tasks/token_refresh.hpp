#pragma once

#include <kunci/detail/assert.hpp>
#include <kunci/engine/protocol/client/failure.hpp>
#include <kunci/engine/protocol/lease.hpp>
#include <kunci/engine/protocol/tokens.hpp>
#include <kunci/engine/tasks/client.hpp>
#include <kunci/engine/tasks/pump.hpp>
#include <kunci/lock_token.hpp>
#include <kunci/time.hpp>

#include <optional>

namespace kunci::detail::tasks {

/// The task that raises the remaining TTL of a tenure that is known by its token. At its end it updates the token,
/// also after a failure.
class TokenRefresh {
  public:
    /// Throws `std::invalid_argument` for an invalid `ttl`. The references must be valid in each `advance`.
    TokenRefresh(Client& client, Pump& pump, LockToken& token, TimeSpan ttl)
        : client_{client}, pump_{pump}, known_{TokenAccess::known(token)} {
        if (!known_.is_spent) lease_.emplace(client.state.start_refresh(token, ttl, client.clock.now()));
    }

    [[nodiscard]] std::optional<TimePoint> advance() {
        if (!lease_) return std::nullopt;
        if (pump_.drive(*lease_)) return lease_->wake_at();
        protocol::learn_from_refresh(known_, *lease_, client_.clock.now());
        return std::nullopt;
    }

    /// REQUIRES: the task has ended.
    [[nodiscard]] protocol::Result result() const {
        KUNCI_ASSERT(!lease_ || !lease_->has_requests());
        return lease_ ? protocol::result_of_refresh(*lease_, client_.address_of()) : protocol::Result{};
    }

  private:
    Client& client_;
    Pump& pump_;
    KnownToken& known_;
    std::optional<protocol::Lease> lease_;  // empty for a token whose release has begun
};

}  // namespace kunci::detail::tasks
