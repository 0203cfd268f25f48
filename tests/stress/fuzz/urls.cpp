// Any text as a Redis URL. The input is a URL, and on a second line a password to put into it.

#include <kunci/url/redis_url.hpp>
#include <kunci/url/url_list.hpp>

#include "stress/fuzz/checks.hpp"
#include "stress/fuzz/input.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace kunci::fuzz {
namespace {

Milestone refused{"a refused URL"};
Milestone with_tls{"a URL with TLS"};
Milestone of_socket{"a Unix socket"};
Milestone of_sentinels{"several sentinels"};
Milestone of_cluster{"several nodes of a cluster"};
Milestone with_ipv6{"an IPv6 address"};

/// Writes each byte as a percent escape.
std::string escaped(std::string_view text) {
    constexpr std::string_view digits = "0123456789abcdef";
    std::string result;
    for (const char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        result += {'%', digits[byte / 16U], digits[byte % 16U]};
    }
    return result;
}

std::string text_of(const HostAndPort& address) {
    const std::string host = address.host.contains(":") ? '[' + escaped(address.host) + ']' : address.host;
    return host + ':' + std::to_string(address.port);
}

/// Writes a URL that has these parts.
std::string text_of(const RedisUrl& url) {
    const std::string login = "://" + escaped(url.user) + ':' + escaped(url.password) + '@';
    const std::string database = std::to_string(url.database);
    if (url.is_unix_socket())
        return "unix" + login + '/' + escaped(url.socket_path.substr(1)) + "?db=" + database;
    std::string text = url.tls ? "rediss" : "redis";
    if (url.is_sentinel()) text += "+sentinel";
    if (url.is_cluster()) text += "+cluster";
    text += login + text_of(HostAndPort{url.host, url.port});
    for (std::size_t i = 1; i < url.hosts.size(); ++i) text += ',' + text_of(url.hosts[i]);
    if (url.is_sentinel()) text += '/' + escaped(url.master_name);
    return text + '/' + database;
}

auto parts_of(const RedisUrl& url) {
    return std::tie(url.tls, url.host, url.port, url.socket_path, url.user, url.password, url.database,
                    url.hosts, url.master_name, url.cluster);
}

bool has_blank(std::string_view text) {
    return std::ranges::any_of(text, [](unsigned char c) { return c <= ' ' || c == 0x7F; });
}

void check_host(const HostAndPort& address) {
    require(!address.host.empty() && address.port != 0, "a server has a host and a port");
    require(!has_blank(address.host), "a host has no space and no control character");
    with_ipv6.note(address.host.contains(":"));
}

void check_hosts(const RedisUrl& url) {
    require(url.hosts.empty() != (url.is_sentinel() || url.is_cluster()), "only these two forms list hosts");
    require(url.hosts.size() <= 16, "a URL has at most 16 hosts");
    require(url.hosts.empty() || url.hosts.front() == HostAndPort{url.host, url.port},
            "host and port repeat the first of the list");
    for (const HostAndPort& each : url.hosts) {
        check_host(each);
        require(std::ranges::count(url.hosts, each) == 1, "no host is listed twice");
    }
}

void check_parts(const RedisUrl& url) {
    require(url.is_unix_socket() + url.is_sentinel() + url.is_cluster() <= 1, "a URL has one form");
    require(url.is_unix_socket() == url.host.empty(), "a URL has either a path or a host");
    require(url.database >= 0, "the db can exist");
    require(!has_blank(url.master_name), "a master's name has no space and no control character");
    require((url.socket_path + url.user + url.password).find('\0') == std::string::npos, "no part has a NUL");
    if (!url.is_unix_socket()) check_host({url.host, url.port});
    check_hosts(url);
    with_tls.note(url.tls);
    of_socket.note(url.is_unix_socket());
    of_sentinels.note(url.is_sentinel() && url.hosts.size() > 1);
    of_cluster.note(url.is_cluster() && url.hosts.size() > 1);
}

void check_url(std::string_view text) {
    RedisUrl url;
    if (const auto message = refusal_of([&] { url = parse_redis_url(text); })) {
        require(message->starts_with("kunci: the Redis URL "), "a refusal says that it is about the URL");
        return refused.note();
    }
    check_parts(url);
    RedisUrl again;
    require(!refusal_of([&] { again = parse_redis_url(text_of(url)); }) && parts_of(again) == parts_of(url),
            "a URL that is written out reads the same again");
}

void check_list(std::string_view text) {
    std::vector<std::string> urls;
    if (const auto message = refusal_of([&] { urls = split_redis_urls(text); }))
        require(message->starts_with("kunci: the Redis URL "), "a refusal says that it is about the URL");
    for (const std::string& each : urls) check_parts(parse_redis_url(each));
}

/// Returns all that a log may show of a URL: its address, or why it was refused.
std::string shown_of(const std::string& text) {
    std::string address;
    return refusal_of([&] { address = parse_redis_url(text).address(); }).value_or(address);
}

/// Two passwords that differ only in their letters must show the same. So no letter of them shows.
/// The password is not escaped, as a careless user would write it.
void check_secrecy(std::string_view text, std::string_view password) {
    const std::size_t scheme = text.find("://");
    if (scheme == std::string_view::npos) return;
    // In unix://u:a@/b@/c, nobody can tell that the password was meant to be "a@/b".
    if (password.contains("@/") && scheme == 4) return;
    // Nor that a line which looks like a comment is a part of it.
    const bool may_have_comment = text.substr(0, scheme).contains("#") || password.contains("#");
    if (may_have_comment && password.find_first_of("\r\n") != std::string_view::npos) return;
    // Nor where it ends in a command line, a .env file or a list of sentinels, if it has their separators.
    if (has_blank(password) && text.substr(0, scheme).find_first_of(" =") != std::string_view::npos) return;
    if (password.contains("sentinel://")) return;
    std::string other{password};
    for (char& c : other) {
        if (c >= 'g' && c <= 'z') c = c == 'z' ? 'g' : static_cast<char>(c + 1);  // no hexadecimal digits
    }
    // Nor that "a:tcp://b c" is no list whose first URL has the address of Kubernetes for a port.
    const bool has_separator = password.find_first_of(" \t\r\n,;?") != std::string_view::npos;
    if (has_separator && (password.contains("tcp://") || other.contains("tcp://"))) return;
    const std::string before = std::string{text.substr(0, scheme + 3)} + "user:";
    const std::string after = '@' + std::string{text.substr(scheme + 3)};
    require(shown_of(before + std::string{password} + after) == shown_of(before + other + after),
            "neither a refusal nor an address shows the password");
}

void run(Input input) {
    const std::string_view whole = input.rest();
    const std::string_view url = input.line();
    check_url(url);
    check_list(whole);
    if (input.is_empty()) return;
    check_url(whole);
    check_secrecy(url, input.rest());
}

}  // namespace
}  // namespace kunci::fuzz

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    kunci::fuzz::run({data, size});
    return 0;
}
