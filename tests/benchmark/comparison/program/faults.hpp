#pragma once

#include "run.hpp"

#include <cassert>
#include <chrono>
#include <cstddef>

namespace kunci::comparison {

/// Enough for `inject_faults`, and for some seconds of recovery.
inline constexpr std::chrono::seconds time_for_faults{28};

/// One server falls silent and recovers. Seconds later, the next server loses its data. A run has only one such pair, or
/// a gain under one fault could hide a cost under another.
inline void inject_faults(Run& run, Random random) {
    using namespace std::chrono_literals;
    assert(run.conditions.has_faults());
    const std::size_t first = random.below(run.conditions.servers);
    const std::size_t second = (first + 1) % run.conditions.servers;
    const bool stalls = run.conditions.mode == Mode::stall_then_restart;
    const auto stay_healthy = [&] { run.sleep(random.uniform(2s, 4s)); };
    const auto draw_outage = [&] { return random.uniform(2s, 8s); };

    stay_healthy();
    const Duration silence = draw_outage();
    if (stalls) {
        run.simulation.stall(first, silence);
    } else {
        for (std::size_t client = 0; client < run.clients.size(); ++client)
            run.simulation.cut(client, first, silence);
    }
    run.sleep(silence);

    stay_healthy();
    if (stalls) {
        run.simulation.restart_empty(second, draw_outage());
    } else {
        run.simulation.flush(second);
    }
}

}  // namespace kunci::comparison
