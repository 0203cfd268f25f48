#pragma once

// Recognises URLs, and writes them for advice and for connections to single servers.

#include <kunci/connection/host_and_port.hpp>
#include <kunci/url/redis_url.hpp>
#include <kunci/url/url_builder.hpp>
#include <kunci/url/url_forms.hpp>
#include <kunci/url/url_text.hpp>

#include "messages.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// True if `text` has the scheme of a Redis URL, or is another client's connection string. It may be invalid,
/// quoted, or behind a `NAME=`.
[[nodiscard]] inline bool has_redis_scheme(std::string_view text) {
    constexpr std::array<std::string_view, 7> schemes{"redis", "valkey", "tcp",     "unix",
                                                      "tls",   "ssl",    "sentinel"};
    // A password file is refused if this is true, and a password may look like a host with an option.
    const bool is_dotnet = detail::is_dotnet_string(text) && start_of_named_password(text) < text.size();
    if (is_dotnet || detail::is_cli_line(text) || text.contains("?host[")) return true;
    const std::size_t end = text.find("://");
    return end != std::string_view::npos &&
           std::ranges::any_of(schemes, [&](std::string_view each) { return text.find(each) < end; });
}

using detail::percent_encoded;

/// Returns "host:port,host:port".
[[nodiscard]] inline std::string comma_separated(const std::vector<HostAndPort>& hosts) {
    std::string text;
    for (const HostAndPort& each : hosts) text += (text.empty() ? "" : ",") + each.text();
    return text;
}

/// Returns a URL for advice, with the TLS and user of `old`. "PASSWORD" stands for its password.
/// `kind`: "+cluster", "+sentinel" or empty.
[[nodiscard]] inline std::string advised_url(const RedisUrl& old, std::string_view kind,
                                             const std::vector<HostAndPort>& hosts) {
    std::string text = (old.tls ? "rediss" : "redis") + std::string{kind} + "://";
    if (old.has_credentials())
        text += percent_encoded(old.user) + (old.password.empty() ? "@" : ":PASSWORD@");
    return text + comma_separated(hosts);
}

/// Returns "/db", or nothing for db 0.
[[nodiscard]] inline std::string db_path(const RedisUrl& url) {
    return url.database == 0 ? "" : '/' + std::to_string(url.database);
}

/// Like `advised_url`, and with the db of `old`.
[[nodiscard]] inline std::string sentinel_url(const RedisUrl& old, const std::vector<HostAndPort>& sentinels,
                                              std::string_view master_name) {
    return advised_url(old, "+sentinel", sentinels) + '/' + percent_encoded(master_name) + db_path(old);
}

/// Returns the address as a URL has it. The host may come from a server's reply.
[[nodiscard]] inline std::string authority_of(const HostAndPort& server) {
    const std::string host = percent_encoded(server.host);
    const bool is_ipv6 = server.host.contains(':');
    return (is_ipv6 ? '[' + host + ']' : host) + ':' + std::to_string(server.port);
}

/// Returns the URL that `parse_redis_url` turns into `parts`. It must not be shown.
[[nodiscard]] inline std::string url_of(const RedisUrl& parts) {
    detail::UrlBuilder url;
    url.tls = parts.tls;
    if (parts.is_sentinel()) url.topology = "+sentinel";
    if (parts.is_cluster()) url.topology = "+cluster";
    url.user = parts.user;
    url.password = parts.password;
    url.socket = parts.socket_path;
    for (const HostAndPort& each : parts.hosts)
        url.hosts += (url.hosts.empty() ? "" : ",") + authority_of(each);
    if (parts.hosts.empty() && !parts.is_unix_socket()) url.hosts = authority_of({parts.host, parts.port});
    url.master = parts.master_name;
    if (parts.database != 0) url.db = std::to_string(parts.database);
    return url.url();
}

/// Returns the URL of `server` alone, with the TLS, user, password and db of `login`. It must not be shown.
[[nodiscard]] inline std::string direct_url(const HostAndPort& server, const RedisUrl& login) {
    return url_of({.tls = login.tls,
                   .host = server.host,
                   .port = server.port,
                   .socket_path = {},
                   .user = login.user,
                   .password = login.password,
                   .database = login.database});
}

/// False for a host with characters that no name or address has.
[[nodiscard]] inline bool fits_in_url(const HostAndPort& server) try {
    static_cast<void>(parse_redis_url(direct_url(server, {})));
    return true;
} catch (const std::invalid_argument&) {
    return false;
}

}  // namespace kunci::command
