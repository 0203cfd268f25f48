#pragma once

#include <kunci/lock_operations.hpp>

#include "calls.hpp"
#include "faults.hpp"
#include "run.hpp"

#include <cassert>
#include <chrono>
#include <cstddef>
#include <deque>
#include <stop_token>
#include <string>
#include <system_error>
#include <vector>

// The workloads that keep their locks for the whole run.

namespace kunci::comparison {

/// A fault may take a `ttl` to end a guard.
inline const Duration idle_run_time = time_for_faults + LockOptions{}.ttl.value();

/// Each client stands for leader. At the end the leader steps down, and any standby takes over.
///
/// A term that follows a loss is no grant, or else more losses would look better. For the same reason there is only one
/// wait: all the time without a leader.
inline void elect_leader(Run& run) {
    int leaders = 0;
    Duration last_term_ended{0};
    Duration time_without_leader{0};
    const auto lead = [&](const std::stop_token& stop, const LockGuard& guard) {
        if (leaders++ == 0) time_without_leader += run.now() - last_term_ended;
        const Recorder::Holder holder{run.recorder, guard, {"leader"}, {}};
        while (!stop.stop_requested() && run.now() < idle_run_time) run.sleep(std::chrono::milliseconds{20});
        if (!guard.held()) run.recorder.add_lost_guard();
        --leaders;
        last_term_ended = run.now();
    };
    run.on_each_client(1, [&](std::size_t client) {
        run.sleep(std::chrono::seconds{client});  // a standby starts after the leader
        run.recorder.begin_use(run.now());
        run.clients[client]->run_as_leader("leader", {}, lead);
        run.recorder.add_grant();
        run.recorder.end_use(run.now());
    });
    run.recorder.add_wait(time_without_leader);
}

/// One client takes 1000 locks in the first half of the run, and keeps them to the end.
inline void keep_1000_guards(Run& run) {
    assert(run.clients.size() == 1);
    constexpr int count = 1000;
    constexpr Duration interval = Duration{time_for_faults} / count;
    std::vector<Duration> arrivals;
    for (int i = 0; i < count; ++i) arrivals.push_back(run.random.uniform(i * interval, (i + 1) * interval));

    std::size_t next = 0;
    run.on_each_client(8, [&](std::size_t client) {
        std::deque<LockGuard> guards;
        while (next < arrivals.size()) {
            const std::string key = "job" + std::to_string(next);
            run.sleep_until(arrivals[next++]);
            guards.push_back(lock_with_retries(run, [&](std::error_code& error) {
                return run.clients[client]->try_lock(key, waiting(), error);
            }));
        }
        run.sleep_until(idle_run_time);
        for (LockGuard& guard : guards) release(run, guard);
    });
}

}  // namespace kunci::comparison
