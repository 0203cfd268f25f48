#pragma once

#include <kunci/engine/redis/net/connect_race.hpp>
#include <kunci/engine/redis/net/endpoint.hpp>
#include <kunci/engine/redis/net/limit.hpp>
#include <kunci/engine/redis/net/socket.hpp>
#include <kunci/errc.hpp>

#include <array>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::detail::redis {

inline constexpr std::string_view wants_tls = "a server that wants TLS: should the URL begin with rediss://?";

/// Names the kind of server if the first bytes of a connection cannot come from Redis. Returns an empty
/// string if they can. A server that starts with such bytes has not understood any command.
[[nodiscard]] constexpr std::string_view foreign_protocol(std::string_view first_bytes) {
    using namespace std::string_view_literals;
    if (first_bytes.starts_with("HTTP/")) return "an HTTP server";
    if (first_bytes.starts_with("SSH-")) return "an SSH server";
    if (first_bytes.starts_with("ERROR\r\n")) return "memcached";
    if (first_bytes.starts_with("\x15\x03")) return wants_tls;  // a TLS alert
    // A MySQL packet: three bytes of length, sequence number 0, then a handshake or an error.
    const bool packet = first_bytes.size() > 4 && first_bytes.substr(2, 2) == "\0\0"sv;
    if (packet && (first_bytes[4] == '\x0a' || first_bytes[4] == '\xff')) return "MySQL";
    constexpr std::string_view types_of_replies = "+-:$*_#,(!=%~>|";
    const bool known = first_bytes.empty() || types_of_replies.contains(first_bytes[0]);
    return known ? std::string_view{} : "another kind of server";
}

/// The message for a server that `foreign_protocol()` has recognised.
[[nodiscard]] inline std::string not_redis_but(std::string_view who) {
    return std::string{"this is not Redis but "}.append(who);
}

/// Whether a server's first bytes are a TLS handshake or alert.
[[nodiscard]] constexpr bool begins_tls(std::string_view first_bytes) {
    return first_bytes.starts_with('\x16') || first_bytes.starts_with('\x15');
}

/// The error for a server that was expected to speak TLS but sent these first bytes.
[[nodiscard]] inline SessionError error_without_tls(std::string_view first_bytes) {
    const std::string_view foreign = foreign_protocol(first_bytes);
    if (!foreign.empty()) return {not_redis_but(foreign), Errc::not_redis};
    return {"this server does not speak TLS (should the URL begin with redis://?)", Errc::tls_failed};
}

/// Probes on a new connection whether a server speaks TLS. Returns the server's first bytes, or an empty
/// string if it closes the connection. Returns nothing if the probe cannot be sent, or if the server stays
/// silent until the limit passes or the descriptor `meanwhile` becomes readable.
///
/// Normal traffic does not show the difference. Most TLS servers close silently on plain text, as does a load
/// balancer without a backend. A Redis without TLS waits for the end of a line. So the probe is an oversized
/// TLS record that ends a line. A TLS server answers it at once with an alert, and a plain Redis with an
/// "unknown command" error.
[[nodiscard]] inline std::optional<std::string> probe_for_tls(std::vector<Endpoint> endpoints,
                                                              const Limit& limit, int meanwhile = -1) {
    Connected connected = ConnectRace{}.run(endpoints, limit, limit.deadline());
    Socket& socket = connected.socket;
    if (!connected.error.empty() ||
        socket.send("\x16\x03\x01\xff\xff\r\n").status != IoResult::Status::done) {
        return std::nullopt;
    }
    wait_for_either(socket.fd(), meanwhile, limit);
    std::array<char, 64> answer;  // NOLINT: filled by receive()
    const IoResult result = socket.receive(answer.data(), answer.size());
    if (result.status == IoResult::Status::again) return std::nullopt;
    return std::string{answer.data(), result.bytes};
}

}  // namespace kunci::detail::redis
