#pragma once

// What `kunci doctor` says if a URL without "+sentinel" leads to a sentinel.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "../answers.hpp"
#include "../servers.hpp"
#include "../url_text.hpp"
#include "examined_server.hpp"
#include "findings.hpp"
#include "info_checks.hpp"
#include "sentinel_view.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::command {

/// Returns the name of each master that a sentinel monitors.
[[nodiscard]] inline std::vector<std::string> master_names(const Info& info) {
    std::vector<std::string> names;
    for (const std::string& line : info.numbered("master")) {
        // "name=mymaster,status=ok,address=10.0.0.7:6379,slaves=2,sentinels=3"
        const std::string label = "name=";
        if (line.starts_with(label))
            names.push_back(line.substr(label.size(), line.rfind(",status=") - label.size()));
    }
    return names;
}

/// Returns "write URL", with one URL for each master. `ask` sends a command to the sentinel.
[[nodiscard]] inline std::string url_advice(const RedisUrl& url, const ServerOptions& servers,
                                            const Info& info, const auto& ask) {
    const HostAndPort asked = url.is_unix_socket()
                                  ? HostAndPort{"HOST", number_or_zero<std::uint16_t>(info["tcp_port"])}
                                  : HostAndPort{url.host, url.port};
    std::string urls;
    for (const std::string& name : master_names(info)) {
        const Reply others = ask(std::vector<std::string_view>{"SENTINEL", "SENTINELS", name});
        urls += (urls.empty() ? "" : " or ") +
                sentinel_url(url, whole_group(asked, detail::sentinel::peers_in(others), servers), name);
    }
    return "write " + (urls.empty() ? sentinel_url(url, {asked}, "MASTER-NAME") : urls);
}

/// The finding for a sentinel that has accepted the login of the URL.
[[nodiscard]] inline Finding check_sentinel_role(ExaminedServer& examined, const Info& info) {
    std::string advice = url_advice(examined.url(), examined.options(), info,
                                    [&](const auto& words) { return examined.ask(words); });
    if (examined.url().has_credentials()) {
        advice +=
            " with the master's login, and put the sentinels' into KUNCI_SENTINEL_USER and "
            "KUNCI_SENTINEL_PASSWORD";
    }
    return {Grade::bad, "role", "a sentinel, which keeps no locks", advice};
}

/// Returns advice if the login has failed with `error` because the server is a sentinel. A sentinel refuses
/// SELECT, and usually the master's password. The sentinels' password is not sent: this may be any server.
[[nodiscard]] inline std::optional<std::string> advice_if_sentinel(const ExaminedServer& examined,
                                                                   const Error& error) try {
    const RedisUrl url = examined.url();
    if (error.code() != Errc::not_permitted && error.code() != Errc::no_such_database) return std::nullopt;
    if (url.is_unix_socket() || url.is_sentinel()) return std::nullopt;
    ServerOptions anonymous = examined.options();
    anonymous.connection.sentinel_user = {};
    anonymous.connection.sentinel_credentials = nullptr;
    HiredisConnection server = connect_to_sentinel({{url.host, url.port}, url.host}, url, anonymous);
    const auto ask_it = [&](const std::vector<std::string_view>& words) {
        return ask(server, anonymous.client.operation_timeout, words);
    };
    const Info info{ask_it({"INFO"}).text()};
    if (!info.is_sentinel()) return std::nullopt;
    return "this is a sentinel: " + url_advice(url, anonymous, info, ask_it);
} catch (const Error&) {
    return std::nullopt;
}

}  // namespace kunci::command
