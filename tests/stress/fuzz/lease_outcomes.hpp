#pragma once

#include <kunci/connection/outcome.hpp>
#include <kunci/connection/reply.hpp>
#include <kunci/errc.hpp>

#include "stress/fuzz/input.hpp"
#include "stress/fuzz/lease_ledger.hpp"

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <limits>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

// The outcomes that a request of a lease may get: those of the scripts, and those that no Redis gives.

namespace kunci::fuzz {

[[nodiscard]] inline Reply integers(std::initializer_list<std::int64_t> values) {
    std::vector<Reply> elements;
    for (const std::int64_t each : values) elements.push_back(Reply::integer(each));
    return Reply::array(std::move(elements));
}

[[nodiscard]] inline std::int64_t any_integer(Input& input) {
    using Limits = std::numeric_limits<std::int64_t>;
    constexpr std::int64_t largest_token = (std::int64_t{1} << 53U) - 1;
    return input.number<std::int64_t>(
        {0, 1, 2, -1, -2, 1000, largest_token, largest_token + 1, Limits::max(), Limits::min()});
}

/// `is_other`: the second kind of yes. The key was ours already, or the release has handed over.
/// `number`: the fencing token to report, or 0 for a claim without one.
[[nodiscard]] inline Reply yes_to(const Flight& flight, bool is_other, std::int64_t number) {
    using kunci::detail::protocol::Verb;
    constexpr std::int64_t time_of_day = 1'800'000'000'000'000;
    const std::int64_t ttl_before = is_other ? 5 : -2;
    if (flight.asks_queue) return integers({1, is_other ? 1 : 0, 0, 77, -2, 0, 0});
    if (flight.verb == Verb::set) return Reply::status("OK");
    if (flight.verb == Verb::number) return Reply::integer(number);
    if (flight.verb != Verb::claim) return Reply::integer(is_other ? 2 : 1);
    return number != 0 ? integers({1, ttl_before, number, time_of_day}) : integers({1, ttl_before});
}

[[nodiscard]] inline Reply no_to(const Flight& flight) {
    using kunci::detail::protocol::Verb;
    if (flight.asks_queue) return integers({0, 1, 2, 77, 1000, 0, 7});
    if (flight.verb == Verb::set) return Reply::nil();
    if (flight.verb == Verb::claim) return integers({0, 1000, 7});
    return Reply::integer(flight.verb == Verb::refresh ? -2 : 0);
}

[[nodiscard]] inline Reply any_reply(Input& input) {
    const std::size_t kind = input.below(10);
    if (kind == 0) return Reply::nil();
    if (kind == 1) return Reply::integer(any_integer(input));
    if (kind == 7) return Reply::status("OK");
    if (kind == 8) return Reply::string("1");
    if (kind == 9) return Reply::array({Reply::string("1"), Reply::nil()});
    std::vector<Reply> elements;
    while (elements.size() < kind) elements.push_back(Reply::integer(any_integer(input)));
    return Reply::array(std::move(elements));
}

/// Cuts an array short, or changes one element. Such a near miss is hard to make from nothing.
[[nodiscard]] inline Reply mangled(const Reply& reply, Input& input) {
    std::vector<Reply> elements = reply.elements();
    if (elements.empty()) return Reply::array({reply});
    const std::size_t at = input.below(elements.size());
    if (input.flag()) {
        elements[at] = Reply::integer(any_integer(input));
    } else {
        elements.resize(at, Reply::nil());
    }
    return Reply::array(std::move(elements));
}

[[nodiscard]] inline Reply any_error(Input& input, std::string_view token) {
    const std::string text = input.one_of(
        {"NOSCRIPT No matching script.", "TRYAGAIN Multiple keys request", "LOADING Redis is loading",
         "NOPERM No permissions to access a key", "WRONGTYPE Operation against a key", "READONLY replica",
         "ERR unknown command 'EVAL'", "ERR kunci: bad counter", "ERR something else", "OOM not allowed"});
    return Reply::error(text + " " + std::string{token});
}

[[nodiscard]] inline Fault any_fault(Input& input) {
    const std::size_t kind = input.below(4);
    if (kind == 0) return Fault::maybe_executed("connection reset", Errc::connection_lost);
    if (kind == 1) return Fault::not_sent(Errc::unreachable, "connection refused");
    if (kind == 2) return Fault::not_sent(Errc::wrong_password, "refused", "WRONGPASS");
    return Fault::maybe_executed("cancelled", Errc::cancelled);
}

}  // namespace kunci::fuzz
