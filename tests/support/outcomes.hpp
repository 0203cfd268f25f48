#pragma once

#include <kunci/hiredis.hpp>

#include "contains.hpp"
#include "locks_on_redis.hpp"
#include "redis_server.hpp"
#include "thrown_by.hpp"

#include <chrono>
#include <cstddef>
#include <initializer_list>
#include <string>
#include <string_view>

namespace kunci::test {

/// So long a server may take for an answer, however busy the machine is.
inline constexpr std::chrono::seconds patience{10};

inline Command make(std::initializer_list<std::string_view> arguments) {
    Command command{*arguments.begin()};
    for (const auto* each = arguments.begin() + 1; each != arguments.end(); ++each) command.add(*each);
    return command;
}

inline Outcome run(HiredisConnection& connection, std::initializer_list<std::string_view> arguments) {
    return connection.execute(make(arguments), within(patience));
}

/// The outcome for a human, so that a failed expectation shows what came instead.
inline std::string text(const Outcome& outcome) {
    if (outcome.has_reply()) return to_text(outcome.reply());
    const Fault& fault = outcome.fault();
    const bool sent = fault.delivery == Fault::Delivery::maybe_executed;
    return (sent ? "maybe executed: " : "not sent: ") + fault.message;
}

inline bool is_fault(const Outcome& outcome, Fault::Delivery delivery, Errc code) {
    return !outcome.has_reply() && outcome.fault().delivery == delivery &&
           make_error_code(outcome.fault().code) == code;
}
inline bool is_not_sent(const Outcome& outcome, Errc code = Errc::unreachable) {
    return is_fault(outcome, Fault::Delivery::not_sent, code);
}
inline bool is_maybe_executed(const Outcome& outcome, Errc code = Errc::maybe_executed) {
    return is_fault(outcome, Fault::Delivery::maybe_executed, code);
}

/// The reply to a command that may meet a connection which has just been cut: until there is one.
inline Reply insist(HiredisConnection& connection, std::initializer_list<std::string_view> arguments) {
    for (const TimePoint end = within(patience); SteadyClock::now() < end;) {
        const Outcome outcome = run(connection, arguments);
        if (outcome.has_reply()) return outcome.reply();
    }
    return Reply::error("no reply, however often it is tried");
}

/// Why there can be no such connection; empty if there can.
inline std::string refusal(const std::string& url, const HiredisOptions& options = {}) {
    return words_of_refusal([&] { const HiredisConnection connection{url, options}; });
}

/// How many clients the server has over TCP; the tests' own commands come over its Unix socket.
inline long tcp_clients(const RedisServer& server) {
    const std::string list = server.cli({"CLIENT", "LIST"});
    long count = 0;
    for (std::size_t at = 0; (at = list.find(" addr=127.0.0.1:", at)) != std::string::npos; ++at) ++count;
    return count;
}

}  // namespace kunci::test
