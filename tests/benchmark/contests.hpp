#pragma once

// What kunci_benchmark_handoff measures. Each contest starts contenders of its own.

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "command_count.hpp"
#include "contenders.hpp"
#include "runs.hpp"
#include "server.hpp"
#include "support/raw_client.hpp"
#include "support/redis_server.hpp"
#include "support/relay.hpp"
#include "times.hpp"
#include "turns.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <list>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace kunci::benchmark {

inline constexpr std::chrono::milliseconds usual_hold{2};

/// A lock that is measured.
struct Entrant {
    std::string_view name;
    std::string command;  ///< Starts one contender.
    std::span<const test::RedisServer> servers;

    [[nodiscard]] std::vector<std::string> urls() const {
        std::vector<std::string> all;
        for (const test::RedisServer& each : servers) all.push_back(each.url());
        return all;
    }
};

/// A measurement ends with whichever is reached first.
struct Length {
    std::size_t turns = 0;
    std::chrono::milliseconds time{};
};

/// Times are in microseconds.
struct HandOvers {
    std::size_t count = 0;
    double p50 = 0;
    double p99 = 0;
    double ping = 0;  ///< The median of a bare round trip, over the same link.
};

/// Returns how many turns it took.
inline std::size_t pass_on(Contenders& contenders, const Length& length) {
    const auto end = monotonic_now() + length.time;
    std::size_t turns = 0;
    do {
        contenders.pass_on();
    } while (++turns < length.turns && monotonic_now() < end);
    return turns;
}

/// Leaves the contenders running. Each has then had the time to set up what it needs for waiting.
inline void warm_up(Contenders& contenders, std::size_t waiters) {
    contenders.start();
    for (std::size_t i = 0; i < waiters + 2; ++i) contenders.pass_on();
}

[[nodiscard]] inline double median_ping(int port, const Length& length) {
    auto client = test::RawClient::tcp(port);
    const auto end = monotonic_now() + length.time / 10;
    TimesInUs times;
    do {
        const Reply reply = times.measure([&] { return client.command({"PING"}); });
        if (reply.text() != "PONG") throw std::runtime_error("no PONG");
    } while (monotonic_now() < end);
    return times.p50();
}

/// `port` is where the pings go.
[[nodiscard]] inline HandOvers time_hand_overs(Contenders& contenders, std::size_t waiters, int port,
                                               const Length& length) {
    const double ping = median_ping(port, length);
    warm_up(contenders, waiters);
    const auto begin = monotonic_now();
    pass_on(contenders, length);
    const auto end = monotonic_now();
    contenders.finish();
    const auto gaps = hand_overs(contenders.turns(), begin, end);
    // Only a very short run on a busy machine has none.
    if (gaps.empty()) return {.ping = ping};
    return {gaps.size(), percentile(gaps, 50), percentile(gaps, 99), ping};
}

struct Nearby {
    HandOvers hand_overs;
    double commands = 0;  ///< For each acquisition, on all servers together.
};

/// Counts in a run of its own, because counting slows the server down.
[[nodiscard]] inline Nearby contest_nearby(const Entrant& entrant, std::size_t waiters,
                                           const Length& length) {
    Contenders contenders{waiters + 1, entrant.command, entrant.urls(), usual_hold};
    const HandOvers times = time_hand_overs(contenders, waiters, entrant.servers.front().port(), length);
    warm_up(contenders, waiters);
    std::size_t turns = 0;
    const std::size_t commands =
        count_commands(entrant.servers, [&] { turns = pass_on(contenders, length); });
    return {times, static_cast<double>(commands) / static_cast<double>(turns)};
}

/// Through a relay for each server, which delays each way by half of `round_trip`.
[[nodiscard]] inline HandOvers contest_far_away(const Entrant& entrant, std::size_t waiters,
                                                std::chrono::milliseconds round_trip, const Length& length) {
    std::list<test::Relay> relays;
    std::vector<std::string> urls;
    for (const test::RedisServer& each : entrant.servers)
        urls.push_back(relays.emplace_back(each.port()).url());
    // The hold is longer here, so that the previous owner is waiting again before the next release.
    Contenders contenders{waiters + 1, entrant.command, urls, usual_hold + 3 * round_trip};
    for (test::Relay& each : relays) each.delay(test::Relay::Way::both, round_trip / 2, round_trip / 2);
    return time_hand_overs(contenders, waiters, relays.front().port(), length);
}

/// Each contender asks again right after its release.
[[nodiscard]] inline Shares contest_for_turns(const Entrant& entrant, std::size_t count,
                                              std::chrono::milliseconds time) {
    Contenders contenders{count, entrant.command, entrant.urls(), usual_hold};
    // The first tenth is not counted, since the contenders do not all start at once.
    const auto begin = monotonic_now() + time / 10;
    contenders.start(begin + time);
    contenders.finish();
    return {contenders.turns(), count, begin, begin + time};
}

/// The longest gap in microseconds between a release and the next owner, after `harm` came to some waiters.
/// They have waited for `wait` by then. REQUIRES: kunci on one server, and two waiters stay unharmed.
[[nodiscard]] inline double contest_with_victims(const Entrant& entrant, std::size_t waiters,
                                                 std::chrono::milliseconds wait,
                                                 const std::function<void(Contenders&)>& harm) {
    Contenders contenders{waiters, entrant.command, entrant.urls(), usual_hold};
    // This process holds the lock meanwhile, so that no victim can be its owner.
    DistributedLock locks{HiredisConnection{entrant.urls().front()}, patient};
    auto guard = locks.lock(contenders.key(), {.wait_timeout = std::chrono::minutes{1}});
    const Turn own{.contender = waiters, .got = monotonic_now()};
    contenders.start();
    std::this_thread::sleep_for(wait);
    harm(contenders);
    const auto released = monotonic_now();
    if (!guard.release()) throw std::runtime_error("the lock was not ours");
    for (std::size_t i = 0; i < 2 * waiters; ++i) contenders.pass_on();
    contenders.finish();
    Turns turns = contenders.turns();
    turns.insert(std::ranges::upper_bound(turns, own.got, {}, &Turn::got), own)->gave = released;
    return std::ranges::max(hand_overs(turns, released, monotonic_now()));
}

}  // namespace kunci::benchmark
