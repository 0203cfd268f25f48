#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/sentinel/answer.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <stop_token>

namespace kunci::detail::redis {

/// Asks a server that a sentinel names whether it is a master, by logging in there. Not thread-safe.
class RoleProbe {
  public:
    /// `target` is that of a Sentinel URL.
    explicit RoleProbe(const Target& target) : connector_{target.for_asking()} {}

    /// Returns nothing if it has just asked that server. A sentinel in trouble is asked twenty times a second.
    [[nodiscard]] std::optional<sentinel::Role> role_of(const HostAndPort& server,
                                                        const std::stop_token& stop) {
        constexpr Duration timeout = std::chrono::seconds{1};
        const TimePoint now = SteadyClock::now();
        if (server == asked_ && now < answered_at_ + timeout / 2) return std::nullopt;
        std::unique_ptr<Session> session;
        const auto trouble = connector_.dial({server}, session, {now + timeout, &stop});
        answered_at_ = SteadyClock::now();
        asked_ = server;
        if (!trouble) return sentinel::Role::master;
        return trouble->code == Errc::read_only ? sentinel::Role::replica : sentinel::Role::silent;
    }

  private:
    Connector connector_;
    HostAndPort asked_;
    TimePoint answered_at_;
};

}  // namespace kunci::detail::redis
