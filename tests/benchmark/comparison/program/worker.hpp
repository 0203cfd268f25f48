#pragma once

#include "calls.hpp"
#include "faults.hpp"
#include "run.hpp"

#include <chrono>
#include <cstddef>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::comparison {

/// For each of three locks, the first client is a worker that tries again as soon as it has released. Each other client
/// wants the lock every few seconds, and waits for up to 3 s. Only those calls count as waits.
inline void work_beside_waiters(Run& run) {
    using namespace std::chrono_literals;
    constexpr std::size_t worker = 0;
    constexpr std::size_t locks = 3;
    // After a release, the worker's next try races the claim of the waiter whose turn has come. A real waiter starts
    // later, because a message must first wake its thread. In the simulation that would take no time. With this
    // lag, the same share of waits is served as on real servers that are 2 ms away.
    for (std::size_t client = worker + 1; client < run.clients.size(); ++client)
        run.slow_down(client, run.conditions.round_trip / 8);

    std::vector<std::size_t> next_lock(run.clients.size());
    const std::size_t seed = run.random.below(1'000'000);
    run.on_each_client(locks, [&](std::size_t client) {
        const std::string key = "job" + std::to_string(next_lock[client]++);
        const bool waits = client != worker;
        const LockOptions options{.wait_timeout = waits ? 3s : 0s};
        Random random{
            seed, key + '/' + std::to_string(client)};  // so that no thread depends on the turns of another
        const auto pause_between_waits = [&] { run.sleep(random.uniform(0s, 4s)); };

        if (waits) pause_between_waits();
        while (run.now() < time_for_faults) {
            const Duration begun = run.now();
            const Duration hold_time = random.uniform(200ms, 400ms);
            run.recorder.begin_use(begun);
            std::error_code error;
            std::optional<LockGuard> guard = run.clients[client]->try_lock(key, options, error);
            if (waits) run.recorder.add_wait(run.now() - begun);
            if (guard) {
                run.recorder.add_grant();
                const Recorder::Holder holder{run.recorder, *guard, {key}, options};
                run.sleep(hold_time);
                release(run, *guard);
                if (waits) pause_between_waits();
            } else {
                if (error) run.recorder.add_error();
                if (waits && !error) run.recorder.add_timeout();
                run.recorder.end_use(run.now());
                run.sleep(50ms);
            }
        }
    });
}

}  // namespace kunci::comparison
