#pragma once

#include "stress/simulation/workload.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <ostream>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::test {

/// Each client has several guards of different ages and TTLs, with short locks beside them, while servers lose all
/// their keys. All guards of a client share one heartbeat, so it matters which of them gets it. The clients are rivals
/// for some of the locks.
///
/// The rules are those of the simulation, "wipe_notice" and "wipe_survival". The seed chooses the `Weather`.
class Guards : Workload {
  public:
    Guards(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{forgetful(std::move(world), weather_of(seed)), seed, trace},
          dice_{seed},
          weather_{weather_of(seed)} {}

    [[nodiscard]] testing::Schedule run() {
        using namespace std::chrono_literals;
        for (std::size_t number = 0; number < world().clients; ++number) {
            const std::size_t long_holders = 1 + dice_.below(most_long_holders);
            for (std::size_t i = 0; i < long_holders; ++i) start_holder(number, i, 15s);
            if (dice_.toss()) start_holder(number, most_long_holders, 300ms);
        }
        if (weather_ == Weather::rolling_wipes) plan_rolling_wipes();
        run_threads();
        return result();
    }

  private:
    static constexpr std::size_t most_long_holders = 5;

    /// Other faults excuse much, so only every other seed has them.
    enum class Weather { all_faults, rolling_wipes, random_wipes };
    [[nodiscard]] static Weather weather_of(std::uint64_t seed) {
        if (seed % 2 == 0) return Weather::all_faults;
        return seed % 4 == 1 ? Weather::rolling_wipes : Weather::random_wipes;
    }

    /// `World::lock` only sets the lengths of the faults here. A server that crashes keeps its data, since it would not
    /// stay away for as long as these locks last.
    [[nodiscard]] static testing::World forgetful(testing::World world, Weather weather) {
        world.clients = 2;
        world.client.operation_timeout = ClientOptions{}.operation_timeout;
        world.persistent = true;
        if (weather != Weather::all_faults) world.likelihoods = testing::Likelihoods::none();
        if (weather == Weather::rolling_wipes) return world;
        world.likelihoods.flush = world.likelihoods.empty_restart = 3.0 / static_cast<double>(world.servers);
        return world;
    }

    /// One server after the other, as quickly as a Redlock must stand. Random wipes seldom come that way.
    void plan_rolling_wipes() {
        using namespace std::chrono_literals;
        std::size_t count = 0;
        for (Duration at = 2s; at < world().duration; at += dice_.between(1400ms, 2500ms)) {
            simulation_.at(at, [this, server = count++ % world().servers] {
                if (dice_.toss()) return simulation_.flush(server);
                simulation_.restart_empty(server, dice_.between(0ms, 100ms));
            });
        }
    }

    void start_holder(std::size_t number, std::size_t place, Duration longest_hold) {
        const bool has_rivals = dice_.toss();
        const std::string lock = std::to_string(place) + (has_rivals ? "" : "-of-" + std::to_string(number));
        testing::SimulatedClient& client = simulation_.client(number);
        client.start([this, &client, lock, longest_hold] {
            while (simulation_.is_rough()) {
                client.sleep(dice_.between(Duration::zero(), std::chrono::seconds{1}));
                hold(client, lock, dice_.between(Duration::zero(), longest_hold));
            }
        });
    }

    /// A Redlock has no limits, and promises no growing tokens if its servers lose data.
    [[nodiscard]] LockOptions any_options() {
        using namespace std::chrono_literals;
        const std::array<Duration, 4> ttls{LockOptions{}.ttl.value(), LockOptions{}.ttl.value(), 6s, 90s};
        LockOptions options;
        options.ttl = ttls.at(dice_.below(ttls.size()));
        options.wait_timeout = dice_.toss() ? 0s : 2s;
        options.own_refresher = world().lock.own_refresher;
        options.shared = dice_.below(4) == 0;
        if (world().servers > 1) return options;
        options.fencing = dice_.toss();
        if (dice_.below(4) == 0) options.limit = 2;
        return options;
    }

    void hold(testing::SimulatedClient& client, const std::string& lock, Duration span) {
        const LockOptions options = any_options();
        std::error_code error;
        std::optional<LockGuard> guard = client.locks().lock(lock, options, error);
        ++(guard ? experience_.acquired : error == Errc::lock_held ? experience_.busy : experience_.failed);
        if (!guard) return;
        auto watch = simulation_.watch(client, *guard, options);
        const TimePoint end = client.clock().now() + span;
        while (guard->held() && client.clock().now() < end)
            client.sleep(std::min<Duration>(end - client.clock().now(), std::chrono::seconds{1}));
        experience_.lost += guard->held() ? 0U : 1U;
        watch.end();
        if (dice_.toss()) static_cast<void>(guard->release(error));  // otherwise its destructor does that
    }

    Dice dice_;
    Weather weather_;
};

}  // namespace kunci::test
