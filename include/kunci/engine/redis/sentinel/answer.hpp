#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/errc.hpp>
#include <kunci/time.hpp>

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <vector>

namespace kunci::detail::sentinel {

/// Another sentinel of the same master.
struct Peer {
    HostAndPort address = {};
    std::string id = {};
    bool is_down = false;
};

/// Which server one sentinel takes for the master. The members after `epoch` are empty if it does not tell them.
struct Report {
    HostAndPort master = {};
    /// Its `config-epoch`, which grows with each failover. A service that only imitates Sentinel has none.
    std::optional<std::uint64_t> epoch = std::nullopt;
    std::string id = {};                     ///< Of the sentinel.
    HostAndPort former = {};                 ///< The master that it has named before this one.
    std::vector<HostAndPort> replicas = {};  ///< Also those that are down, such as former masters.
    std::vector<Peer> peers = {};
    std::string run_id = {};  ///< Of the master.
    Duration down_after{0};   ///< Its `down-after-milliseconds`.
};

/// What came of asking one sentinel.
using Answer = std::expected<Report, Trouble>;

/// What the server that a sentinel names has said of itself. A master is `proven` if it has the run ID that the
/// sentinel gives. If it has another, the sentinel's master is `silent` at that address.
enum class Role { not_asked, master, proven, replica, silent };

/// The answer of a sentinel that has replied NOAUTH.
[[nodiscard]] inline Trouble missing_password() {
    return {Errc::password_required, "it wants a password: set sentinel_password"};
}

}  // namespace kunci::detail::sentinel
