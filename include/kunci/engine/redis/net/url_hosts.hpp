#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/errc.hpp>

#include <cstddef>
#include <string>
#include <vector>

namespace kunci::detail {

/// Why a sentinel or a node of a cluster has not told where the locks are.
struct Trouble {
    Errc code = Errc::unreachable;
    std::string why = {};  ///< Without the server's address.
};

/// A sentinel or a node of a cluster that can be asked where the locks are.
struct Contact {
    HostAndPort address = {};
    /// The host of the URL that has this address. Empty if a server has announced the address.
    std::string listed_as = {};

    [[nodiscard]] bool is_listed() const noexcept { return !listed_as.empty(); }
    /// The host by which the user or the servers know it.
    [[nodiscard]] const std::string& name() const noexcept { return is_listed() ? listed_as : address.host; }
    /// Returns `host:port`, or `name:port (address)`.
    [[nodiscard]] std::string text() const {
        const std::string named = HostAndPort{name(), address.port}.text();
        return name() == address.host ? named : named + " (" + address.host + ")";
    }

    friend bool operator==(const Contact&, const Contact&) = default;
};

/// What the hosts of a Sentinel or cluster URL stand for at one moment. Value type.
struct UrlHosts {
    /// Bounds the threads and the questions of a connection. Further addresses are ignored.
    static constexpr std::size_t most_addresses = 32;

    std::size_t count = 0;               ///< How many hosts the URL has.
    std::vector<Contact> contacts = {};  ///< Each address once.
    std::vector<Trouble> failures = {};  ///< For each name without an address. `why` begins with the name.
    bool is_pending = false;             ///< A name without an address is being looked up.

    /// Returns hosts that are taken as they are written.
    [[nodiscard]] static UrlHosts of(const std::vector<HostAndPort>& addresses) {
        UrlHosts hosts{addresses.size()};
        for (const HostAndPort& each : addresses) hosts.contacts.push_back({each, each.host});
        return hosts;
    }
};

}  // namespace kunci::detail
