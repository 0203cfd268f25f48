#pragma once

#include "idle_workloads.hpp"
#include "traffic.hpp"
#include "worker.hpp"

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

namespace kunci::comparison {

/// Three real servers take thirty times as long as simulated servers, so few workloads get them.
enum class OnRedlock { never, simulated, also_real };

struct Workload {
    std::string name;
    std::size_t clients;
    std::function<void(Run&)> perform;
    OnRedlock redlock = OnRedlock::simulated;

    [[nodiscard]] bool draws_hold_times() const { return perform.target<Traffic>() != nullptr; }
};

[[nodiscard]] inline std::vector<Workload> all_workloads() {
    const auto try_own_key = [](Call& call, Random& random) {
        call.keys = {"job" + std::to_string(random.below(1'000'000))};
        call.options = {};
    };
    const auto first_client_only_tries = [](Call& call, Random&) {
        if (call.client == 0) call.options = {};
    };
    const auto mostly_read = [](Call& call, Random& random) { call.options.shared = random.below(10) != 0; };
    const auto limit_to_three = [](Call& call, Random&) { call.options.limit = 3; };
    const auto take_three_of_twelve_keys = [](Call& call, Random& random) {
        call.keys = {"account", "order", "stock"};
        for (std::string& key : call.keys) key += std::to_string(random.below(4));
    };

    std::vector<Workload> workloads{
        {"short_lock", 1, Traffic{.load = 0.5, .threads = 1, .customise = try_own_key}, OnRedlock::also_real},
        {"idle_leader", 1, elect_leader, OnRedlock::also_real},
        {"standby", 2, elect_leader, OnRedlock::also_real},
        {"1000_guards", 1, keep_1000_guards},
        {"try_beside_waiters", 4, Traffic{.load = 0.6, .customise = first_client_only_tries},
         OnRedlock::also_real},
        {"worker_beside_waiters", 5, work_beside_waiters},
        {"readers", 4, Traffic{.load = 1, .customise = mostly_read}},
        {"semaphore", 4, Traffic{.load = 2, .customise = limit_to_three}, OnRedlock::never},
        {"lock_all", 4, Traffic{.load = 0.5, .customise = take_three_of_twelve_keys}}};
    for (const int percent : {30, 60, 90, 100}) {
        // At a load of 1, random arrivals would still leave the lock free at times.
        constexpr double overload = 3;
        const Traffic traffic{.load = percent == 100 ? overload : percent / 100.0};
        const std::string name = "use_" + std::to_string(percent);
        workloads.push_back({name + "_one_client", 1, traffic});
        workloads.push_back({name + "_four_clients", 4, traffic});
    }
    return workloads;
}

}  // namespace kunci::comparison
