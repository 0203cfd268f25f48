#pragma once

#include "run.hpp"

#include <cassert>
#include <chrono>
#include <cstddef>

// One fault after another. 0.4.0 lacks the simulation's `stall`, `flush` and `restart_empty`, so they are made of
// older calls here.

namespace kunci::comparison {

namespace faults {

inline void stall(Run& run, std::size_t server, Duration span) {
    for (const Duration end = run.now() + span; run.now() < end; run.sleep(std::chrono::milliseconds{20}))
        run.delay_commands(server, end - run.now());
    run.delay_commands(server, Duration::zero());
}

inline void partition(Run& run, std::size_t server, Duration span) {
    for (std::size_t client = 0; client < run.clients.size(); ++client)
        run.simulation.cut(client, server, span);
    run.sleep(span);
}

inline void restart_empty(Run& run, std::size_t server, Duration span) {
    run.simulation.server(server).stop();
    run.sleep(span);
    run.simulation.server(server).start(false);
}

}  // namespace faults

/// Enough for `inject_faults`, and for some seconds of recovery.
inline constexpr std::chrono::seconds time_for_faults{28};

/// One server falls silent and recovers. Seconds later, the next server loses its data. A run has only one such pair, or
/// a gain under one fault could hide a cost under another.
inline void inject_faults(Run& run, Random random) {
    using namespace std::chrono_literals;
    assert(run.conditions.has_faults());
    const std::size_t first = random.below(run.conditions.servers);
    const std::size_t second = (first + 1) % run.conditions.servers;
    const auto stay_healthy = [&] { run.sleep(random.uniform(2s, 4s)); };
    const auto draw_outage = [&] { return random.uniform(2s, 8s); };

    stay_healthy();
    if (run.conditions.mode == Mode::stall_then_restart) {
        faults::stall(run, first, draw_outage());
        stay_healthy();
        faults::restart_empty(run, second, draw_outage());
    } else {
        faults::partition(run, first, draw_outage());
        stay_healthy();
        run.simulation.server(second).command({"FLUSHALL"});
    }
}

}  // namespace kunci::comparison
