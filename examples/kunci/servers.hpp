#pragma once

#include <kunci/connection/host_and_port.hpp>
#include <kunci/engine/redis/net/url_hosts.hpp>
#include <kunci/hiredis.hpp>

#include "options.hpp"
#include "url_text.hpp"

#include <string>
#include <utility>

namespace kunci::command {

using detail::Contact;

/// Returns a connection to `url`, with the connection options from the command line.
[[nodiscard]] inline HiredisConnection connect(const std::string& url, const ServerOptions& servers) {
    HiredisOptions options = servers.connection;
    RedisUrl parts = parse_redis_url(url);
    // The library rejects options that do not fit the URL, but they may be meant for another server or command.
    if (!parts.password.empty()) options.credentials = nullptr;
    if (!parts.is_sentinel()) {
        options.sentinel_user = {};
        options.sentinel_credentials = nullptr;
        options.sentinel_without_tls = false;
    }
    if (parts.password.empty()) parts.password = servers.fixed_password;
    return HiredisConnection{url_of(parts), options};
}

/// Returns where a server is reached that sentinels or a cluster have announced.
[[nodiscard]] inline HostAndPort dialled(const HostAndPort& announced, const ServerOptions& servers) {
    return servers.connection.map_address ? servers.connection.map_address(announced) : announced;
}

/// The hosts of the URL are not mapped.
[[nodiscard]] inline HostAndPort dialled(const Contact& server, const ServerOptions& servers) {
    return server.is_listed() ? server.address : dialled(server.address, servers);
}

/// Returns a connection that only asks `server` where the locks are. `login`: see `direct_url`.
[[nodiscard]] inline HiredisConnection connect_to_ask(const Contact& server, const RedisUrl& login,
                                                      ServerOptions servers) {
    HiredisOptions& options = servers.connection;
    options.min_uptime = options.max_connection_age = {};
    options.acknowledged_by = 0;
    // The certificate has the name from the URL, not the address behind it.
    if (login.tls && options.tls_server_name.empty()) options.tls_server_name = server.listed_as;
    return connect(direct_url(dialled(server, servers), login), servers);
}

/// Returns a connection to one sentinel itself, with the sentinels' login. `url`: the one that has led to it.
[[nodiscard]] inline HiredisConnection connect_to_sentinel(const Contact& sentinel, const RedisUrl& url,
                                                           ServerOptions servers) {
    RedisUrl login;
    login.tls = url.tls && !(url.is_sentinel() && servers.connection.sentinel_without_tls);
    login.user = servers.connection.sentinel_user;
    if (servers.connection.sentinel_credentials)
        login.password = servers.connection.sentinel_credentials().password;
    servers.connection.credentials = nullptr;  // they are the master's
    servers.fixed_password.clear();
    if (!login.tls) servers.connection = {};  // the library rejects the tls_ options then
    return connect_to_ask(sentinel, login, std::move(servers));
}

}  // namespace kunci::command
