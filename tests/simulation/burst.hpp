#pragma once

#include <kunci/testing/simulation.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test {

/// One client takes many locks, is paused, and gives them back. The server needs time for each command, but
/// nothing fails. So no lock may be refused or lost, though all commands together would outlast a timeout. The
/// rule is called "burst". A client on an event loop asks for all locks at once.
inline testing::Schedule simulate_burst(testing::World world, std::uint64_t seed) {
    using namespace std::chrono_literals;
    constexpr std::size_t locks = 3000;
    const std::size_t threads = world.event_loop ? locks : 1;
    world.clients = 1;
    world.lock = {.ttl = 9s};
    world.likelihoods = testing::Likelihoods::none();
    world.time_per_command = 400us;
    testing::Schedule schedule;
    testing::Simulation simulation{world, seed};
    testing::SimulatedClient& client = simulation.client(0);
    for (std::size_t thread = 0; thread < threads; ++thread) {
        client.start([&, thread] {
            std::vector<LockGuard> guards;
            for (std::size_t i = thread; i < locks; i += threads) {
                std::error_code error;
                auto guard = client.locks().lock(std::to_string(i), world.lock, error);
                ++(guard ? schedule.experience.acquired : schedule.experience.failed);
                if (guard) guards.push_back(*std::move(guard));
            }
            client.sleep(30s - simulation.now());
            for (const LockGuard& each : guards) schedule.experience.lost += each.held() ? 0U : 1U;
        });
    }
    simulation.at(10s, [&] { client.pause(3s); });
    simulation.run();
    if (schedule.experience.failed + schedule.experience.lost != 0) {
        simulation.rules().breaks("burst", std::to_string(schedule.experience.failed) +
                                               " acquires have failed and " +
                                               std::to_string(schedule.experience.lost) + " locks were lost");
    }
    schedule.broken = simulation.broken();
    return schedule;
}

}  // namespace kunci::test
