#pragma once

#include <kunci/engine/hiredis/endpoint.hpp>
#include <kunci/engine/hiredis/socket.hpp>
#include <kunci/engine/hiredis/wait.hpp>
#include <kunci/errc.hpp>

#include <array>
#include <optional>
#include <string>
#include <string_view>

namespace kunci::hiredis_detail {

inline constexpr std::string_view wants_tls = "a server that wants TLS: should the URL begin with rediss://?";

/// Who listens there, if the first bytes on a new connection cannot come from a Redis; empty if they can. Who begins
/// like that has not understood a command either.
[[nodiscard]] constexpr std::string_view foreign_protocol(std::string_view first_bytes) {
    using namespace std::string_view_literals;
    if (first_bytes.starts_with("HTTP/")) return "an HTTP server";
    if (first_bytes.starts_with("SSH-")) return "an SSH server";
    if (first_bytes.starts_with("ERROR\r\n")) return "memcached";
    if (first_bytes.starts_with("\x15\x03")) return wants_tls;  // an alert
    // A packet of MySQL: its length in three bytes, its number 0; then a handshake, or an error.
    const bool packet = first_bytes.size() > 4 && first_bytes.substr(2, 2) == "\0\0"sv;
    if (packet && (first_bytes[4] == '\x0a' || first_bytes[4] == '\xff')) return "MySQL";
    constexpr std::string_view types_of_replies = "+-:$*_#,(!=%~>|";
    const bool known = first_bytes.empty() || types_of_replies.find(first_bytes[0]) != std::string_view::npos;
    return known ? std::string_view{} : "another kind of server";
}

/// What a message says of one that `foreign_protocol()` has recognised.
[[nodiscard]] inline std::string not_redis_but(std::string_view who) {
    return std::string{"this is not Redis but "}.append(who);
}

/// Whether the first bytes of a server are of TLS: of a handshake, or an alert.
[[nodiscard]] constexpr bool begins_tls(std::string_view first_bytes) {
    return first_bytes.starts_with('\x16') || first_bytes.starts_with('\x15');
}

/// Why there is no session with a server that began like that though it was to speak TLS.
[[nodiscard]] inline Ending ending_without_tls(std::string_view first_bytes) {
    const std::string_view foreign = foreign_protocol(first_bytes);
    if (!foreign.empty()) return {not_redis_but(foreign), Errc::not_redis};
    return {"this server does not speak TLS: should the URL begin with redis://?", Errc::tls_failed};
}

/// How a server begins that has to be asked whether it speaks TLS: empty if it hangs up, none if it says nothing until the
/// limit, or until there is something to read at `meanwhile`. Most of those that do hang up on plain bytes without a word, as
/// a balancer without a backend does; and a Redis that does not waits for the end of a line. A TLS record that is too long is
/// refused with an alert by the one, and is a line with an unknown command to the other. Both answer at once.
[[nodiscard]] inline std::optional<std::string> probe_for_tls(const Endpoint& endpoint, const Limit& limit,
                                                              int meanwhile = -1) {
    Connected connected = connect_to(endpoint, limit);
    Socket& socket = connected.socket;
    if (!connected.error.empty() ||
        socket.send("\x16\x03\x01\xff\xff\r\n").status != IoResult::Status::done) {
        return std::nullopt;
    }
    wait_for_either(socket.fd(), meanwhile, limit);
    std::array<char, 64> answer;  // NOLINT: received into
    const IoResult result = socket.receive(answer.data(), answer.size());
    if (result.status == IoResult::Status::again) return std::nullopt;
    return std::string{answer.data(), result.bytes};
}

}  // namespace kunci::hiredis_detail
