#pragma once

#include "stress/simulation/workload.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ostream>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::test {

/// One client asks for a free lock while many commands go wrong, for a short time. The rules:
/// - "deadline": the call returns in time.
/// - "patience": a wait that outlasts the faults gets the lock. The client's own key does not lock it out.
/// - "fresh_grant": the lock is held when the call returns, even if the client was paused meanwhile.
/// - "orphan": soon after the faults, no key is left, whether the call got the lock or not.
class LoneCaller : Workload {
  public:
    LoneCaller(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{rough(std::move(world)), seed, trace}, dice_{seed} {}

    [[nodiscard]] testing::Schedule run() {
        client_.start([this] {
            dice_.below(4) == 0 ? ask_with_a_pause() : ask();
            client_.sleep(faults_last + recovery);
            for (std::size_t i = 0; i < world().servers; ++i) {
                require(simulation_.server(i).find(key) == nullptr, "orphan",
                        "a key that nobody holds is left on server " + std::to_string(i));
            }
        });
        run_threads();
        return result();
    }

  private:
    static constexpr Duration ttl = std::chrono::milliseconds{10'500};
    static constexpr Duration faults_last = std::chrono::milliseconds{500};
    static constexpr Duration recovery = std::chrono::seconds{2};

    [[nodiscard]] static testing::World rough(testing::World world) {
        world.clients = 1;
        world.duration = faults_last;
        testing::Likelihoods& likely = world.likelihoods = testing::Likelihoods::none();
        likely.lost_request = likely.lost_reply = likely.broken_link = likely.no_link = 0.1;
        likely.server_error = 0.05;
        return world;
    }

    void ask() {
        const bool is_patient = dice_.toss();
        const Duration brief = dice_.toss() ? Duration::zero() : dice_.between(Duration{1}, faults_last);
        const Duration wait = is_patient ? faults_last + recovery : brief;
        const Duration begun = simulation_.now();
        std::error_code error;
        const auto guard =
            client_.locks().lock(name, {.ttl = ttl, .wait_timeout = wait, .fencing = dice_.toss()}, error);
        ++(guard ? experience_.acquired : experience_.failed);
        const Duration took = simulation_.now() - begun;
        require(took <= longest_call(wait), "deadline",
                "a wait of " + in_words(wait) + " has taken " + in_words(took));
        require(guard || !is_patient, "patience", "the wait has failed: " + error.message());
        require(error != Errc::lock_held || world().servers > 1, "patience", "its own key has refused it");
        if (!guard) return;
        require_expiries();
        const auto watch = simulation_.watch(client_, *guard);
        client_.sleep(world().shortest_latency);  // the rules are checked between events
    }

    /// A single try is limited only by the timeout of its commands. A first try always gets 100 ms.
    [[nodiscard]] Duration longest_call(Duration wait) const {
        const Duration timeout = world().client.operation_timeout.value();
        const Duration limit =
            wait == Duration::zero() ? timeout : std::max<Duration>(wait, std::chrono::milliseconds{100});
        return limit + limit / 100;  // for the drift of its clock
    }

    /// The pause begins in the first round trips, and outlasts the lease.
    void ask_with_a_pause() {
        simulation_.at(dice_.between(Duration{1}, 20 * world().shortest_latency),
                       [this] { client_.pause(ttl + ttl / 10); });
        std::error_code error;
        const auto guard = client_.locks().try_lock(name, {.ttl = ttl, .fencing = dice_.toss()}, error);
        require(!guard || guard->held(), "fresh_grant", "the call has returned a lock that had run out");
        if (!guard) client_.sleep(ttl);
    }

    Dice dice_;
    testing::SimulatedClient& client_ = simulation_.client(0);
};

}  // namespace kunci::test
