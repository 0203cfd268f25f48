// What a simulation itself promises; and that it is not blind: where the assumptions behind locks do not hold, it shows what comes of it.
#include <kunci/clock.hpp>
#include <kunci/distributed_mutex.hpp>
#include <kunci/testing/simulation.hpp>

#include "support/catch.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <random>
#include <sstream>
#include <stdexcept>
#include <string>
#include <system_error>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::testing::Likelihoods;
using kunci::testing::Schedule;
using kunci::testing::Simulation;
using kunci::testing::World;

std::string trace_of(const World& world, std::uint64_t seed) {
    std::ostringstream trace;
    static_cast<void>(simulate(world, seed, &trace));
    return trace.str();
}

/// The first schedule that breaks a rule, among so many.
std::optional<Schedule> find_broken(const World& world, std::uint64_t schedules) {
    for (std::uint64_t seed = 1; seed <= schedules; ++seed) {
        Schedule schedule = simulate(world, seed);
        if (schedule.broken) return schedule;
    }
    return std::nullopt;
}

TEST_CASE("the same seed gives the same world, and another one another") {
    const World world{.servers = 3};
    CHECK(trace_of(world, 7) == trace_of(world, 7));
    CHECK(trace_of(world, 7) != trace_of(world, 8));
}

TEST_CASE("a mishap can be left out without changing the others") {
    World world{.servers = 3};
    Schedule before = simulate(world, 7);
    REQUIRE(before.mishaps.size() > 2);
    world.only = before.mishaps;
    CHECK(simulate(world, 7).mishaps == before.mishaps);
    world.only = {before.mishaps.front()};
    CHECK(simulate(world, 7).mishaps == world.only);
}

TEST_CASE("hours pass in no time") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    bool held = false;
    client.start([&] {
        const auto guard = client.locks().lock("migration", {.ttl = 30s});
        client.sleep(10h);
        held = guard.held();
    });
    simulation.run();
    CHECK(held);
    CHECK(simulation.now() > 9h);
}

TEST_CASE("fencing tokens rise after a flush, and after a restart without data") {
    Simulation simulation{{.servers = 1, .likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    std::vector<std::uint64_t> tokens;
    const auto draw_several = [&] {
        for (int i = 0; i < 3; ++i) {
            const auto guard = client.locks().lock("k", {.wait_timeout = 1min, .fencing = true});
            tokens.push_back(guard.fencing_token().value());
        }
    };
    client.start([&] {
        draw_several();
        simulation.flush(0);
        draw_several();
        simulation.restart_empty(0, 0s);
        draw_several();
    });
    simulation.run();
    REQUIRE(tokens.size() == 9);
    for (std::size_t i = 1; i < tokens.size(); ++i) CHECK(tokens[i] > tokens[i - 1]);
}

TEST_CASE("a mutex tells the threads of a simulation apart") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    std::optional<kunci::DistributedMutex> mutex;
    int inside = 0;
    int turns = 0;
    for (int i = 0; i < 3; ++i) {
        client.start([&] {
            if (!mutex) mutex.emplace(client.locks(), "stock");
            const std::lock_guard lock{*mutex};
            CHECK(++inside == 1);
            client.sleep(1s);
            CHECK(mutex->held());
            --inside;
            if (++turns == 3) CHECK_FALSE(mutex->try_lock());
        });
    }
    simulation.run();
    CHECK(turns == 3);
}

TEST_CASE("a watched holder is found to have lost its lock before it knows") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    const bool is_taken_away = GENERATE(false, true);
    if (is_taken_away) simulation.at(1s, [&] { simulation.server(0).command({"DEL", "lock:stock"}); });
    client.start([&] {
        const auto guard = client.locks().lock("stock", {.ttl = 10s, .auto_refresh = false});
        const auto watch = simulation.watch(client, guard);
        client.sleep(2s);
        CHECK(guard.held());
    });
    simulation.run();
    REQUIRE(simulation.broken().has_value() == is_taken_away);
    if (is_taken_away) CHECK(simulation.broken()->at == 1s);
}

TEST_CASE("a guard is told of a flush by its heartbeat, or else by its next refresh") {
    const bool heartbeat = GENERATE(true, false);
    const bool event_loop = GENERATE(false, true);
    Simulation simulation{{.lock = {},
                           .client = {.heartbeat = heartbeat},
                           .likelihoods = Likelihoods::none(),
                           .event_loop = event_loop}};
    auto& client = simulation.client(0);
    client.start([&] {
        const auto guard = client.locks().lock("stock");
        const auto watch = simulation.watch(client, guard);
        client.sleep(2500ms);
        simulation.flush(0);
        client.sleep(1200ms);
        CHECK(guard.held() == !heartbeat);
        client.sleep(7s);
        CHECK_FALSE(guard.held());
    });
    simulation.run();
    CHECK_FALSE(simulation.broken());
}

TEST_CASE("the rules do not allow for keys that a server loses behind their back") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    client.start([&] {
        const auto guard = client.locks().lock("stock", simulation.world().lock);
        const auto watch = simulation.watch(client, guard);
        simulation.server(0).command({"FLUSHALL"});
        client.sleep(1s);
    });
    simulation.run();
    REQUIRE(simulation.broken());
    CHECK(simulation.broken()->name == "containment");
}

TEST_CASE("the guards of a Redlock outlast empty restarts with 2.5 s between the servers") {
    const auto seed = GENERATE(range(0U, 12U));
    CAPTURE(seed);
    const std::size_t servers = 3 + seed % 2 * 2;
    Simulation simulation{{.servers = servers,
                           .lock = {},
                           .client = {},
                           .likelihoods = Likelihoods::none(),
                           .event_loop = seed % 4 < 2},
                          seed};
    for (std::size_t i = 0; i < servers; ++i) {
        const auto at = 1s + 90ms * seed + 2500ms * static_cast<int>(i);
        simulation.at(at, [&simulation, i] { simulation.restart_empty(i, 200ms); });
    }
    auto& client = simulation.client(0);
    for (int i = 0; i < 3; ++i) {
        client.start([&, i] {
            client.sleep(200ms * i);
            const auto guard = client.locks().lock("stock:" + std::to_string(i));
            const auto watch = simulation.watch(client, guard);
            client.sleep(25s);
            CHECK(guard.held());
        });
    }
    simulation.run();
    CHECK_FALSE(simulation.broken());
}

TEST_CASE("a planned action happens even if no client is running") {
    Simulation simulation{{}};
    kunci::Duration at{0};
    simulation.at(1h, [&] { at = simulation.now(); });
    simulation.run();
    CHECK(at == 1h);
}

TEST_CASE("what a thread throws comes out of the simulation") {
    Simulation simulation{{}};
    simulation.client(0).start([] { throw std::runtime_error{"as a failed assertion does"}; });
    CHECK_THROWS_AS(simulation.run(), std::runtime_error);
}

#ifndef __SANITIZE_ADDRESS__  // which would complain of what they leave behind
TEST_CASE("a thread that waits for ever is found") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    client.start([&] { client.sleep(kunci::TimeSpan::max()); });
    simulation.run();
    REQUIRE(simulation.broken());
    CHECK(simulation.broken()->name == "end");
}

TEST_CASE("a thread that waits for its own lock is found, though that is refreshed for ever") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    client.start([&] {
        const auto guard = client.locks().lock("job");
        const auto again = client.locks().lock("job", {.wait_timeout = kunci::TimeSpan::max()});
    });
    simulation.run(1h);
    REQUIRE(simulation.broken());
    CHECK(simulation.broken()->name == "end");
}
#endif

TEST_CASE("a thread that goes round and round is found") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    client.start([&] {
        while (client.clock().now() < kunci::TimePoint{} + 1000h + 1s) client.sleep(0s);
    });
    simulation.run();
    REQUIRE(simulation.broken());
    CHECK(simulation.broken()->name == "rest");
}

TEST_CASE("a world that makes no sense is refused") {
    CHECK_THROWS_AS(Simulation({.servers = 2}), std::invalid_argument);
    CHECK_THROWS_AS(Simulation({.clients = 0}), std::invalid_argument);
    CHECK_THROWS_AS(Simulation({.threads = 0}), std::invalid_argument);
    CHECK_THROWS_AS(Simulation({.duration = -1s}), std::invalid_argument);
    CHECK_THROWS_AS(Simulation({.shortest_latency = 0s}), std::invalid_argument);
    CHECK_THROWS_AS(Simulation({.longest_latency = 1s}), std::invalid_argument);
    CHECK_THROWS_AS(Simulation({.likelihoods = {.failover = 1, .flush = 1}}), std::invalid_argument);
}

TEST_CASE("a link to a server that does not exist is refused") {
    Simulation simulation{{.servers = 3}};
    CHECK_THROWS_AS(simulation.cut(0, 3, 1s), std::out_of_range);
    CHECK_THROWS_AS(simulation.delay(0, 3, 1s), std::out_of_range);
}

TEST_CASE("the fencing tokens of different locks are not compared") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    client.start([&] {
        const auto older = client.locks().lock("a", {.fencing = true});
        const auto newer = client.locks().lock("b", {.fencing = true});
        CHECK(older.fencing_token().value() < newer.fencing_token().value());
        const auto first_watch = simulation.watch(client, newer);
        const auto second_watch = simulation.watch(client, older);
    });
    simulation.run();
    CHECK_FALSE(simulation.broken());
}

TEST_CASE("a written test keeps moving names, which change the rules") {
    std::ostringstream test;
    kunci::testing::write_as_test(test,
                                  {.world = {.likelihoods = {.moved_name = 1}}, .seed = 1, .broken = {}});
    CHECK(test.str().find(".likelihoods = {.moved_name = 1}") != std::string::npos);
}

TEST_CASE("a simulated client is for the threads that run on it, while they do") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    CHECK_THROWS_AS(simulation.client(0).locks(), std::logic_error);
    simulation.run();
    CHECK_THROWS_AS(simulation.client(0).locks(), std::logic_error);
    CHECK_THROWS_AS(simulation.run(), std::logic_error);
}

TEST_CASE("all rules hold with unusual options") {
    const auto world =
        GENERATE(World{.longest_hold = 1min}, World{.servers = 3, .lock = {.ttl = 1s, .hold_at_least = 10s}},
                 World{.lock = {.ttl = 3s, .wait_timeout = kunci::TimeSpan::max(), .auto_refresh = false}},
                 World{.lock = {.ttl = 3s, .max_hold = 1s}}, World{.servers = 7, .clients = 6},
                 World{.duration = 0s}, World{.clock_error = 0, .persistent = true});
    for (std::uint64_t seed = 0; seed < 20; ++seed) {
        const Schedule schedule = simulate(world, seed);
        INFO(seed << ": " << (schedule.broken ? schedule.broken->what : ""));
        CHECK_FALSE(schedule.broken);
    }
}

TEST_CASE("all rules hold for readers, limits and a lock_delay") {
    const auto world = GENERATE(
        World{.lock = {.ttl = 2s, .wait_timeout = 2s, .fencing = true, .shared = true}},
        World{.servers = 3, .lock = {.ttl = 2s, .shared = true}},
        World{.clients = 5, .lock = {.ttl = 2s, .wait_timeout = 2s, .hold_at_least = 3s, .limit = 2}},
        World{.lock = {.ttl = 2s, .auto_refresh = false, .limit = 2}, .longest_hold = 5s, .event_loop = true},
        World{.lock = {.ttl = 2s, .wait_timeout = 2s, .lock_delay = 1min}, .kinds = {{}, {.shared = true}}},
        World{.servers = 3, .lock = {.ttl = 2s, .fencing = true, .lock_delay = 20s}});
    kunci::testing::Experience all;
    for (std::uint64_t seed = 0; seed < 10; ++seed) {
        const Schedule schedule = simulate(world, seed);
        INFO(seed << ": " << (schedule.broken ? schedule.broken->what : ""));
        CHECK_FALSE(schedule.broken);
        all += schedule.experience;
    }
    CHECK(all.acquired > 0);
}

TEST_CASE("more holders than one of them allows are found") {
    const std::int64_t allowed = GENERATE(2, 3);
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    for (std::size_t i = 0; i < 3; ++i) {
        simulation.client(i).start([&, i] {
            auto& client = simulation.client(i);
            const auto guard = client.locks().lock("job", {.shared = true});
            const auto watch = simulation.watch(client, guard, {.limit = i == 0 ? allowed : 10});
            client.sleep(1s);
        });
    }
    simulation.run();
    CHECK((simulation.broken() ? simulation.broken()->name : "") == (allowed == 2 ? "limit" : ""));
}

TEST_CASE("a written test keeps the kinds of lock") {
    const World world{.lock = {.shared = true, .limit = 3, .lock_delay = 1s},
                      .kinds = {{}, {.shared = true, .limit = 2}}};
    std::ostringstream test;
    kunci::testing::write_as_test(test, {.world = world, .seed = 1, .broken = {}});
    CHECK(test.str().find("{.shared = true, .limit = 3, .lock_delay = std::chrono::milliseconds{1000}}") !=
          std::string::npos);
    CHECK(test.str().find(".kinds = {{}, {.shared = true, .limit = 2}}};") != std::string::npos);
}

// ---- beyond what locks on Redis can promise: "What Redlock assumes" in the guide ----

TEST_CASE("clocks that are further apart than their allowance break the rule that exclusion follows from") {
    const World world{.servers = 3, .clock_error = 0.2};
    const auto found = find_broken(world, 100);
    REQUIRE(found);
    CHECK(found->broken->name == "containment");
}

TEST_CASE("a server that keeps restarting fails a call whose wait has a limit, and ends no other wait") {
    Simulation world{{.clients = 2, .likelihoods = Likelihoods::none()}};
    for (auto at = 0s; at < 20s; ++at) world.at(at, [&] { world.restart_empty(0, 0s); });
    std::error_code error;
    world.client(0).start([&] {
        world.client(0).sleep(100ms);
        CHECK_FALSE(world.client(0).locks().try_lock("a", {}, error).was_free());
        CHECK(world.now() < 8s);
    });
    world.client(1).start([&] {
        world.client(1).sleep(100ms);
        const auto guard = world.client(1).locks().lock("b", {.wait_timeout = kunci::TimeSpan::max()});
        CHECK(world.now() >= 20400ms);
    });
    world.run();
    CHECK(error == kunci::Errc::too_young);
    CHECK_FALSE(world.broken());
}

TEST_CASE("servers that have lost their data and vote at once break it, too") {
    const auto found = find_broken({.servers = 3, .late_restart = false}, 100);
    REQUIRE(found);
    CHECK(found->broken->name == "containment");
}

TEST_CASE("with two holders at once, the resource refuses the older one by its fencing token") {
    // Both act under the lock: the second holder as soon as it has the lock, the first one after that.
    Simulation world{{.clients = 2, .likelihoods = Likelihoods::none()}};
    kunci::FencingGate gate;
    world.at(1s, [&] { world.server(0).command({"FLUSHALL"}); });
    bool first_is_let_in = true;
    bool second_is_let_in = false;
    world.client(0).start([&] {
        const auto guard = world.client(0).locks().lock("stock", {.ttl = 6s, .fencing = true});
        world.client(0).sleep(1500ms);
        first_is_let_in = guard.held() && gate.admit(guard.fencing_token());
    });
    world.client(1).start([&] {
        world.client(1).sleep(1100ms);
        const auto guard = world.client(1).locks().lock("stock", {.ttl = 6s, .fencing = true});
        second_is_let_in = gate.admit(guard.fencing_token());
        world.client(1).sleep(1s);
    });
    world.run();
    CHECK(second_is_let_in);
    CHECK_FALSE(first_is_let_in);
}

TEST_CASE("a failover may bring a group back, and whoever joins it gets its old fencing token") {
    Simulation simulation{{.likelihoods = Likelihoods::none()}};
    simulation.fail_over(0, {.at = 3s, .lag = 2500ms});
    auto& client = simulation.client(0);
    std::vector<std::uint64_t> numbers;
    client.start([&] {
        for (const bool shared : {true, false, true}) {
            const kunci::LockOptions options{.wait_timeout = 5s, .fencing = true, .shared = shared};
            const auto guard = client.locks().lock("job", options);
            const auto watch = simulation.watch(client, guard, options);
            numbers.push_back(guard.fencing_token().value());
            client.sleep(shared ? 1s : 3s);
        }
    });
    simulation.run();
    REQUIRE(numbers.size() == 3);
    CHECK(numbers[1] > numbers[0]);
    CHECK(numbers[2] == numbers[0]);
    CHECK_FALSE(simulation.broken());
}

TEST_CASE("what breaks a rule is brought down to a test of a few lines") {
    const World world{.servers = 3, .late_restart = false};
    std::uint64_t seed = 1;
    while (!simulate(world, seed).broken) ++seed;
    const auto finding = shrink(world, seed);
    REQUIRE(finding);
    CHECK(finding->world.only->size() <= 5);
    const Schedule again = simulate(finding->world, finding->seed);
    REQUIRE(again.broken);
    CHECK(again.broken->name == finding->broken.name);
    std::ostringstream test;
    write_as_test(test, *finding);
    // In the order in which a World declares them, or it does not compile.
    const std::size_t restart = test.str().find(".late_restart = false");
    REQUIRE(restart != std::string::npos);
    CHECK(test.str().find("{.kind = Mishap::Kind::crash", restart) != std::string::npos);
}

TEST_CASE("a guard ends within seconds on silent servers, though its options have no limit") {
    const auto servers = GENERATE(1U, 3U);
    Simulation simulation{{.servers = servers,
                           .client = {.operation_timeout = kunci::TimeSpan::max()},
                           .likelihoods = Likelihoods::none()}};
    auto& client = simulation.client(0);
    client.start([&] {
        kunci::Duration left_at{};
        {
            const auto guard = client.locks().lock("stock", {.ttl = 72h});
            for (std::size_t i = 0; i < servers; ++i) simulation.cut(0, i, 100h);
            left_at = simulation.now();
        }
        CHECK(simulation.now() < left_at + 6s);
    });
    simulation.run();
    CHECK(simulation.now() < 20s);  // the client has ended, too
}

TEST_CASE("the first releases of lock_all go together only as far as the link was fast enough") {
    const auto round_trips_to_release = [](kunci::Duration lag) {
        Simulation simulation{
            {.servers = 1, .client = {}, .likelihoods = Likelihoods::none(), .longest_latency = 1ms}};
        simulation.delay(0, 0, lag);
        auto& client = simulation.client(0);
        kunci::Duration took{0};
        client.start([&] {
            CHECK(client.locks().lock("warm-up").release());
            auto all = client.locks().lock_all({"a", "b", "c"}, {.wait_timeout = 1min});
            const kunci::Duration begun = simulation.now();
            CHECK(all.release());
            took = simulation.now() - begun;
        });
        simulation.run();
        return took / lag;
    };
    CHECK(round_trips_to_release(50ms) == 1);
    // If that time is spent on each key, three of them overrun the operation_timeout.
    CHECK(round_trips_to_release(400ms) == 3);
}

TEST_CASE("a waiter does not rely on waiters whose ttl is too short for the way to the servers") {
    const auto servers = GENERATE(1U, 3U);
    Simulation simulation{{.servers = servers, .likelihoods = Likelihoods::none()}};
    for (std::size_t i = 0; i < servers; ++i) simulation.delay(0, i, 20ms);
    auto& client = simulation.client(0);
    for (int i = 0; i < 3; ++i) {
        client.start([&] {
            std::error_code error;
            CHECK_FALSE(client.locks().acquire("stock", {.ttl = 5ms, .wait_timeout = 20s}, error));
        });
    }
    client.start([&] {
        client.sleep(1s);
        CHECK(client.locks().try_lock("stock", {.wait_timeout = 10s}).was_free());
        CHECK(simulation.now() < 2s);
    });
    simulation.run();
}

TEST_CASE("threads that lock two mutexes out of three at once all get their turns, and never meet") {
    const auto seed = GENERATE(range(0U, 20U));
    CAPTURE(seed);
    Simulation simulation{{.servers = 1 + seed % 2 * 2, .likelihoods = Likelihoods::none()}, seed};
    std::minstd_rand random{seed + 1};
    std::array<bool, 3> in_use{};
    int turns = 0;
    const auto transfer = [&](kunci::testing::SimulatedClient& client) {
        const std::size_t from = random() % 3;
        const std::size_t to = random() % 3;  // may be the same
        kunci::DistributedMutex first{client.locks(), std::to_string(from), {.hold_at_least = 1s}};
        kunci::DistributedMutex second{client.locks(), std::to_string(to), {.hold_at_least = 1s}};
        const std::scoped_lock both{first, second};
        CHECK_FALSE((in_use.at(from) || in_use.at(to)));
        in_use.at(from) = in_use.at(to) = true;
        client.sleep(random() % 2000 * 1ms);
        in_use.at(from) = in_use.at(to) = false;
        ++turns;
    };
    for (std::size_t i = 0; i < 9; ++i) {
        simulation.client(i % 3).start([&, i] { transfer(simulation.client(i % 3)); });
    }
    simulation.run(1min);
    CHECK(turns == 9);
}

TEST_CASE("a token that is refreshed by hand relies on no server that it could have heard to be empty") {
    const auto seed = GENERATE(range(0U, 100U));
    CAPTURE(seed);
    const std::size_t servers = 3 + seed % 2 * 2;
    Simulation simulation{{.servers = servers, .likelihoods = Likelihoods::none()}, seed};
    std::mt19937 random{seed};
    auto& client = simulation.client(0);
    simulation.cut(0, random() % servers, 500ms);
    client.start([&] {
        auto token = client.locks().acquire("stock", {.ttl = 30s});
        for (int round = 0; round < 5; ++round) {
            client.sleep(1s);
            // Only a server that will answer loses the key, and it is not the last to be heard.
            for (std::size_t i = 0; i < servers; ++i) {
                const auto fate = random() % 6;
                if (fate == 0) simulation.server(i).command({"DEL", "lock:stock"});
                if (fate == 1 || fate == 2) simulation.cut(0, i, 500ms);
                simulation.delay(0, i, fate == 0 ? 0ms : 50ms);
            }
            std::error_code error;
            static_cast<void>(client.locks().refresh(token, 30s, error));
            const auto watch = simulation.watch(client, token);
            client.sleep(1ms);
        }
    });
    simulation.run();
    CHECK_FALSE(simulation.broken());
}

}  // namespace
