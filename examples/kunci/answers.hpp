#pragma once

// Helpers that send requests to servers and print the replies.

#include <kunci/adapters/admin/impl/servers.hpp>
#include <kunci/connection/server_error.hpp>
#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "durations.hpp"
#include "error_text.hpp"
#include "messages.hpp"
#include "options.hpp"

#include <nlohmann/json.hpp>

#include <algorithm>
#include <charconv>
#include <future>
#include <iostream>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

namespace kunci::command {

using Json = nlohmann::ordered_json;

/// Prints `document`. Replaces invalid UTF-8, which a Redis key may contain and JSON may not.
inline void print(const Json& document) {
    const auto text = [&](int indent, bool only_ascii) {
        return document.dump(indent, ' ', only_ascii, Json::error_handler_t::replace);
    };
    // JSON does not escape every character that a terminal obeys.
    const std::string line = text(-1, false);
    std::cout << text(2, printable(line) != line) << std::endl;
}

/// Sends a command and returns the reply, which may be an error reply. Throws an `Error` if no reply arrives
/// in time.
[[nodiscard]] inline Reply ask(HiredisConnection& server, TimeSpan timeout,
                               const std::vector<std::string_view>& words) {
    Command command{words.at(0)};
    std::for_each(words.begin() + 1, words.end(), [&](std::string_view word) { command.add(word); });
    const Outcome outcome = server.execute(command, saturating_add(SteadyClock::now(), timeout));
    if (!outcome.has_reply()) throw Error{outcome.fault().code, outcome.fault().message};
    return outcome.reply();
}

/// Whether the reply is an error that begins with this word.
[[nodiscard]] inline bool is_error(const Reply& reply, std::string_view word) {
    return reply.is(Reply::Kind::error) && server_error_word(reply.text()) == word;
}

using detail::admin::error_in;

/// Throws an `Error` if `reply` is an error reply, unless its first word is `expected`.
inline void check(const HiredisConnection& server, const Reply& reply, std::string_view expected = {}) {
    if (const auto error = error_in(reply, server, expected)) throw Error{*error};
}

/// Returns 0 unless `digits` begins with a number that fits.
template <typename Number>
[[nodiscard]] Number number_or_zero(std::string_view digits) {
    Number number = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), number);
    return number;
}

/// The result from one server, or the reason why there is none.
template <typename Value>
struct Answer {
    std::optional<Value> value = {};
    std::string error = {};
};

/// Returns the result of `use` for each of `items`. The calls run concurrently, so a dead server does not
/// delay the others.
template <typename Item, typename Use, typename Value = std::invoke_result_t<Use, const Item&>>
[[nodiscard]] std::vector<Value> concurrently(const std::vector<Item>& items, const Use& use) {
    std::vector<std::future<Value>> in_flight;
    for (const Item& item : items)
        in_flight.push_back(std::async(std::launch::async, [&use, &item] { return use(item); }));
    std::vector<Value> values;
    for (auto& each : in_flight) values.push_back(each.get());
    return values;
}

/// Calls `use` with the URL of each server, concurrently.
template <typename Use, typename Value = std::invoke_result_t<Use, const std::string&>>
std::vector<Answer<Value>> for_each_server(const ServerOptions& servers, Use use) {
    return concurrently(servers.urls, [&use](const std::string& url) -> Answer<Value> {
        try {
            return {.value = use(url)};
        } catch (const Error& error) {
            return {.error = text_of(error)};
        }
    });
}

}  // namespace kunci::command
