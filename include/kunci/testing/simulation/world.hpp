#pragma once

#include <kunci/client_options.hpp>
#include <kunci/lock_options.hpp>
#include <kunci/testing/simulation/chance.hpp>
#include <kunci/time.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace kunci::testing {

/// How often each kind of fault happens in a simulated world. An aggregate for designated initialisers.
/// `Mishap::Kind` describes the faults. The values are averages over many seeds: each seed scales each value
/// by 0, 0.5 or 2.5. An expected number applies to the whole `World::duration`.
struct Likelihoods {
    double lost_request = 0.005;  ///< Probability per command.
    double lost_reply = 0.005;    ///< Probability per command.
    double late_request = 0.005;  ///< Probability per command.
    double second_copy = 0.005;   ///< Probability per command.
    double broken_link = 0.005;   ///< Probability per command.
    double no_link = 0.005;       ///< Probability per command.
    double server_error = 0.002;  ///< Probability per command.
    double pause_in_use = 0.05;   ///< Probability per use of the protected resource.
    double pause = 1;             ///< Expected number per client.
    double cut = 0.3;             ///< Expected number per pair of client and server.
    double crash = 0.5;           ///< Expected number per server.
    double lost_scripts = 0.5;    ///< Expected number per server.
    double wrong_time = 0;        ///< Expected number per server.
    double moved_name = 0;        ///< Expected number per pair of client and server.
    double failover = 0;          ///< Expected number per server. Cannot be combined with `moved_name`.
    double flush = 0;             ///< Expected number per server. Excludes `moved_name` and `failover`.
    double empty_restart = 0;     ///< Expected number per server. Excludes `moved_name` and `failover`.

    /// Returns likelihoods of zero: no random fault happens.
    [[nodiscard]] static constexpr Likelihoods none() {
        return {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0};
    }
};

/// One way to hold a lock, for `World::kinds`. An aggregate for designated initialisers. `{}` is the ordinary lock.
struct LockKind {
    bool shared = false;                               ///< See `LockOptions::shared`.
    std::optional<std::int64_t> limit = std::nullopt;  ///< See `LockOptions::limit`.
};

/// The parameters of a simulation. An aggregate for designated initialisers. `threads`, `longest_hold`,
/// `longest_break` and `kinds` describe the workload of `simulate`.
struct World {
    /// The number of servers. The clients use a `DistributedLock` for 1 server, and a `Redlock` for more.
    std::size_t servers = 1;
    /// The number of clients.
    std::size_t clients = 3;
    /// The number of threads per client that compete for the lock.
    std::size_t threads = 1;

    /// The options with which the threads acquire the lock.
    LockOptions lock = {.ttl = std::chrono::seconds{2},
                        .wait_timeout = std::chrono::seconds{1},
                        .retry_interval = std::chrono::milliseconds{500},
                        .fencing = true};
    /// The options of every client.
    ClientOptions client = {.operation_timeout = std::chrono::milliseconds{300}};
    /// The longest time that a thread holds the lock.
    Duration longest_hold = std::chrono::seconds{1};
    /// The longest time between a thread's release and its next acquire.
    Duration longest_break = std::chrono::seconds{4};

    /// How long random faults happen. After that, each thread of `simulate` must acquire the lock once more,
    /// and then ends.
    Duration duration = std::chrono::seconds{20};
    /// How often each kind of fault happens.
    Likelihoods likelihoods = {};

    /// The shortest one-way latency.
    Duration shortest_latency = std::chrono::microseconds{100};
    /// The longest one-way latency. Most messages take much less.
    Duration longest_latency = std::chrono::milliseconds{20};
    /// The largest drift of a clock, fast or slow, as a fraction of the elapsed time.
    double clock_error = 0.0045;
    /// The largest offset of a server's or client's time of day from the true time. If there are several
    /// servers and they may lose their data, fencing tokens require `2 * time_of_day_error < ttl - 1 s`.
    Duration time_of_day_error = std::chrono::milliseconds{450};
    /// If true, a server that has lost its data in a crash stays down until all its earlier leases have expired. Real
    /// servers must do the same: see `HiredisOptions::min_uptime`.
    bool late_restart = true;
    /// If true, a server keeps its data when it crashes.
    bool persistent = false;

    /// If set, only these faults happen, instead of random ones.
    std::optional<std::vector<Mishap>> only = std::nullopt;

    /// If true, the clients run the engine of `AsyncDistributedLock` and `AsyncRedlock`, each on a simulated event
    /// loop. A guard's destructor then does not wait. The workload of `simulate` also cancels waits.
    bool event_loop = false;
    /// The least time between two commands of one client at one server.
    Duration time_per_command{0};

    /// If not empty, each acquire takes its `shared` and `limit` from one of these at random, and not from `lock`.
    /// `{{}, {.shared = true}}` gives as many writers as readers.
    std::vector<LockKind> kinds = {};
};

}  // namespace kunci::testing
