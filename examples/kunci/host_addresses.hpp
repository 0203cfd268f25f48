#pragma once

// Finds all addresses of the hosts in a Sentinel or cluster URL. One name may stand for many servers.

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/redis/net/resolver.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "answers.hpp"
#include "error_text.hpp"
#include "servers.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

namespace kunci::command {

/// One address of a host of the URL, or a host without any.
struct HostAddress {
    Contact contact;
    std::optional<Error> error = std::nullopt;  ///< Why its name has no address.
};

/// Returns each address once, in the order of the URL. `look_up` is for tests.
[[nodiscard]] inline std::vector<HostAddress> addresses_of(
    const RedisUrl& url, TimeSpan timeout,
    const detail::redis::Resolver::NameLookUp& look_up = detail::redis::SharedLookUps{}) {
    constexpr std::size_t most_addresses = detail::UrlHosts::most_addresses;
    const auto resolve = [&](const HostAndPort& host) {
        RedisUrl one;
        one.host = host.host;
        one.port = host.port;
        return detail::redis::Resolver{one, look_up}.resolve(
            {saturating_add(SteadyClock::now(), timeout), nullptr});
    };
    const std::vector<detail::redis::Addresses> found = concurrently(url.hosts, resolve);
    std::vector<HostAddress> all;
    for (std::size_t i = 0; i < found.size(); ++i) {
        const HostAndPort& host = url.hosts[i];
        const std::size_t taken = std::min(found[i].endpoints.size(), most_addresses / found.size());
        if (taken == 0) all.push_back({{host, host.host}, Error{found[i].code, found[i].error}});
        for (std::size_t j = 0; j < taken; ++j) {
            const HostAndPort address{found[i].endpoints[j].numeric_host(), host.port};
            const auto has_it = [&](const HostAddress& each) { return each.contact.address == address; };
            if (std::ranges::none_of(all, has_it)) all.push_back({{address, host.host}});
        }
    }
    return all;
}

/// Returns why `server` has failed. It begins with the name by which the user knows that server.
[[nodiscard]] inline std::string failure_of(const Contact& server, const Error& error) {
    std::string why = text_of(error);
    if (why.starts_with("redis at " + server.address.text() + '/')) why.erase(0, why.find(": ") + 2);
    return server.text() + ": " + why;
}

}  // namespace kunci::command
