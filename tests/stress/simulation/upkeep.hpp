#pragma once

#include "stress/simulation/workload.hpp"

#include <cstddef>
#include <cstdint>
#include <ostream>
#include <utility>

namespace kunci::test {

/// One client keeps a lock through outages that are short or hit one server at a time. The rules:
/// - "upkeep": it does not lose the lock.
/// - "max_hold": it does lose the lock one TTL after `LockOptions::max_hold`.
/// - "no_revival": a refresh does not bring a released lock back.
///
/// It also refreshes a token with a shorter TTL, which must take nothing from the lease.
class Upkeep : Workload {
  public:
    Upkeep(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{patient(std::move(world)), seed, trace}, dice_{seed} {}

    [[nodiscard]] testing::Schedule run() {
        client_.start([this] {
            keep_guard();
            refresh_for_less();
            refresh_after_release();
        });
        run_threads();
        return result();
    }

  private:
    static constexpr int outages = 6;

    /// The timeout outlasts a lease, so a refresh needs a deadline of its own.
    [[nodiscard]] static testing::World patient(testing::World world) {
        world.clients = 1;
        world.likelihoods = testing::Likelihoods::none();
        world.client.operation_timeout = 2 * world.lock.ttl.value();
        return world;
    }

    void keep_guard() {
        LockOptions options = world().lock;
        options.fencing = dice_.toss();
        options.max_hold = 4 * outages * ttl_;
        const LockGuard guard = client_.locks().lock(name, options);
        ++experience_.acquired;
        const auto watch = simulation_.watch(client_, guard, options);
        const TimePoint last_refresh = client_.clock().now() + options.max_hold->value();
        for (int i = 0; i < outages; ++i) {
            client_.sleep(dice_.between(ttl_, 2 * ttl_));
            cause_outage();
            require(guard.held(), "upkeep", "the lock is lost after an outage that it should have outlasted");
        }
        client_.sleep(last_refresh + ttl_ - client_.clock().now());
        require(!guard.held(), "max_hold", "the lock is still held one TTL after max_hold");
    }

    /// A third of the TTL passes before a refresh, and a sixth until one that got no reply is repeated. That
    /// leaves half of it.
    void cause_outage() {
        const Duration span = dice_.between(Duration::zero(), ttl_ * 2 / 5);
        if (world().servers == 1 || dice_.toss()) {
            for (std::size_t i = 0; i < world().servers; ++i) simulation_.cut(0, i, span);
            return client_.sleep(ttl_);
        }
        testing::SimulatedServer& server = simulation_.server(dice_.below(world().servers));
        server.stop();
        client_.sleep(ttl_ + ttl_ / 10 + span);  // an empty server must stay away for a TTL
        server.start(false);
    }

    void refresh_for_less() {
        LockToken token = client_.locks().acquire(name, {.ttl = ttl_, .wait_timeout = ttl_});
        auto watch = simulation_.watch(client_, token);
        require(client_.locks().refresh(token, ttl_ / 4), "upkeep", "a refresh by hand is refused");
        client_.sleep(ttl_ / 2);
        watch.end();
        require(client_.locks().release(token), "upkeep", "a refresh has shortened the lock");
    }

    /// A copy of the token does not know of the release, so its refresh reaches the servers.
    void refresh_after_release() {
        LockToken token = client_.locks().acquire(name, {.ttl = ttl_, .wait_timeout = ttl_});
        LockToken copy = token;
        require(client_.locks().release(token), "upkeep", "a release is refused");
        client_.sleep(2 * world().longest_latency);  // for the servers that the release has not waited for
        require(!client_.locks().refresh(copy, ttl_), "no_revival", "a released lock was refreshed");
    }

    Dice dice_;
    testing::SimulatedClient& client_ = simulation_.client(0);
    Duration ttl_ = world().lock.ttl.value();
};

}  // namespace kunci::test
