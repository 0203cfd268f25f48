#pragma once

#include "stress/simulation/workload.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::test {

/// The guards of a Redlock with default options must outlast the wipe of one server, though their acquires have missed
/// another. The rule is the simulation's "wipe_survival". Random faults would excuse most of these losses, so the seed
/// chooses one of two causes:
/// - **Contention.** Some clients wait and some only try, so that many a holder lacks the server of the queue.
/// - **A stall.** Locks are taken while one server stands still. The wipe comes a few seconds after its recovery.
class Survival : Workload {
  public:
    Survival(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{calm(std::move(world), seed), seed, trace}, dice_{seed}, has_stall_{has_stall(seed)} {}

    [[nodiscard]] testing::Schedule run() {
        has_stall_ ? plan_wipe_after_stall() : plan_contention();
        run_threads();
        return result();
    }

  private:
    [[nodiscard]] static bool has_stall(std::uint64_t seed) { return seed % 4 == 0; }

    [[nodiscard]] static testing::World calm(testing::World world, std::uint64_t seed) {
        if (world.servers < 3) throw std::invalid_argument("--survival needs three servers or more");
        world.clients = has_stall(seed) ? 1 : 3 + seed / 4 % 6;
        world.lock = {.own_refresher = world.lock.own_refresher};
        world.client.operation_timeout = ClientOptions{}.operation_timeout;
        world.likelihoods = testing::Likelihoods::none();
        world.longest_latency = 5 * world.shortest_latency;  // the rule allows for several of the longest
        return world;
    }

    void plan_contention() {
        simulation_.rules().expect_no_orphans();
        for (std::size_t number = 0; number < world().clients; ++number) {
            const bool waits = number > 1 || (number == 1 && dice_.toss());
            for (const char* lock : {"a", "b", "c"}) start_rival(simulation_.client(number), lock, waits);
        }
    }

    /// Soon after the grant of a try, unless the last wipe may still be unmended.
    void plan_flush() {
        using namespace std::chrono_literals;
        if (simulation_.now() < flush_at_ + 2s) return;
        flush_at_ = simulation_.now() + dice_.between(300ms, 600ms);
        simulation_.at(flush_at_, [this] { simulation_.flush(dice_.below(world().servers)); });
    }

    void start_rival(testing::SimulatedClient& client, const char* lock, bool waits) {
        using namespace std::chrono_literals;
        LockOptions options = world().lock;
        options.wait_timeout = waits ? 10s : 0s;
        client.start([this, &client, lock, options] {
            while (simulation_.is_rough()) {
                // A try right after a release gets the servers on which the lock is not reserved.
                const bool has_held = hold(client, lock, options, dice_.between(400ms, 2s));
                if (!has_held || dice_.toss()) client.sleep(dice_.between(50ms, 150ms));
            }
        });
    }

    void plan_wipe_after_stall() {
        using namespace std::chrono_literals;
        const std::size_t stalled = dice_.below(world().servers);
        const std::size_t wiped = (stalled + 1 + dice_.below(world().servers - 1)) % world().servers;
        const Duration stall = dice_.between(1s, 7s);
        // What is sent to a stalled server is executed late, and what is sent into a cut link never.
        simulation_.at(1s, [this, stalled, stall] {
            dice_.toss() ? simulation_.stall(stalled, stall) : simulation_.cut(0, stalled, stall);
        });
        simulation_.at(1s + stall + dice_.between(2500ms, 4s), [this, wiped] {
            dice_.toss() ? simulation_.flush(wiped) : simulation_.restart_empty(wiped, dice_.between(0s, 6s));
        });
        testing::SimulatedClient& client = simulation_.client(0);
        for (Duration at = 0s; at < 1s + stall; at += 400ms) {
            client.start([this, &client, at] {
                client.sleep(at);
                hold(client, std::to_string(at.count()), world().lock, 2 * world().duration);
            });
        }
    }

    /// Returns whether it has got the lock.
    bool hold(testing::SimulatedClient& client, const std::string& lock, const LockOptions& options,
              Duration span) {
        std::error_code error;
        const std::optional<LockGuard> guard = client.locks().lock(lock, options, error);
        ++(guard ? experience_.acquired : error == Errc::lock_held ? experience_.busy : experience_.failed);
        if (!guard) return false;
        const auto watch = simulation_.watch(client, *guard, options);
        if (!has_stall_ && options.wait_timeout == TimeSpan{}) plan_flush();
        client.sleep(span);
        experience_.lost += guard->held() ? 0U : 1U;
        return true;
    }

    Dice dice_;
    bool has_stall_;
    Duration flush_at_{0};
};

}  // namespace kunci::test
