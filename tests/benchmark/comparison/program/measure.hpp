#pragma once

#include <kunci/distributed_lock.hpp>
#include <kunci/redlock.hpp>
#include <kunci/testing/simulation.hpp>

#include "cases.hpp"
#include "faults.hpp"
#include "real_connection.hpp"
#include "run.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <ostream>
#include <stdexcept>
#include <vector>

// Runs one case with one seed.

namespace kunci::comparison {

[[nodiscard]] inline testing::World world_of(const Conditions& conditions, std::size_t clients) {
    // The simulation adds up to a quarter to each latency, so an eighth on average. With equal bounds, its seed has no
    // say in how far away a server is.
    const Duration latency = scaled(conditions.round_trip / 2, 1 / 1.125);
    return {.servers = conditions.servers,
            .clients = clients,
            .lock = {},
            .client = {},
            .likelihoods = testing::Likelihoods::none(),
            .shortest_latency = latency,
            .longest_latency = latency,
            .clock_error = 0,
            .event_loop = conditions.mode == Mode::event_loop};
}

/// The clients then stay for a `ttl`, because what they send after the last release is a cost too.
inline void perform_and_linger(Run& run, const Workload& workload) {
    workload.perform(run);
    run.sleep(LockOptions{}.ttl.value());
}

/// Returns the costs of all servers together.
[[nodiscard]] inline Figures perform_on_simulated_servers(Run& run, const Workload& workload) {
    const auto executed = [&run] {  // a flush or a restart counts as one command
        std::uint64_t sum = 0;
        for (std::size_t i = 0; i < run.conditions.servers; ++i) sum += run.simulation.server(i).changes();
        return static_cast<double>(sum);
    };
    const double before = executed();
    for (std::size_t i = 0; i < workload.clients; ++i)
        run.clients.push_back(&run.simulation.client(i).locks());
    perform_and_linger(run, workload);
    return {{"requests", executed() - before}};
}

/// Returns the costs of all servers together.
[[nodiscard]] inline Figures perform_on_real_servers(Run& run, const Workload& workload) {
    // The simulation shows its clocks only as const, but a lock client sleeps on its clock.
    auto& clock = const_cast<Clock&>(static_cast<const Clock&>(run.simulation.client(0).clock()));
    std::deque<RealServer> servers;
    std::vector<RealConnection> connections;
    while (servers.size() < run.conditions.servers)
        connections.push_back({&servers.emplace_back(clock), &clock, run.conditions.round_trip});

    std::vector<std::unique_ptr<LockOperations>> clients;
    while (clients.size() < workload.clients) {
        if (connections.size() == 1) {
            clients.push_back(std::make_unique<DistributedLock<RealConnection>>(connections.front(), clock));
        } else {
            clients.push_back(std::make_unique<Redlock<RealConnection>>(connections, clock));
        }
        run.clients.push_back(clients.back().get());
    }
    perform_and_linger(run, workload);
    run.clients.clear();

    Figures costs;
    for (RealServer& server : servers) {
        for (const auto& [name, count] : server.costs()) costs[name] += count;
    }
    return costs;
}

struct Seeds {
    std::uint64_t workload;    ///< Decides arrivals, hold times, keys and faults.
    std::uint64_t simulation;  ///< Decides the network's jitter, and the random numbers of the library.
};

/// `trace` may be null. Throws if a thread throws, hangs or spins.
[[nodiscard]] inline Figures measure(const Case& measured, Seeds seeds, bool has_planted_cost,
                                     std::ostream* trace) {
    const bool is_real = measured.conditions.mode == Mode::real_redis;
    testing::Simulation simulation{world_of(measured.conditions, measured.workload.clients), seeds.simulation,
                                   trace};
    // Most cases get few seeds. Together they still see each server far away, and many timings of the faults.
    Random of_case{seeds.workload, name_of(measured.workload, measured.conditions)};
    Run run{simulation, measured.conditions, Random{seeds.workload},
            of_case.below(measured.conditions.servers), has_planted_cost};
    for (std::size_t client = 0; client < measured.workload.clients; ++client)
        run.slow_down(client, Duration::zero());
    Figures costs;
    simulation.client(0).start([&] {
        costs = is_real ? perform_on_real_servers(run, measured.workload)
                        : perform_on_simulated_servers(run, measured.workload);
    });
    if (measured.conditions.has_faults())
        simulation.at(Duration::zero(), [&] { inject_faults(run, of_case); });
    simulation.run(std::chrono::hours{1});
    if (simulation.broken()) throw std::runtime_error(simulation.broken()->what);

    Figures figures = run.recorder.figures();
    for (const auto& [name, count] : costs) figures[name + "_per_grant"] = count / figures.at("grants");
    return figures;
}

}  // namespace kunci::comparison
