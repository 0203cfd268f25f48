// Simulates many runs with many faults, and counts how often locks with these options are busy or lost.
#include <kunci/kunci.hpp>
#include <kunci/testing/simulation.hpp>

#include <chrono>
#include <cstdio>

using namespace std::chrono_literals;

int main() {
    // [simulating]
    const kunci::testing::World world{.servers = 3,
                                      .clients = 10,
                                      .lock = {.ttl = 5s, .wait_timeout = 2s, .fencing = true},
                                      .client = {.operation_timeout = 500ms},
                                      .longest_hold = 3s,
                                      .longest_break = 1min,
                                      .duration = 10min,
                                      .likelihoods = {.lost_request = 0.02, .pause_in_use = 0.001, .cut = 3}};
    kunci::testing::Experience all;
    for (unsigned seed = 0; seed < 30; ++seed) {
        const kunci::testing::Schedule schedule = simulate(world, seed);
        if (schedule.broken) std::printf("seed %u: %s\n", seed, schedule.broken->what.c_str());
        all += schedule.experience;
    }
    std::printf("acquired %zu times, busy %zu, no answer %zu, lost %zu\n", all.acquired, all.busy, all.failed,
                all.lost);
    // [/simulating]
    return all.acquired > 0 ? 0 : 1;
}
