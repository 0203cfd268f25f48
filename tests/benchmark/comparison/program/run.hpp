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
#include <map>
#include <vector>

namespace kunci::comparison {

/// What a workload works with. The functions are for simulated threads.
struct Run {
    testing::Simulation& simulation;
    Conditions conditions;
    Random random;
    std::size_t far_server;  ///< Counts only with `Conditions::far_round_trip`.
    std::map<std::size_t, Duration> lag_of_client = {};
    std::vector<LockOperations*> clients = {};
    Recorder recorder{simulation.client(0)};

    [[nodiscard]] Duration now() const { return simulation.now(); }

    void sleep(Duration span) {
        assert(simulation.world().clock_error == 0);  // so the clock of any client will do
        if (span > Duration::zero()) simulation.client(0).sleep(span);
    }
    void sleep_until(Duration time) { sleep(time - now()); }

    /// Delays the commands to `server` by `span`, beyond what its distance takes.
    void delay_commands(std::size_t server, Duration span) {
        if (conditions.far_round_trip && server == far_server)
            span += *conditions.far_round_trip - conditions.round_trip;
        for (std::size_t client = 0; client < simulation.world().clients; ++client)
            simulation.delay(client, server, span + lag_of_client[client]);
    }

    /// Delays each command of `client` by `lag`, from now on.
    void slow_down(std::size_t client, Duration lag) {
        lag_of_client[client] = lag;
        for (std::size_t server = 0; server < conditions.servers; ++server)
            delay_commands(server, Duration::zero());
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
