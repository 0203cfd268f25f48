// Scenarios that a seed draws only now and then. Each runs with its neighbouring numbers, on both clients.
#include "stress/simulation/scenarios/run.hpp"
#include "stress/simulation/scenarios/scenario.hpp"
#include "support/catch.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>

namespace kunci::test::scenarios {
namespace {

using namespace std::chrono_literals;

constexpr Duration unlimited = Duration::max();

/// Expects that no rule is broken, and returns the calls. `scenario` gets the clients that its callers name.
History history_of(Scenario& scenario) {
    for (const Callers& each : scenario.callers)
        scenario.clients.resize(std::max(scenario.clients.size(), each.client + 1));
    Run run{scenario, 1, nullptr};
    const auto broken = run.run().broken;
    INFO(scenario << broken.value_or(testing::BrokenRule{}).what);
    CHECK_FALSE(broken.has_value());
    return run.history();
}

std::ptrdiff_t grants_of(Scenario& scenario, std::size_t client) {
    return std::ranges::count_if(history_of(scenario), [&](const Call& call) {
        return call.is_granted() && call.of->client == client;
    });
}

Callers try_loop(std::size_t client) {
    return {.client = client, .hold = 1ms, .pause = try_interval};
}

TEST_CASE("one busy client leaves gaps whatever its hold time", "[scenarios]") {
    Scenario scenario{.event_loop = GENERATE(false, true), .round_trip = 300us, .duration = 6s};
    for (const Duration hold : {1ms, 7ms, 20ms, 37ms, 100ms}) {
        for (const std::size_t threads : {2U, 8U}) {
            scenario.callers = {{.count = threads, .hold = hold, .wait_timeout = 10s}, try_loop(1)};
            CHECK(grants_of(scenario, 1) >= 4);
        }
    }
}

// Its poll after a grant then crosses the release now and then, and each time the server forgets its plan of gaps.
TEST_CASE("one busy client leaves gaps though it stands in the queue for some turns only", "[scenarios]") {
    Scenario scenario{.event_loop = GENERATE(false, true),
                      .round_trip = GENERATE(2ms, 8ms, 20ms),
                      .variation = GENERATE(0, 30),
                      .duration = 8s};
    for (Duration hold = 20ms; hold <= 90ms; hold += 5ms) {
        scenario.callers = {{.count = 4, .hold = hold, .wait_timeout = 10s}, try_loop(1)};
        CHECK(grants_of(scenario, 1) >= 4);
    }
}

// A tenure by a receipt can end before the other client is back in the queue.
TEST_CASE("two hot clients leave gaps though the queue runs empty", "[scenarios]") {
    Scenario scenario{.event_loop = GENERATE(false, true),
                      .round_trip = GENERATE(3ms, 10ms),
                      .variation = 100,
                      .duration = 6s};
    for (const Duration hold : {100us, 3000us}) {
        scenario.callers = {{.hold = hold, .wait_timeout = 10s},
                            {.client = 1, .hold = hold, .wait_timeout = 10s},
                            try_loop(2)};
        CHECK(grants_of(scenario, 2) >= 5);
    }
}

// Their line ends with each grant, and the next one forms a moment later.
TEST_CASE("two threads that take turns leave gaps though they work between their locks", "[scenarios]") {
    Scenario scenario{.event_loop = GENERATE(false, true),
                      .round_trip = GENERATE(300us, 2000us),
                      .variation = GENERATE(0, 30),
                      .duration = 8s};
    for (const Duration hold : {10ms, 20ms, 25ms, 35ms, 50ms}) {
        scenario.callers = {{.count = 2, .hold = hold, .pause = 2ms, .wait_timeout = 10s}, try_loop(1)};
        CHECK(grants_of(scenario, 1) >= 4);
    }
}

TEST_CASE("lock that is often free pays for no gap", "[scenarios]") {
    Scenario scenario{
        .event_loop = GENERATE(false, true), .round_trip = 300us, .variation = 100, .duration = 20s};
    scenario.callers = {{.count = 2, .hold = 10ms, .pause = 30ms, .wait_timeout = 10s}};
    for (const Call& call : history_of(scenario)) REQUIRE(call.call.length() < 50ms);
}

TEST_CASE("semaphore with waits of a second lets a writer in", "[scenarios]") {
    Scenario scenario{
        .event_loop = GENERATE(false, true), .round_trip = 300us, .variation = 30, .duration = 6s};
    for (const Duration wait : {520ms, 1000ms}) {
        scenario.callers = {{.count = 8, .limit = 10, .hold = 60ms, .wait_timeout = wait}, try_loop(1)};
        CHECK(grants_of(scenario, 1) >= 3);
    }
}

TEST_CASE("call that is cancelled with the lock wakes the next waiter", "[scenarios]") {
    Scenario scenario{
        .event_loop = GENERATE(false, true), .round_trip = 20ms, .variation = 100, .duration = 6s};
    scenario.callers = {{.hold = 1ms, .pause = 300ms, .wait_timeout = 1s, .cancel_after = 15ms},
                        {.client = 1, .hold = 1ms, .pause = 20ms, .wait_timeout = 5s}};
    CHECK(grants_of(scenario, 1) >= 50);
}

TEST_CASE("short stalls leave the queue of a redlock in one piece", "[scenarios]") {
    Scenario scenario{.servers = 3,
                      .event_loop = GENERATE(false, true),
                      .round_trip = 2ms,
                      .variation = 100,
                      .duration = 12s};
    for (std::size_t i = 0; i < 6; ++i)
        scenario.callers.push_back(
            {.client = i, .count = 2, .hold = 10ms, .pause = 100ms, .wait_timeout = 10s});
    for (int i = 0; i < 4; ++i) scenario.stalls.push_back({3100ms + i * 700ms, 300ms});
    CHECK(grants_of(scenario, 0) >= 50);
}

TEST_CASE("queue of a redlock leaves a node that stalls again and again", "[scenarios]") {
    Scenario scenario{.servers = 3, .event_loop = GENERATE(false, true), .round_trip = 2ms, .duration = 40s};
    for (std::size_t i = 0; i < 4; ++i)
        scenario.callers.push_back({.client = i, .count = 2, .hold = 40ms, .wait_timeout = 10s});
    const std::ptrdiff_t healthy = grants_of(scenario, 0);
    for (Duration at = 3s; at < scenario.duration; at += 1s) scenario.stalls.push_back({at, 800ms, 0});
    CHECK(10 * grants_of(scenario, 0) >= 7 * healthy);
}

// A poll that the end of its wait cuts off would be followed by no try, and would blame no node.
TEST_CASE("queue of a redlock leaves a hung node though all waits are short", "[scenarios]") {
    Scenario scenario{.servers = 3,
                      .event_loop = GENERATE(false, true),
                      .round_trip = 1ms,
                      .variation = 100,
                      .duration = 30s};
    const Duration wait = GENERATE(100ms, 200ms, 250ms, 300ms);
    for (std::size_t i = 0; i < 3; ++i)
        scenario.callers.push_back({.client = i, .hold = 20ms, .pause = 200ms, .wait_timeout = wait});
    scenario.stalls = {{3s, 30s, 0}};
    const History calls = history_of(scenario);
    CHECK(std::ranges::count(calls, false, &Call::is_granted) * 50 <= std::ssize(calls));
}

TEST_CASE("slow observer holds up no other caller", "[scenarios]") {
    Scenario scenario{.round_trip = 1ms, .clients = {{.observer_takes = 2s}}, .duration = 6s};
    scenario.callers = {{.count = 4, .hold = 10ms, .wait_timeout = unlimited},
                        {.client = 1, .hold = 10ms, .wait_timeout = unlimited}};
    CHECK(grants_of(scenario, 0) >= 200);
}

TEST_CASE("guard of many keys ends in time on a hung server", "[scenarios]") {
    for (const std::size_t servers : {1U, 3U}) {
        for (const std::size_t keys : {2U, 20U, 1000U}) {
            // The hold ends while the first refreshes are in flight.
            Scenario scenario{
                .servers = servers, .round_trip = 1ms, .stalls = {{10200ms, 30s}}, .duration = 10100ms};
            scenario.callers = {{.keys = keys, .hold = 10100ms}};
            CHECK(grants_of(scenario, 0) == 1);
        }
    }
}

TEST_CASE("lock_all ends soon after its wait beside a few busy keys", "[scenarios]") {
    Scenario scenario{.round_trip = 5ms, .variation = 100, .locks = 8, .duration = 6s};
    scenario.callers = {{.keys = 1000, .hold = 1ms, .pause = 1s, .wait_timeout = 2s}};
    for (std::size_t i = 0; i < scenario.locks; ++i)
        scenario.callers.push_back({.client = 1, .lock = i, .hold = 200ms, .wait_timeout = 10s});
    CHECK(grants_of(scenario, 0) >= 1);
}

}  // namespace
}  // namespace kunci::test::scenarios
