#pragma once

#include <kunci/hiredis.hpp>

#include "options.hpp"
#include "url_text.hpp"

#include <string>

namespace kunci::command {

/// Returns a connection to `url`, with the connection options from the command line.
[[nodiscard]] inline HiredisConnection connect(const std::string& url, const ServerOptions& servers) {
    HiredisOptions options = servers.connection;
    // The library rejects them with any other URL, but the environment may have them for another command.
    if (!parse_redis_url(url).is_sentinel()) options.sentinel_user = options.sentinel_password = {};
    return HiredisConnection{url, options};
}

/// Returns a connection to one sentinel itself, with the sentinels' login.
[[nodiscard]] inline HiredisConnection connect_to_sentinel(const HostAndPort& sentinel, bool tls,
                                                           ServerOptions servers) {
    HiredisOptions& options = servers.connection;
    options.min_uptime = {};
    options.acknowledged_by = 0;
    RedisUrl login;
    login.tls = tls;
    login.user = options.sentinel_user;
    login.password = options.sentinel_password;
    return connect(direct_url(sentinel, login), servers);
}

}  // namespace kunci::command
