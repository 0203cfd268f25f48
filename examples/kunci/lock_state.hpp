#pragma once

#include <kunci/lock_key.hpp>
#include <kunci/lock_token.hpp>

#include "answers.hpp"
#include "messages.hpp"
#include "servers.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <iomanip>
#include <map>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

namespace kunci::command {

enum class State {
    unknown,  ///< Too few servers answer.
    free,
    held,
    released,  ///< Released, but kept taken until `hold_at_least` ends.
    foreign,   ///< The key exists but is not a kunci lock.
};
NLOHMANN_JSON_SERIALIZE_ENUM(State, {{State::unknown, "unknown"},
                                     {State::free, "free"},
                                     {State::held, "held"},
                                     {State::released, "released"},
                                     {State::foreign, "foreign"}})

/// The state of a lock's key on one server.
struct Entry {
    bool taken = false;
    std::optional<std::string> value = {};  ///< As in `LockState`.
    milliseconds left = {};
    std::int64_t fencing_token = 0;
};

/// The state of a lock, combined from all servers.
struct LockState {
    std::string key = {};
    State state = State::unknown;
    /// The value that the most servers have: the holder's secret token, or a foreign value. Empty if the key
    /// does not hold a string.
    std::optional<std::string> value = {};
    milliseconds left = {};          ///< max() if the key never expires.
    std::int64_t fencing_token = 0;  ///< The last one issued, or 0 if unknown.
    std::size_t on_servers = 0;      ///< The number of servers that have `value`.
    std::size_t servers = 0;

    [[nodiscard]] std::string holder() const { return std::string{label_of(value.value_or(""))}; }
    [[nodiscard]] bool never_ends() const { return on_servers > 0 && left == (milliseconds::max)(); }
};

[[nodiscard]] inline Entry read_entry(HiredisConnection& server, TimeSpan timeout, const LockKey& key) {
    const Reply value = ask(server, timeout, {"GET", key.view()});
    check(server, value, "WRONGTYPE");
    const Reply left = ask(server, timeout, {"PTTL", key.view()});
    check(server, left);
    // An error is ignored here: the Redis user may lack the right to read the counter, and does not need it.
    const std::string counter = ask(server, timeout, {"GET", fencing_counter_key(key.view())}).text();
    const bool ended_meanwhile = left.integer() == -2;
    Entry entry{.taken = !value.is(Reply::Kind::nil) && !ended_meanwhile};
    if (value.is(Reply::Kind::string)) entry.value = value.text();
    entry.left = left.integer() == -1 ? (milliseconds::max)() : milliseconds{left.integer()};
    std::from_chars(counter.data(), counter.data() + counter.size(), entry.fencing_token);
    return entry;
}

/// Combines the `entries` of the servers that replied. `servers` is the total number of servers.
[[nodiscard]] inline LockState combine(const std::string& key, const std::vector<Entry>& entries,
                                       std::size_t servers) {
    LockState lock{.key = key, .servers = servers};
    std::map<std::optional<std::string>, std::vector<milliseconds>> tenures;
    for (const Entry& entry : entries) {
        if (entry.taken) tenures[entry.value].push_back(entry.left);
        lock.fencing_token = (std::max)(lock.fencing_token, entry.fencing_token);
    }
    const std::size_t quorum = servers / 2 + 1;
    for (auto& [value, left] : tenures) {
        if (left.size() <= lock.on_servers) continue;
        lock.value = value;
        lock.on_servers = left.size();
        std::ranges::sort(left, std::greater{});
        lock.left = left[(std::min)(quorum, left.size()) - 1];  // after that, no quorum has the key
    }
    if (lock.on_servers < quorum) {
        lock.state = lock.on_servers + servers - entries.size() < quorum ? State::free : State::unknown;
    } else if (lock.value == "released") {
        lock.state = State::released;
    } else {
        const std::string with_label = lock.value.value_or("") + "/.";  // only a real token yields a label
        lock.state = label_of(with_label).empty() ? State::foreign : State::held;
    }
    return lock;
}

/// Reads the state of each key from all servers. Prints the errors of the servers that fail, and appends them
/// to `errors`.
[[nodiscard]] inline std::vector<LockState> read_locks(const ServerOptions& servers,
                                                       const std::vector<std::string>& keys,
                                                       std::string& errors) {
    const ClientOptions& client = servers.client;
    const auto answers = for_each_server(servers, [&](const std::string& url) {
        HiredisConnection server = connect(url, servers);
        std::vector<Entry> entries;
        for (const std::string& key : keys) {
            entries.push_back(read_entry(server, client.operation_timeout, {client.key_prefix, key}));
        }
        return entries;
    });
    for (const auto& answer : answers) {
        if (!answer.error.empty()) errors += (errors.empty() ? "" : "; ") + answer.error;
    }
    if (!errors.empty()) say(errors);
    std::vector<LockState> locks;
    for (std::size_t i = 0; i < keys.size(); ++i) {
        std::vector<Entry> entries;
        for (const auto& answer : answers) {
            if (answer.value) entries.push_back((*answer.value)[i]);
        }
        locks.push_back(combine(keys[i], entries, answers.size()));
    }
    return locks;
}

[[nodiscard]] inline std::string headline(State state) {
    switch (state) {
        case State::released:
            return "released, but kept taken for a while";
        case State::foreign:
            return "taken by something that is no lock of kunci";
        case State::unknown:
            return "unknown, since too few servers answer";
        case State::free:
        case State::held:
            break;
    }
    return state == State::free ? "free" : "held";
}

/// Returns a human-readable description, one fact per line.
[[nodiscard]] inline std::string describe(const LockState& lock) {
    std::ostringstream text;
    const auto line = [&text](const char* name, const std::string& fact) {
        text << "  " << std::left << std::setw(20) << name << fact << '\n';
    };
    text << printable(lock.key) << ": " << headline(lock.state) << '\n';
    if (lock.state == State::held)
        line("holder", lock.holder().empty() ? "no label" : printable(lock.holder()));
    const std::string endless = "unlimited: nobody else will ever get it; see kunci break";
    if (lock.on_servers > 0) line("time left", lock.never_ends() ? endless : readable(lock.left));
    if (lock.on_servers > 0 && lock.servers > 1) {
        line("on", std::to_string(lock.on_servers) + " of " + std::to_string(lock.servers) + " servers");
    }
    if (lock.fencing_token > 0) line("last fencing token", std::to_string(lock.fencing_token));
    return text.str();
}

/// Fields that are unknown or do not apply are null.
[[nodiscard]] inline Json json_of(const LockState& lock) {
    const bool ends = lock.on_servers > 0 && !lock.never_ends();
    return {{"key", lock.key},
            {"state", lock.state},
            {"holder", lock.holder().empty() ? Json{} : Json(lock.holder())},
            {"ttl_ms", ends ? Json(lock.left.count()) : Json{}},
            {"never_ends", lock.never_ends()},
            {"fencing_token", lock.fencing_token > 0 ? Json(lock.fencing_token) : Json{}},
            {"on_servers", lock.on_servers},
            {"servers", lock.servers}};
}

}  // namespace kunci::command
