#pragma once

#include <kunci/client_options.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/testing/simulation/chance.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <optional>
#include <vector>

namespace kunci::testing {

/// How often things go wrong in a simulated world; an aggregate. Of the commands, the part that it happens to:
struct Likelihoods {
    double lost_request = 0.005;
    double lost_reply = 0.005;
    double late_request = 0.005;
    double second_copy = 0.005;
    double broken_link = 0.005;
    double no_link = 0.005;
    double server_error = 0.002;
    /// Of all chances for a client to do something by the lock, just before.
    double pause_in_use = 0.05;
    /// And of the rest, how many are to be expected in the whole time, for each client, server or pair of them:
    double pause = 1;
    double cut = 0.3;
    double crash = 0.5;
    double lost_scripts = 0.5;
    double wrong_time = 0;
    double moved_name = 0;

    /// Nothing goes wrong by itself.
    [[nodiscard]] static constexpr Likelihoods none() { return {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}; }
};

/// What is simulated; an aggregate for designated initialisers.
struct World {
    /// 1: a `DistributedLock`; more: a `Redlock`.
    std::size_t servers = 1;
    std::size_t clients = 3;
    /// Of each client, that want the lock.
    std::size_t threads = 1;

    /// How they take it, and what else they are set to.
    LockOptions lock = {.ttl = std::chrono::seconds{2},
                        .wait_timeout = std::chrono::seconds{1},
                        .retry_interval = std::chrono::milliseconds{500},
                        .fencing = true};
    ClientOptions client = {.operation_timeout = std::chrono::milliseconds{300}};
    /// The longest that they keep it, and the longest between that and the next time.
    Duration longest_hold = std::chrono::seconds{1};
    Duration longest_break = std::chrono::seconds{4};

    /// So long things go wrong. Then each client has to get the lock once more, and all end.
    Duration duration = std::chrono::seconds{20};
    Likelihoods likelihoods = {};

    /// One way; most take much less than the longest.
    Duration shortest_latency = std::chrono::microseconds{100};
    Duration longest_latency = std::chrono::milliseconds{20};
    /// How much too fast or slow clocks run at the most, as a part of the time.
    double clock_error = 0.0045;
    /// How far the times of day of servers and clients are from the true one at the most. Fencing tokens need that twice this is less
    /// than the TTL by a second, where several servers may lose their data.
    Duration time_of_day_error = std::chrono::milliseconds{450};
    /// Whether a server that has lost its data stays away until every lease of before has run out, as it must
    /// (`HiredisOptions::min_uptime`).
    bool late_restart = true;
    /// Whether a server keeps its data when it stops.
    bool persistent = false;

    /// If given, these mishaps happen, and no others.
    std::optional<std::vector<Mishap>> only = std::nullopt;
};

}  // namespace kunci::testing
