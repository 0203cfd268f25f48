// Single tries of a Redlock whose near servers disagree, while the third one is far or hangs.
#include <kunci/testing/simulation.hpp>

#include "stress/simulation/dice.hpp"
#include "support/catch.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace kunci::test::split_vote_stories {

using namespace std::chrono_literals;
using testing::Simulation;

testing::World three_servers(std::size_t clients, bool event_loop) {
    return {.servers = 3,
            .clients = clients,
            .client = {},
            .likelihoods = testing::Likelihoods::none(),
            .longest_latency = 1ms,
            .event_loop = event_loop};
}

SCENARIO("a single try meets a key on one of two near servers") {
    const bool event_loop = GENERATE(false, true);
    const LockOptions options{.fencing = GENERATE(false, true)};
    Simulation world{three_servers(1, event_loop)};
    auto& client = world.client(0);
    world.server(1).command({"SET", "lock:job", "stranger", "EX", "600"});
    WHEN("the third server hangs") {
        world.stall(2, 10s);
        THEN("it soon says that the lock is busy") {
            client.start([&] {
                CHECK_FALSE(client.locks().try_lock("job", options).was_free());
                CHECK(world.now() < 400ms);
            });
            world.run();
        }
    }
    WHEN("the third server is far") {
        const auto delay = GENERATE(5ms, 40ms, 120ms);
        CAPTURE(event_loop, options.fencing, delay.count());
        world.delay(0, 2, delay);
        THEN("that server decides the vote") {
            client.start([&] { CHECK(client.locks().try_lock("job", options).was_free()); });
            world.run();
        }
    }
}

SCENARIO("of simultaneous single tries beside a hung server, one wins") {
    for (std::uint64_t seed = 0; seed < 200; ++seed) {
        CAPTURE(seed);
        Dice dice{seed};
        const std::size_t clients = 2 + dice.below(2);
        Simulation world{three_servers(clients, dice.toss()), seed};
        world.stall(2, 10s);
        int winners = 0;
        for (std::size_t i = 0; i < clients; ++i) {
            auto& client = world.client(i);
            world.delay(i, i % 2, 1ms);  // so each gets another server first
            // Its key then refuses several rounds of the others.
            world.at(dice.between(0ms, 10ms), [&] { client.pause(dice.between(0ms, 60ms)); });
            client.start([&] {
                const auto guard = client.locks().try_lock("job");
                winners += guard ? 1 : 0;
                client.sleep(5s);
            });
        }
        world.run();
        CHECK(winners == 1);
    }
}

}  // namespace kunci::test::split_vote_stories
