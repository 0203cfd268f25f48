// What happens to locks where much goes wrong at once: each story takes place in a small world with its own machines, servers and
// times, in which the library itself runs. Nobody waits for anything: time passes only while all of them wait.
#include <kunci/fencing_gate.hpp>
#include <kunci/testing/simulation.hpp>

#include "support/catch.hpp"

#include <chrono>
#include <optional>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

namespace {

using namespace std::chrono_literals;
using kunci::Errc;
using kunci::testing::Failover;
using kunci::testing::Likelihoods;
using kunci::testing::Mishap;
using kunci::testing::Simulation;
using kunci::testing::World;

/// Nothing goes wrong but what the story tells.
World calm(std::size_t servers, std::vector<Mishap> mishaps = {}) {
    return {.servers = servers, .clients = 2, .likelihoods = Likelihoods::none(), .only = std::move(mishaps)};
}

SCENARIO("a holder is paused between its last check of the lock and its write") {
    GIVEN("a stock that asks every writer for its fencing token") {
        Simulation world{calm(1)};
        auto& sleepy = world.client(0);
        auto& other = world.client(1);
        kunci::FencingGate stock;
        const kunci::LockOptions options{.ttl = 10s, .wait_timeout = 1min, .fencing = true};
        WHEN("the holder checks the lock and is paused for a minute, while another client gets it") {
            bool late_write = true;
            bool knows = false;
            sleepy.start([&] {
                const auto guard = sleepy.locks().lock("stock:7", options);
                const bool held = guard.held();
                sleepy.pause(1min);
                late_write = held && stock.admit(guard.fencing_token());
                knows = !guard.held() && guard.stop_token().stop_requested();
            });
            other.start([&] {
                other.sleep(1s);
                const auto guard = other.locks().lock("stock:7", options);
                CHECK(stock.admit(guard.fencing_token()));
                CHECK(world.now() < 12s);
            });
            world.run();
            THEN("its late write is refused, and its next check shows why") {
                CHECK_FALSE(late_write);
                CHECK(knows);
                CHECK_FALSE(world.broken());
            }
        }
    }
}

SCENARIO("the answer to the command that took the lock is lost") {
    GIVEN("a server that has done it, and a network that has eaten the answer") {
        Simulation world{
            calm(1, {{.kind = Mishap::Kind::lost_reply, .client = 0, .server = 0, .number = 0}})};
        auto& client = world.client(0);
        WHEN("the client has time") {
            std::optional<kunci::LockGuard> guard;
            client.start([&] {
                guard = client.locks().lock("checkout:42", {.ttl = 1min, .wait_timeout = 10s});
                CHECK(world.now() < 1s);
                guard.reset();
            });
            world.run();
            THEN("the client is not locked out by its own key") {
                CHECK_FALSE(world.broken());
            }
        }
        WHEN("the client has no time to wait") {
            std::error_code error;
            client.start([&] {
                CHECK_FALSE(client.locks().try_lock("checkout:42", {.ttl = 1min}, error).was_free());
                client.sleep(1s);
                CHECK(world.client(1).locks().try_lock("checkout:42", {.ttl = 1min}).was_free());
            });
            world.run();
            THEN("the outcome is reported as unknown, and no leftover key locks other clients out") {
                CHECK(error == Errc::maybe_executed);
            }
        }
    }
}

SCENARIO("a command that takes the lock arrives when that has long been given back") {
    GIVEN("a connection that broke with the command on its way, and a second one that was faster") {
        Simulation world{
            calm(1, {{.kind = Mishap::Kind::broken_link, .client = 0, .server = 0, .number = 2}})};
        auto& client = world.client(0);
        auto& other = world.client(1);
        client.start([&] {
            CHECK(client.locks().try_acquire("warm-up"));  // commands 0 and 1: the probe, and SET
            world.delay(0, 0, 3s - world.now());
            world.at(world.now() + 1us, [&] { world.delay(0, 0, 0s); });
            CHECK(client.locks().lock("report", {.ttl = 1min}).release());
            CHECK(world.now() < 1s);
            client.sleep(1min);
        });
        WHEN("it makes the key of a lock that nobody has any more") {
            bool is_there = false;
            other.start([&] {
                other.sleep(3s + 30ms);
                is_there = world.server(0).command({"EXISTS", "lock:report"}).integer() == 1;
                CHECK(other.locks().lock("report", {.ttl = 1min, .wait_timeout = 10s}).held());
                CHECK(world.now() < 4s);
            });
            world.run();
            THEN("the key is given back once more, and does not lock others out for its minute") {
                CHECK(is_there);
            }
        }
    }
}

SCENARIO("a server loses its keys without a restart, and so grants the lock again at once") {
    GIVEN("a holder, and somebody who flushes its server") {
        Simulation world{calm(1)};
        auto& first = world.client(0);
        auto& second = world.client(1);
        kunci::FencingGate resource;
        world.at(1100ms, [&] { world.server(0).command({"FLUSHALL"}); });  // just after a heartbeat
        WHEN("somebody else asks for the lock") {
            bool both = false;
            bool first_is_refused = false;
            first.start([&] {
                const auto guard = first.locks().lock("migration", {.ttl = 6s, .fencing = true});
                const auto watch = world.watch(first, guard);
                first.sleep(1500ms);
                both = guard.held();
                first_is_refused = !resource.admit(guard.fencing_token());
                first.sleep(2s);
                CHECK(guard.stop_token().stop_requested());
            });
            second.start([&] {
                second.sleep(1200ms);
                const auto guard = second.locks().lock("migration", {.ttl = 6s, .fencing = true});
                const auto watch = world.watch(second, guard);
                CHECK(resource.admit(guard.fencing_token()));
                second.sleep(5s);
                CHECK(guard.held());
            });
            world.run();
            THEN(
                "there are two holders, which no lock on one server can help; the resource refuses the "
                "first") {
                CHECK(both);
                CHECK(first_is_refused);
                REQUIRE(world.broken());
                CHECK(world.broken()->name == "containment");
            }
        }
    }
}

/// A calm world with one server, in which no guard has a regular refresh within 20 s.
World with_long_leases(bool event_loop, bool own_refresher = false) {
    World world = calm(1);
    world.lock = {.ttl = 1min, .wait_timeout = 10s, .own_refresher = own_refresher, .fencing = true};
    world.event_loop = event_loop;
    return world;
}

/// Client 0 locks at `from`, and works until 15 s. Returns when it was told of a loss, if it was.
std::optional<kunci::Duration> hold_through_failover(Simulation& world, kunci::Duration from) {
    auto& client = world.client(0);
    std::optional<kunci::Duration> told_at;
    client.start([&] {
        client.sleep(from);
        const auto guard = client.locks().lock("job", world.world().lock);
        const auto watch = world.watch(client, guard);
        const std::stop_callback on_loss{guard.stop_token(), [&] { told_at = world.now(); }};
        client.sleep(15s - from);
    });
    world.run();
    return told_at;
}

SCENARIO("a master dies, and the connection reports the failover") {
    const bool event_loop = GENERATE(false, true);
    const bool own_refresher = GENERATE(false, true);
    Simulation world{with_long_leases(event_loop, own_refresher)};
    WHEN("the replica has the lock") {
        world.fail_over(0, {.at = 2s, .outage = 3s});
        THEN("the holder keeps it") {
            CHECK_FALSE(hold_through_failover(world, 1s));
            CHECK(world.server(0).failovers() == 1);
            CHECK_FALSE(world.broken());
        }
    }
    WHEN("the replica lacks the lock") {
        world.fail_over(0, {.at = 2s, .lag = 1500ms, .outage = 3s, .delays = {100ms}});
        THEN("the holder is told when its client switches, and not at its next refresh") {
            const auto told_at = hold_through_failover(world, 1s).value_or(0s);
            CHECK(told_at > 5100ms);
            CHECK(told_at < 5200ms);
            CHECK_FALSE(world.broken());
        }
    }
}

SCENARIO("an old master grants a lock at the moment when the client switches") {
    const bool event_loop = GENERATE(false, true);
    World parameters = with_long_leases(event_loop, GENERATE(false, true));
    parameters.lock.fencing = false;  // so that the first command is the one that grants
    Simulation world{parameters};
    world.client(0).start([&] { CHECK(world.client(0).locks().lock("warm-up").release()); });
    const auto fail_over = [&](Failover::Switch moment) {
        world.fail_over(0, {.at = 1s, .cause = Failover::Cause::by_hand, .delays = {10s}, .moment = moment});
    };
    WHEN("the reply still arrives") {
        fail_over(Failover::Switch::before_reply);
        THEN("the new guard is told at once") {
            CHECK(hold_through_failover(world, 2s).value_or(1h) < 2100ms);
            CHECK_FALSE(world.broken());
        }
    }
    WHEN("the reply is lost") {
        fail_over(Failover::Switch::losing_reply);
        THEN("the new master grants the lock") {
            CHECK_FALSE(hold_through_failover(world, 2s));
            CHECK_FALSE(world.broken());
        }
    }
}

SCENARIO("a failover loses a lock for which another client waits in the queue") {
    Simulation world{with_long_leases(GENERATE(false, true))};
    world.fail_over(0, {.at = 3s, .lag = 2500ms, .cause = Failover::Cause::by_hand, .delays = {2s, 0s}});
    auto& waiter = world.client(1);
    kunci::Duration granted_at{0};
    waiter.start([&] {
        waiter.sleep(2s);
        const auto guard = waiter.locks().lock("job", world.world().lock);
        const auto watch = world.watch(waiter, guard);
        granted_at = world.now();
        waiter.sleep(10s);
    });
    THEN("the waiter gets it at its switch, and there are two holders until the first one switches, too") {
        const auto told_at = hold_through_failover(world, 1s).value_or(0s);
        CHECK(granted_at > 3s);
        CHECK(granted_at < 3100ms);
        CHECK(told_at > 5s);
        CHECK(told_at < 5100ms);
        CHECK_FALSE(world.broken());
    }
}

SCENARIO("a guard ends while there is no master") {
    Simulation world{with_long_leases(GENERATE(false, true))};
    const kunci::Duration outage = GENERATE(5000ms, 5300ms, 5600ms);  // so that no retry is on time by chance
    world.fail_over(0, {.at = 2s, .outage = outage});
    auto& client = world.client(0);
    client.start([&] {
        {
            const auto guard = client.locks().lock("job", world.world().lock);
            client.sleep(3s);
        }
        client.sleep(2s + outage - 1ms - world.now());
        CHECK(world.server(0).find("lock:job") != nullptr);
        client.sleep(50ms);
        CHECK(world.server(0).find("lock:job") == nullptr);
    });
    THEN("the new master gets its release at the switch") {
        world.run();
        CHECK_FALSE(world.broken());
    }
}

SCENARIO("a story asks for a failover that cannot happen") {
    Simulation world{calm(1)};
    world.fail_over(0, {.at = 5s, .delays = {1s}});
    CHECK_THROWS_AS(world.fail_over(0, {.at = 7s, .lag = 1s}), std::invalid_argument);
    CHECK_THROWS_AS(world.fail_over(0, {.at = 1s, .lag = 2s}), std::invalid_argument);
    CHECK_THROWS_AS(world.fail_over(0, {.at = 1s, .outage = -1s}), std::invalid_argument);
    CHECK_THROWS_AS(world.fail_over(1, {}), std::out_of_range);
}

SCENARIO("many ask for one lock on several servers at the same instant") {
    GIVEN("five clients, each nearer to some of the five servers than the others are") {
        Simulation world{{.servers = 5, .clients = 5, .likelihoods = Likelihoods::none()}, 3};
        WHEN("each gets the votes of the servers that it reaches first") {
            int winners = 0;
            for (std::size_t i = 0; i < 5; ++i) {
                world.client(i).start([&, i] {
                    const auto guard = world.client(i).locks().try_lock("leader", {.ttl = 1min});
                    if (!guard) return;
                    ++winners;
                    CHECK(world.now() < 1s);
                    world.client(i).sleep(10s);
                });
            }
            world.run();
            THEN("one of them has it soon, and not after a TTL") {
                CHECK(winners == 1);
            }
        }
    }
}

SCENARIO("the time of day jumps at a server") {
    GIVEN("a holder who is refreshed every second") {
        const auto is_lost = [](std::size_t servers) {
            Simulation world{calm(servers)};
            auto& client = world.client(0);
            world.at(2500ms, [&] { world.server(0).shift_time(1h); });
            bool is_told = false;
            client.start([&] {
                const auto guard = client.locks().lock("import", {.ttl = 3s});
                client.sleep(4s);
                is_told = guard.stop_token().stop_requested();
                CHECK(guard.held() == !is_told);
            });
            world.run();
            return is_told;
        };
        WHEN("it is the only one") {
            THEN("the key is gone an hour early, and the holder is notified at the next refresh") {
                CHECK(is_lost(1));
            }
        }
        WHEN("there are two others") {
            THEN("nobody notices") {
                CHECK_FALSE(is_lost(3));
            }
        }
    }
}

SCENARIO("a server forgets everything when it is restarted") {
    GIVEN("a holder on two of three servers, since it cannot reach the third") {
        Simulation world{calm(3)};
        auto& first = world.client(0);
        auto& second = world.client(1);
        world.cut(0, 2, 1min);
        bool both = false;
        const auto restart_after = [&](std::chrono::seconds away) {
            world.at(1s, [&] { world.server(1).stop(); });
            world.at(1s + away, [&] { world.server(1).start(false); });
            std::optional<kunci::LockGuard> held;
            first.start([&] {
                held = first.locks().lock("payment", {.ttl = 5s, .auto_refresh = false});
                const auto watch = world.watch(first, *held);
                first.sleep(20s);
                held.reset();
            });
            second.start([&] {
                second.sleep(1100ms);
                const auto guard = second.locks().lock("payment", {.ttl = 5s, .wait_timeout = 1min});
                const auto watch = world.watch(second, guard);
                both = guard.held() && held->held();
            });
            world.run();
        };
        WHEN("it votes as soon as it is back") {
            restart_after(0s);
            THEN("there can be two holders") {
                CHECK(both);
                CHECK(world.broken());
            }
        }
        WHEN("it stays away until every lease of before has run out") {
            restart_after(6s);
            THEN("there is one") {
                CHECK_FALSE(both);
                CHECK_FALSE(world.broken());
            }
        }
    }
}

}  // namespace
