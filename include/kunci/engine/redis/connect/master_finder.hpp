#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/connection/outcome.hpp>
#include <kunci/engine/redis/net/limit.hpp>

#include <optional>
#include <stop_token>
#include <string>

namespace kunci::detail::redis {

class Connector;
class Session;

/// Tells a client where its server is, if the URL does not say that. Thread-safe.
class MasterFinder {
  public:
    struct Master {
        HostAndPort address;
        /// Is stopped when another server takes its place, before listeners are told.
        std::stop_token replaced;
        std::string listed_as = {};  ///< See `Contact`.
    };

    /// Sets `master`, or returns a `not_sent` fault. It waits only until a master is known for the first time.
    [[nodiscard]] virtual std::optional<Fault> await_master(Master& master, const Limit& limit) = 0;

    /// The fault for a call that ends during `await_master()`. Empty if a master is known.
    [[nodiscard]] virtual std::optional<Fault> not_yet() const = 0;

    /// Returns a `not_sent` fault if the server of a new session is not the one that was announced.
    [[nodiscard]] virtual std::optional<Fault> check(Session& session, Connector& connector,
                                                     const Limit& limit) = 0;

    /// Asks for the master soon. Call it on any sign that the master may have changed.
    virtual void look_again() noexcept = 0;

  protected:
    ~MasterFinder() = default;
};

}  // namespace kunci::detail::redis
