#pragma once

#include <kunci/lock_options.hpp>
#include <kunci/time.hpp>

#include "stress/simulation/in_words.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <ostream>
#include <string>
#include <vector>

// A scenario is a whole workload as a value, so that it can be drawn from a seed, printed and simplified.

namespace kunci::test::scenarios {

/// The `Callers::limit` of readers.
inline constexpr std::int64_t readers = std::numeric_limits<std::int64_t>::max();
/// How often a try loop must try to be sure of meeting a gap.
inline constexpr Duration try_interval = std::chrono::milliseconds{50};

/// Threads of one client that all do the same: call, hold, release, pause, and call again.
struct Callers {
    std::size_t client = 0;
    std::size_t count = 1;
    std::size_t lock = 0;
    std::int64_t limit = 1;  ///< 1 for writers.
    /// More than one: `lock_all` takes every lock of the scenario, and further keys that only these callers want.
    std::size_t keys = 1;
    Duration hold{0};
    Duration pause{0};  ///< From a release, or from the start of a call that has failed.
    Duration wait_timeout{0};
    std::optional<Duration> cancel_after = std::nullopt;  ///< From the start of each call.

    [[nodiscard]] bool wants(std::size_t number) const { return keys > 1 || lock == number; }
    [[nodiscard]] bool only_tries() const { return wait_timeout == Duration::zero(); }
    /// The longest that a call waits.
    [[nodiscard]] Duration patience() const {
        return std::min(wait_timeout, cancel_after.value_or(wait_timeout));
    }
};

struct Client {
    Duration further_away{0};  ///< Added to each round trip.
    bool hand_off = true;
    bool may_subscribe = true;
    Duration observer_takes{0};  ///< For one event `waiting` in each `Scenario::calm_time`.

    [[nodiscard]] bool gets_messages() const { return hand_off && may_subscribe; }
};

/// For a while, a server executes nothing. It then catches up.
struct Stall {
    Duration at;
    Duration length;
    std::optional<std::size_t> server = std::nullopt;  ///< None: all of them.

    [[nodiscard]] Duration end() const { return at + length; }
};

struct Scenario {
    /// No stall comes before this time, and the scenario goes on for as long after it has recovered from the last.
    static constexpr Duration calm_time = std::chrono::seconds{3};

    std::size_t servers = 1;
    bool event_loop = false;
    Duration round_trip{0};  ///< At most. The usual one is a quarter shorter.
    Duration ttl = LockOptions{}.ttl.value();
    bool fencing = false;
    int variation = 0;  ///< Each hold and each pause is shorter by up to so many per cent.
    std::size_t locks = 1;
    std::vector<Client> clients = {};
    std::vector<Callers> callers = {};
    std::vector<Stall> stalls = {};  ///< In order, without overlap.
    Duration duration{0};            ///< No call begins later.

    [[nodiscard]] Duration longest_round_trip() const {
        Duration further{0};
        for (const Client& each : clients) further = std::max(further, each.further_away);
        return round_trip + further;
    }

    [[nodiscard]] LockOptions options_of(const Callers& some) const {
        LockOptions options{.ttl = ttl, .wait_timeout = some.wait_timeout, .fencing = fencing};
        options.shared = some.limit == readers;
        if (!options.shared && some.limit > 1) options.limit = some.limit;
        return options;
    }

    /// The locks lie evenly spread among the other keys, in the order in which `lock_all` takes them.
    [[nodiscard]] std::vector<std::string> keys_of(const Callers& some) const {
        constexpr std::size_t range = 9000;
        const auto name_at = [](std::size_t position) { return std::to_string(1000 + position); };
        std::vector<std::string> keys;
        for (std::size_t lock = 0; lock < locks; ++lock) {
            if (some.wants(lock)) keys.push_back(name_at(range * (lock + 1) / (locks + 1)));
        }
        const std::string owner = "-of-" + std::to_string(&some - callers.data());
        for (std::size_t i = keys.size(); i < some.keys; ++i)
            keys.push_back(name_at(range * i / some.keys) + owner);
        return keys;
    }
};

inline std::ostream& operator<<(std::ostream& out, const Callers& callers) {
    out << callers.count
        << (callers.limit == 1         ? " writer"
            : callers.limit == readers ? " reader"
                                       : " caller")
        << (callers.count == 1 ? "" : "s");
    if (callers.limit != 1 && callers.limit != readers) out << " with a limit of " << callers.limit;
    if (callers.keys == 1) out << " of lock " << callers.lock;
    if (callers.keys > 1) out << " of all locks, among " << callers.keys << " keys";
    out << " in client " << callers.client << ": "
        << (callers.only_tries() ? "try" : "wait for " + in_words(callers.wait_timeout));
    if (callers.cancel_after) out << ", cancel after " << in_words(*callers.cancel_after);
    return out << ", hold for " << in_words(callers.hold) << ", pause for " << in_words(callers.pause);
}

inline std::ostream& operator<<(std::ostream& out, const Scenario& scenario) {
    out << "    " << (scenario.event_loop ? "event loops" : "blocking clients") << " on " << scenario.servers
        << (scenario.servers == 1 ? " server" : " servers") << " for " << in_words(scenario.duration)
        << "; round trips of up to " << in_words(scenario.round_trip) << "; a ttl of "
        << in_words(scenario.ttl);
    if (scenario.fencing) out << "; fencing";
    if (scenario.variation != 0) out << "; times vary by " << scenario.variation << " %";
    out << '\n';
    for (std::size_t i = 0; i < scenario.clients.size(); ++i) {
        const Client& client = scenario.clients[i];
        const std::string who = "    client " + std::to_string(i);
        if (client.further_away != Duration::zero())
            out << who << " is " << in_words(client.further_away) << " further away\n";
        if (!client.hand_off) out << who << " has no hand_off\n";
        if (!client.may_subscribe) out << who << " may not subscribe\n";
        if (client.observer_takes != Duration::zero())
            out << who << " has an observer that at times takes " << in_words(client.observer_takes) << '\n';
    }
    for (const Callers& each : scenario.callers) out << "    " << each << '\n';
    for (const Stall& each : scenario.stalls) {
        out << "    " << (each.server ? "server " + std::to_string(*each.server) : "each server")
            << " stalls at " << in_words(each.at) << " for " << in_words(each.length) << '\n';
    }
    return out;
}

}  // namespace kunci::test::scenarios
