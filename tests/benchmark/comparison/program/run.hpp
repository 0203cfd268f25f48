#pragma once

#include <kunci/lock_operations.hpp>
#include <kunci/testing/simulation.hpp>

#include "conditions.hpp"
#include "random.hpp"
#include "recorder.hpp"

#include <cassert>
#include <chrono>
#include <cstddef>
#include <functional>
#include <vector>

namespace kunci::comparison {

/// What a workload works with. The functions are for simulated threads.
struct Run {
    testing::Simulation& simulation;
    Conditions conditions;
    Random random;
    std::size_t far_server;  ///< Counts only with `Conditions::far_round_trip`.
    bool has_planted_cost;   ///< Each call first asks who holds its lock.
    std::vector<LockOperations*> clients = {};
    Recorder recorder{simulation.client(0)};

    [[nodiscard]] Duration now() const { return simulation.now(); }

    void sleep(Duration span) {
        assert(simulation.world().clock_error == 0);  // so the clock of any client will do
        if (span > Duration::zero()) simulation.client(0).sleep(span);
    }
    void sleep_until(Duration time) { sleep(time - now()); }

    /// Delays each command of `client` by `lag` from now on, beyond what the distance of its server takes.
    void slow_down(std::size_t client, Duration lag) {
        const Duration further =
            conditions.far_round_trip.value_or(conditions.round_trip) - conditions.round_trip;
        for (std::size_t server = 0; server < conditions.servers; ++server)
            simulation.delay(client, server, server == far_server ? lag + further : lag);
    }

    /// Calls `body(client)` on `threads` threads of each client, and returns when all have ended.
    void on_each_client(std::size_t threads, const std::function<void(std::size_t)>& body) {
        std::size_t running = 0;
        for (; running < threads * clients.size(); ++running) {
            const std::size_t client = running % clients.size();
            simulation.client(client).start([&, client] {
                body(client);
                --running;
            });
        }
        while (running > 0) sleep(std::chrono::seconds{1});
    }
};

}  // namespace kunci::comparison
