#pragma once

#include "calls.hpp"
#include "faults.hpp"
#include "run.hpp"

#include <algorithm>
#include <cassert>
#include <chrono>
#include <cstddef>
#include <functional>
#include <utility>
#include <vector>

namespace kunci::comparison {

/// A workload whose calls arrive at random times, and are served by a thread pool in each client.
struct Traffic {
    /// The offered load. At 1, the calls would just fill the time if each took its hold time and two round trips.
    double load;
    /// Of all clients together.
    std::size_t threads = 8;
    /// Sets the keys or options of a call.
    std::function<void(Call&, Random&)> customise = nullptr;

    void operator()(Run& run) const {
        assert(load > 0 && threads % run.clients.size() == 0);
        const Duration duration = choose_duration(run);
        const std::vector<Call> calls = draw_calls(run, duration);
        std::vector<std::size_t> next_call(run.clients.size());
        run.on_each_client(threads / run.clients.size(), [&](std::size_t client) {
            while (next_call[client] < calls.size() && run.now() < duration) {
                const Call& call = calls[next_call[client]++];
                if (call.client != client) continue;
                run.sleep_until(call.arrival);
                perform(run, call);
            }
        });
    }

  private:
    [[nodiscard]] static Duration draw_hold_time(Run& run) {
        return run.random.log_uniform(run.conditions.hold_times.shortest, run.conditions.hold_times.longest);
    }
    [[nodiscard]] static Duration time_of_call(const Run& run, Duration hold_time) {
        return hold_time + 2 * run.conditions.round_trip;
    }

    /// Long enough for a 99th percentile, and for what the library does once a second.
    [[nodiscard]] Duration choose_duration(Run& run) const {
        if (run.conditions.has_faults()) return time_for_faults;
        constexpr int wanted_calls = 120;
        Duration work{0};
        for (int i = 0; i < wanted_calls; ++i) work += time_of_call(run, draw_hold_time(run));
        return std::max<Duration>(scaled(work, 1 / std::min(load, 1.0)), std::chrono::milliseconds{2500});
    }

    /// All calls are drawn beforehand, so that they do not depend on the order in which the library serves them.
    [[nodiscard]] std::vector<Call> draw_calls(Run& run, Duration duration) const {
        std::vector<Call> calls;
        std::vector<Duration> arrivals;
        for (Duration work{0}; work < scaled(duration, load);) {
            Call call{.client = run.random.below(run.clients.size()), .hold_time = draw_hold_time(run)};
            if (customise) customise(call, run.random);
            work += time_of_call(run, call.hold_time);
            calls.push_back(std::move(call));
            arrivals.push_back(run.random.uniform(Duration::zero(), duration));
        }
        std::ranges::sort(arrivals);
        for (std::size_t i = 0; i < calls.size(); ++i) calls[i].arrival = arrivals[i];
        return calls;
    }
};

}  // namespace kunci::comparison
