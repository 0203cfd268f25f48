#pragma once

#include <kunci/adapters/hiredis/redis_url.hpp>
#include <kunci/connection/host_and_port.hpp>

#include <cctype>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// Escapes every byte that has a meaning in a URL or in a shell.
[[nodiscard]] inline std::string percent_encoded(std::string_view bytes) {
    constexpr std::string_view digits = "0123456789ABCDEF";
    std::string text;
    for (const char c : bytes) {
        const auto byte = static_cast<unsigned char>(c);
        const bool is_plain = std::isalnum(byte) != 0 || c == '-' || c == '_' || c == '.';
        text += is_plain ? std::string{c} : std::string{'%', digits[byte / 16U], digits[byte % 16U]};
    }
    return text;
}

/// Returns "host:port,host:port".
[[nodiscard]] inline std::string comma_separated(const std::vector<HostAndPort>& hosts) {
    std::string text;
    for (const HostAndPort& each : hosts) text += (text.empty() ? "" : ",") + each.text();
    return text;
}

/// Returns a Sentinel URL for advice, with the TLS, user and db of `old`. "PASSWORD" stands for its password.
[[nodiscard]] inline std::string sentinel_url(const RedisUrl& old, const std::vector<HostAndPort>& sentinels,
                                              std::string_view master_name) {
    std::string text = old.tls ? "rediss+sentinel://" : "redis+sentinel://";
    if (old.has_credentials())
        text += percent_encoded(old.user) + (old.password.empty() ? "@" : ":PASSWORD@");
    text += comma_separated(sentinels) + '/' + percent_encoded(master_name);
    return old.database == 0 ? text : text + '/' + std::to_string(old.database);
}

}  // namespace kunci::command
