#pragma once

#include <kunci/engine/scripts/fencing_scripts.hpp>
#include <kunci/testing/model_redis.hpp>

#include "stress/simulation/workload.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ostream>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::test {

namespace scripts = kunci::detail::scripts;

/// Each holder adds 1 to a value in a fenced store, under random faults. Some are paused between their read
/// and their write. The clients' clocks are up to an hour from those of the servers. The rule:
/// - "lost_update": in the end, the value counts every write that the store has accepted.
class Ledger : Workload {
  public:
    Ledger(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{fenced(std::move(world)), seed, trace}, dice_{seed} {}

    [[nodiscard]] testing::Schedule run() {
        const Duration offset = dice_.between(-std::chrono::hours{1}, std::chrono::hours{1});
        for (std::size_t i = 0; i < world().servers; ++i) simulation_.server(i).shift_time(offset);
        for (std::size_t i = 0; i < world().clients; ++i) {
            simulation_.client(i).start([this, &client = simulation_.client(i)] {
                while (simulation_.is_rough()) visit(client);
            });
        }
        run_threads();
        const std::size_t value = number_in(store_.execute(Command{"GET"}.add("value"), {}));
        require(value == accepted_, "lost_update",
                std::to_string(accepted_) + " writes have added up to " + std::to_string(value));
        return result();
    }

  private:
    [[nodiscard]] static testing::World fenced(testing::World world) {
        world.lock.fencing = true;
        return world;
    }

    void visit(testing::SimulatedClient& client) {
        const Duration ttl = world().lock.ttl.value();
        client.sleep(dice_.between(Duration::zero(), ttl / 2));
        std::error_code error;
        const auto guard = client.locks().lock(name, world().lock, error);
        if (!guard) return;
        ++experience_.acquired;
        const auto watch = simulation_.watch(client, *guard);
        require_expiries();
        const Reply read = store_.execute(call(scripts::fenced_get, *guard), {});
        if (!is_accepted(read)) return;
        client.sleep(dice_.between(Duration::zero(), ttl / 2));
        if (dice_.below(4) == 0) client.pause(dice_.between(ttl / 2, 2 * ttl));
        Command write = call(scripts::fenced_set, *guard);
        write.add(number_in(read.elements()[1]) + 1);
        ++(is_accepted(store_.execute(write, {})) ? accepted_ : experience_.refused);
    }

    [[nodiscard]] static Command call(const scripts::Script& script, const LockGuard& guard) {
        Command command = scripts::call(script, scripts::Form::text);
        command.add("value").add("newest").add(guard.fencing_token().value());
        return command;
    }

    [[nodiscard]] static bool is_accepted(const Reply& reply) {
        return reply.elements().at(0).integer() == 1;
    }

    [[nodiscard]] static std::size_t number_in(const Reply& reply) {
        return reply.is(Reply::Kind::nil) ? 0 : std::stoul(reply.text());
    }

    Dice dice_;
    testing::ModelRedis store_;
    std::size_t accepted_ = 0;
};

}  // namespace kunci::test
