#pragma once

#include "stress/simulation/workload.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ostream>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::test {

/// One client takes many locks, is paused, and gives them back. The server needs time for each command, but
/// nothing fails. A client on an event loop asks for all locks at once. The rule:
/// - "burst": no lock is refused or lost, though all commands together would outlast a timeout.
class Burst : Workload {
  public:
    Burst(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{slow(std::move(world)), seed, trace} {}

    [[nodiscard]] testing::Schedule run() {
        using namespace std::chrono_literals;
        const std::size_t threads = world().event_loop ? locks : 1;
        for (std::size_t thread = 0; thread < threads; ++thread)
            client_.start([this, thread, threads] { hold_locks(thread, threads); });
        simulation_.at(10s, [this] { client_.pause(3s); });
        run_threads();
        require(experience_.failed + experience_.lost == 0, "burst",
                std::to_string(experience_.failed) + " acquires have failed and " +
                    std::to_string(experience_.lost) + " locks were lost");
        return result();
    }

  private:
    static constexpr std::size_t locks = 3000;

    [[nodiscard]] static testing::World slow(testing::World world) {
        world.clients = 1;
        world.lock = {.ttl = std::chrono::seconds{9}};
        world.likelihoods = testing::Likelihoods::none();
        world.time_per_command = std::chrono::microseconds{400};
        return world;
    }

    void hold_locks(std::size_t first, std::size_t step) {
        std::vector<LockGuard> guards;
        for (std::size_t i = first; i < locks; i += step) {
            std::error_code error;
            auto guard = client_.locks().lock(std::to_string(i), world().lock, error);
            ++(guard ? experience_.acquired : experience_.failed);
            if (guard) guards.push_back(*std::move(guard));
        }
        client_.sleep(std::chrono::seconds{30} - simulation_.now());
        for (const LockGuard& each : guards) experience_.lost += each.held() ? 0U : 1U;
    }

    testing::SimulatedClient& client_ = simulation_.client(0);
};

}  // namespace kunci::test
