#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/detail/trouble.hpp>
#include <kunci/engine/redis/connect/connector.hpp>
#include <kunci/engine/redis/connect/session.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/target.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/errc.hpp>

#include <memory>
#include <optional>
#include <stdexcept>
#include <utility>

namespace kunci::detail::redis {

/// Connects to a server that is only asked where the locks are. It keeps a late name look-up for as long as the
/// address stays the same. Not thread-safe.
class Dialer {
  public:
    /// Does not block. `target` gives all but the address.
    explicit Dialer(Target target) : target_{std::move(target)} {}

    /// Sets `session`, or returns why that has failed.
    [[nodiscard]] std::optional<detail::Trouble> connect(const detail::Contact& server,
                                                         std::unique_ptr<Session>& session,
                                                         const Limit& limit) {
        const std::optional<Target> target = target_.reaching(server);
        if (!target) return detail::Trouble{Errc::unreachable, unmapped(server.address)};
        try {
            if (HostAndPort address{target->url.host, target->url.port}; !connector_ || address != address_) {
                connector_.emplace(*target);
                address_ = std::move(address);
            }
        } catch (const std::invalid_argument& error) {
            return detail::Trouble{Errc::misconfigured, error.what()};
        }
        if (const std::optional<Fault> fault = connector_->connect(session, limit, limit.deadline()))
            return connector_->trouble_of(*fault);
        return std::nullopt;
    }

    /// REQUIRES: `connect` has succeeded.
    [[nodiscard]] Connector& connector() {
        return *connector_;
    }  // NOLINT(bugprone-unchecked-optional-access)

  private:
    const Target target_;
    std::optional<Connector> connector_;  // made late: loading certificates takes time
    HostAndPort address_;                 // where it leads
};

}  // namespace kunci::detail::redis
