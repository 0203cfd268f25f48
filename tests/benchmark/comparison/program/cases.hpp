#pragma once

#include "conditions.hpp"
#include "workloads.hpp"

#include <array>
#include <chrono>
#include <cstddef>
#include <map>
#include <sstream>
#include <string>
#include <vector>

namespace kunci::comparison {

struct Case {
    Workload workload;
    Conditions conditions;
};

/// Such as "readers/redlock/rtt_2ms/hold_3-100ms/calm".
[[nodiscard]] inline std::string name_of(const Workload& workload, const Conditions& conditions) {
    constexpr std::chrono::duration<double, std::milli> ms{1};
    constexpr std::array modes{"calm", "faults_stall_restart", "faults_partition_flush", "event_loop",
                               "real_redis"};
    std::ostringstream name;
    name << workload.name << (conditions.servers == 1 ? "/one_server" : "/redlock");
    name << "/rtt_" << conditions.round_trip / ms << "ms";
    if (conditions.far_round_trip) name << "_far_" << *conditions.far_round_trip / ms << "ms";
    name << '/';
    if (workload.draws_hold_times())
        name << "hold_" << conditions.hold_times.shortest / ms << '-' << conditions.hold_times.longest / ms
             << "ms/";
    name << modes.at(static_cast<std::size_t>(conditions.mode));
    return name.str();
}

[[nodiscard]] inline std::vector<Conditions> all_conditions() {
    using namespace std::chrono_literals;
    constexpr std::array<HoldTimes, 3> ranges{{{100us, 3ms}, {3ms, 100ms}, {100ms, 3s}}};
    // Faults take half a minute, which would be too many calls if all of them were short.
    constexpr HoldTimes whole_range{ranges.front().shortest, ranges.back().longest};

    std::vector<Conditions> all;
    for (const std::size_t servers : {1U, 3U}) {
        for (const Duration round_trip : {2ms, 30ms}) {
            for (const HoldTimes& range : ranges) all.push_back({servers, round_trip, range, Mode::calm});
            all.push_back({servers, round_trip, whole_range, Mode::stall_then_restart});
            all.push_back({servers, round_trip, whole_range, Mode::partition_then_flush});
        }
        all.push_back({servers, 200us, ranges.front(), Mode::calm});  // longer holds hardly tell it from 2 ms
        all.push_back({servers, 2ms, whole_range, Mode::event_loop});
        all.push_back({servers, 2ms, whole_range, Mode::real_redis});
    }
    for (const Duration far_round_trip : {2ms, 30ms}) {  // another zone, and another region
        for (const Mode mode : {Mode::calm, Mode::event_loop, Mode::partition_then_flush})
            all.push_back({3, 200us, whole_range, mode, far_round_trip});
    }
    return all;
}

[[nodiscard]] inline bool runs_under(const Workload& workload, const Conditions& conditions) {
    if (conditions.servers == 1) return true;
    return conditions.mode == Mode::real_redis ? workload.redlock == OnRedlock::also_real
                                               : workload.redlock != OnRedlock::never;
}

/// By name. So a workload that draws no hold times has one case for all their ranges.
[[nodiscard]] inline std::map<std::string, Case> all_cases() {
    std::map<std::string, Case> cases;
    for (const Workload& workload : all_workloads()) {
        for (const Conditions& conditions : all_conditions()) {
            if (runs_under(workload, conditions))
                cases.emplace(name_of(workload, conditions), Case{workload, conditions});
        }
    }
    return cases;
}

}  // namespace kunci::comparison
