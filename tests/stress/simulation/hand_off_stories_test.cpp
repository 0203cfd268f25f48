// The races of the queue of waiters, one story for each. Most waiters here poll only every ten seconds. So a
// lock that they get within milliseconds has come by a message.
#include <kunci/distributed_mutex.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>
#include <kunci/testing/simulation.hpp>

#include "support/catch.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <sstream>
#include <stop_token>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

namespace kunci::testing::hand_off_stories_test {

using namespace std::chrono_literals;
using Clients = std::vector<std::size_t>;

// One way takes from 1 ms to 1.25 ms.
constexpr Duration round_trip = 2500us;
// For the clients that do not queue.
constexpr Duration gap = 57ms;

LockOptions waits(Duration retry_interval = 10s, Duration ttl = 1min) {
    return {.ttl = ttl, .wait_timeout = 5min, .retry_interval = retry_interval};
}

/// A world with one lock and exact clocks. It records who has held the lock, and what was sent.
class Stage {
  public:
    struct Turn {
        std::size_t client;
        Duration from;
        Duration until;  // when the release was sent
        std::uint64_t fence;
    };

    explicit Stage(std::size_t servers = 1, std::vector<Mishap> mishaps = {}, bool hand_off = true)
        : world{{.servers = servers,
                 .clients = 6,
                 .client = {.hand_off = hand_off},
                 .likelihoods = Likelihoods::none(),
                 .shortest_latency = 1ms,
                 .longest_latency = 1ms,
                 .clock_error = 0,
                 .time_of_day_error = 0s,
                 .only = std::move(mishaps),
                 .event_loop = GENERATE(false, true)},
                0,
                &log_} {}

    /// Starts a thread that asks for the lock `at` that time, and holds it for `hold`, `times` in a row.
    void visit(std::size_t number, Duration at, Duration hold, const LockOptions& options = waits(),
               int times = 1) {
        SimulatedClient& client = world.client(number);
        client.start([this, &client, number, at, hold, options, times] {
            client.sleep(at);
            for (int i = 0; i < times; ++i) {
                std::error_code error;
                const auto guard = client.locks().try_lock("k", options, error);
                if (!guard) return;
                const auto watch = world.watch(client, *guard);
                const std::size_t index = turns.size();
                turns.push_back({number, world.now(), {}, guard->fencing_token().value_or(0)});
                client.sleep(hold);
                turns[index].until = world.now();
            }
        });
    }

    /// Client 0 holds the lock for `hold`. Meanwhile the `waiters` arrive, one every 100 ms.
    void line_up(const Clients& waiters, Duration hold = 1s, const LockOptions& options = waits()) {
        visit(0, 0s, hold, options);
        Duration at = 0s;
        for (const std::size_t each : waiters) visit(each, at += 100ms, 10ms, options);
    }

    /// Returns the clients in the order of their turns. `breaks`: the rule that the story must break.
    Clients run(std::string_view breaks = "") {
        world.run();
        CHECK((world.broken() ? std::string{world.broken()->name} : "") == std::string{breaks});
        Clients order;
        for (const Turn& each : turns) order.push_back(each.client);
        return order;
    }

    /// The time from the release before this turn to its grant.
    [[nodiscard]] Duration idle_before(std::size_t turn) const {
        return turns.at(turn).from - turns.at(turn - 1).until;
    }

    /// How many lines of the log in this span of time contain `text`.
    [[nodiscard]] std::uint32_t count(std::string_view text, Duration from = 0s, Duration until = 1h) const {
        std::uint32_t found = 0;
        std::istringstream lines{log_.str()};
        for (std::string line; std::getline(lines, line);) {
            if (line.find(text) == std::string::npos) continue;
            const auto at = std::chrono::round<std::chrono::microseconds>(std::stod(line) * 1s);
            if (at + 1us > from && at + 1us <= until) ++found;
        }
        return found;
    }

    /// How many of the queue's three keys exist.
    [[nodiscard]] int companions() {
        int found = 0;
        for (const char* key : {"waiters:{lock:k}", "waiters-order:{lock:k}", "waiters-alive:{lock:k}"})
            found += world.server(0).find(key) != nullptr ? 1 : 0;
        return found;
    }

  private:
    std::ostringstream log_;

  public:
    Simulation world;
    std::vector<Turn> turns;
};

TEST_CASE("waiters get the lock in the order of their arrival, two round trips after each release") {
    LockOptions options = waits();
    options.fencing = GENERATE(false, true);
    Stage stage{GENERATE(1U, 3U)};
    stage.line_up({4, 2, 5, 1, 3}, 1s, options);
    REQUIRE(stage.run() == Clients{0, 4, 2, 5, 1, 3});
    // The first hand-over also loads the scripts.
    CHECK(stage.idle_before(1) <= 4 * round_trip);
    for (std::size_t turn = 2; turn < 6; ++turn) {
        CHECK(stage.idle_before(turn) <= 2 * round_trip);
        if (options.fencing) CHECK(stage.turns[turn].fence > stage.turns[turn - 1].fence);
    }
}

TEST_CASE("a contended acquisition takes three commands at most, however many clients wait") {
    const std::size_t clients = GENERATE(2U, 6U);
    Stage stage;
    for (std::size_t i = 0; i < clients; ++i) stage.visit(i, 0s, 4ms, waits(), 12);
    const Clients order = stage.run();
    // By the fourth round all have subscribed, and the server knows the scripts.
    const std::size_t first = 4 * clients;
    const std::size_t last = 8 * clients;
    const std::size_t each = clients == 2 ? 2 : 3;  // a waiter that joins as the first claims ahead at once
    CHECK(stage.count(" asks ", stage.turns.at(first).until, stage.turns.at(last).until) ==
          each * (last - first));
    for (std::size_t turn = first; turn < last; ++turn) CHECK(order[turn] == order[turn - clients]);
}

TEST_CASE("a lock that nobody waits for needs no subscription and no further command") {
    Stage stage;
    stage.visit(0, 0s, 1ms);
    stage.visit(0, 1s, 1ms, waits(), 5);
    CHECK(stage.run().size() == 6);
    CHECK(stage.count(" asks ", 1s) == 10);
    CHECK(stage.count("PUBLISH") == 0);
}

TEST_CASE("a process of many threads takes turns with a process of one") {
    Stage stage;
    for (int thread = 0; thread < 8; ++thread) stage.visit(0, 0s, 20ms, waits(), 3);
    stage.visit(1, 50ms, 20ms, waits(), 8);
    const Clients order = stage.run();
    REQUIRE(order.size() == 32);
    const auto first = static_cast<std::size_t>(std::ranges::find(order, 1U) - order.begin());
    CHECK(first <= 4);
    for (std::size_t i = 0; i < 16; ++i) CHECK(order.at(first + i) == (i + 1) % 2);
}

TEST_CASE("a process keeps its place in the queue when the thread that stood for it gives up") {
    Stage stage;
    LockOptions hasty = waits(50ms);
    hasty.wait_timeout = 400ms;
    stage.visit(0, 0s, 1s);
    stage.visit(1, 100ms, 10ms, hasty);
    stage.visit(2, 200ms, 10ms);
    stage.visit(1, 300ms, 10ms, waits(50ms));
    CHECK(stage.run() == Clients{0, 1, 2});
}

TEST_CASE("a process that was cut off for longer than its commands wait has one entry in the queue again") {
    Stage stage;
    const auto entries = [&] {
        return stage.world.server(0)
            .command({"ZRANGE", "waiters-order:{lock:k}", "0", "-1"})
            .elements()
            .size();
    };
    const Duration cut_at = 1s + GENERATE(range(0, 12)) * 5ms;
    const Duration cut_for = 1300ms;
    LockOptions hasty = waits(50ms);
    hasty.wait_timeout = 700ms;
    for (int thread = 0; thread < 4; ++thread) {
        for (const std::size_t client : {0U, 1U}) stage.visit(client, 0s, 20ms, waits(50ms), 80);
        stage.visit(0, 0s, 20ms, hasty, 80);
    }
    stage.world.at(cut_at, [&] { stage.world.cut(0, 0, cut_for); });
    // The cut may have lost the command that removes an old entry, so that is repeated.
    const Duration has_recovered = cut_at + cut_for + 2 * ClientOptions{}.operation_timeout.value();
    std::size_t most = 0;
    for (Duration at = has_recovered; at < has_recovered + 1s; at += round_trip)
        stage.world.at(at, [&] { most = std::max(most, entries()); });
    stage.run();
    CHECK(most == 2);  // one for each of the two
}

TEST_CASE("the first waiter gets the lock of a holder that is paused for good as soon as it expires") {
    Stage stage;
    stage.line_up({1, 2}, 1s, waits(10s, 3s));
    stage.world.at(500ms, [&] { stage.world.client(0).pause(1min); });
    REQUIRE(stage.run() == Clients{0, 1, 2});
    CHECK(stage.turns[1].from <= stage.turns[0].from + 3s + 4 * round_trip);
    CHECK(stage.idle_before(2) <= 3 * round_trip);
}

TEST_CASE("a paused waiter costs the next one a second, or its TTL if that is shorter") {
    const Duration ttl = GENERATE(as<Duration>{}, 300ms, 1min);
    Stage stage;
    stage.line_up({1, 2}, 1s, waits(10s, ttl));
    stage.world.at(500ms, [&] { stage.world.client(1).pause(5s); });
    REQUIRE(stage.run() == Clients{0, 2, 1});
    const Duration reservation = std::min<Duration>(ttl, 1s);
    CHECK(stage.idle_before(1) >= reservation);
    CHECK(stage.idle_before(1) <= reservation + gap + 8 * round_trip);
}

TEST_CASE("each of several paused waiters costs a second, however seldom the others poll") {
    const std::size_t paused = GENERATE(2U, 4U);
    Stage stage;
    stage.line_up({1, 2, 3, 4, 5}, 1s, waits(1min));
    for (std::size_t i = 1; i <= paused; ++i)
        stage.world.at(800ms, [&, i] { stage.world.client(i).pause(1min); });
    REQUIRE(stage.run().at(1) == paused + 1);
    CHECK(stage.idle_before(1) <= static_cast<int>(paused) * (1s + gap + 12 * round_trip));
}

TEST_CASE("each of a hundred frozen waiters costs a second, though the next one stands far back") {
    constexpr int frozen = 100;
    Stage stage;
    SimulatedServer& server = stage.world.server(0);
    stage.visit(0, 0s, 1s);
    stage.visit(1, 100ms, 0s, waits(1min));
    stage.world.at(500ms, [&] {
        const std::string seconds = server.command({"TIME"}).elements().at(0).text();
        const std::string lasting = std::to_string(std::stoll(seconds) + 170) + "000000 1000 polls";
        for (int i = 1; i <= frozen; ++i) {
            const std::string name = std::string(29, '0') + std::to_string(100 + i) + "/next waiter";
            server.command({"ZADD", "waiters-order:{lock:k}", std::to_string(i), name});
            server.command({"HSET", "waiters-alive:{lock:k}", name, lasting});
        }
        stage.world.close_subscriptions(1, 0);  // so the waiter polls, and learns its rank
    });
    REQUIRE(stage.run() == Clients{0, 1});
    CHECK(stage.idle_before(1) >= frozen * 1s);
    CHECK(stage.idle_before(1) <= frozen * (1s + gap + 4 * round_trip));
}

TEST_CASE("std::lock keeps its first mutex for one turn of the second, however long that queue is") {
    Stage stage;
    if (stage.world.world().event_loop) return;  // it has no mutex
    for (std::size_t i = 0; i < 2; ++i) stage.visit(i, 0s, 20ms, waits(), 200);
    for (std::size_t i = 2; i < 5; ++i) {
        stage.world.client(i).start([&client = stage.world.client(i)] {
            for (int turn = 0; turn < 6; ++turn) {
                const LockGuard guard = client.locks().lock("other", waits());
                client.sleep(400ms);
            }
        });
    }
    // Other threads of the same process may wait for the second, too.
    for (int threads = GENERATE(0, 3); threads > 0; --threads) {
        stage.world.client(5).start([&client = stage.world.client(5)] {
            client.sleep(1500ms);
            const LockGuard guard = client.locks().lock("other", waits(50ms));
        });
    }
    Duration has_both_at = 1h;
    stage.world.client(5).start([&] {
        stage.world.client(5).sleep(1s);
        DistributedMutex first{stage.world.client(5).locks(), "k", waits()};
        DistributedMutex second{stage.world.client(5).locks(), "other", waits(50ms)};
        const std::scoped_lock both{first, second};
        has_both_at = stage.world.now();
    });
    REQUIRE(stage.run().size() == 400);
    CHECK(has_both_at <= 4s);
    Duration longest{0};
    for (std::size_t turn = 1; turn < 400; ++turn) longest = std::max(longest, stage.idle_before(turn));
    CHECK(longest <= 400ms + 2 * gap + 12 * round_trip);
}

TEST_CASE("a waiter polls seldom behind a holder that has come through the queue") {
    Stage stage;
    stage.visit(0, 0s, 1s);
    stage.visit(1, 100ms, 20s, waits(50ms));
    stage.visit(2, 200ms, 0s, waits(50ms));
    REQUIRE(stage.run() == Clients{0, 1, 2});
    CHECK(stage.count("client 2  asks", 5s, 15s) <= 40);
    CHECK(stage.idle_before(2) <= gap + 4 * round_trip);
}

TEST_CASE("two clients that relieve each other leave a gap, though nobody waits for most of the time") {
    Stage stage;
    stage.visit(0, 0s, 1s);
    stage.visit(1, 500ms, 1min, waits(50ms));
    stage.visit(0, 1min, 0s, waits(50ms));
    REQUIRE(stage.run() == Clients{0, 1, 0});
    CHECK(stage.idle_before(1) <= 4 * round_trip);
    CHECK(stage.idle_before(2) >= gap);
}

TEST_CASE("a waiter that gives up in the instant of its turn passes it on") {
    const bool cancels = GENERATE(false, true);
    std::vector<Clients> orders;
    for (Duration end = 1s; end < 1025ms; end += 500us) {
        CAPTURE(cancels, end.count());
        Stage stage;
        std::stop_source stop;
        LockOptions hasty = waits();
        hasty.cancel = stop.get_token();
        if (cancels) stage.world.at(end, [&] { stop.request_stop(); });
        if (!cancels) hasty.wait_timeout = end - 100ms;
        stage.visit(0, 0s, 1s);
        stage.visit(1, 100ms, 0s, hasty);
        stage.visit(2, 200ms, 0s);
        orders.push_back(stage.run());
        REQUIRE(orders.back().back() == 2);
        CHECK(stage.turns.back().from <= stage.turns[0].until + 9 * round_trip);
    }
    // The sweep has covered the turn.
    CHECK(orders.front() == Clients{0, 2});
    CHECK(orders.back() == Clients{0, 1, 2});
}

/// A fault of the message that gives client 1 its turn in `line_up({1, 2})`. A calm run finds its number.
Mishap of_first_turn(Mishap::Kind kind) {
    Stage calm;
    calm.line_up({1, 2});
    calm.run();
    const Duration released = calm.turns.at(0).until;
    return {kind, 1, 0,
            calm.count("client 1  asks", 0s, released) + calm.count("client 1  hears", 0s, released)};
}

TEST_CASE("a lost message costs the others one reservation, and its client subscribes anew") {
    Stage stage{1, {of_first_turn(Mishap::Kind::lost_reply)}};
    stage.line_up({1, 2});
    // Client 1 polls while client 3 holds the lock, and so learns that it has missed its turn.
    stage.visit(3, 3s, 15s);
    REQUIRE(stage.run() == Clients{0, 2, 3, 1});
    CHECK(stage.idle_before(1) <= 1s + gap + 8 * round_trip);
    CHECK(stage.count("client 1  asks server 0: PUBLISH") == 2);
    CHECK(stage.idle_before(3) <= gap + 4 * round_trip);
}

TEST_CASE("a message that comes after the reservation has ended gives nobody the lock") {
    const Mishap late = of_first_turn(Mishap::Kind::late_request);
    Stage stage{1, {late}};
    stage.visit(0, 0s, 1s);
    stage.visit(1, 100ms, 10ms, waits(10s, 100ms));
    stage.visit(2, 200ms, 5s);
    REQUIRE(stage.run() == Clients{0, 2, 1});
    CHECK(stage.count("client 1  hears from server 0: turn", stage.turns[1].from, stage.turns[1].until) == 1);
    CHECK(stage.idle_before(2) <= gap + 4 * round_trip);
}

TEST_CASE("a waiter whose subscription breaks with the message subscribes again and has its turn") {
    Stage stage{1, {of_first_turn(Mishap::Kind::broken_link)}};
    stage.line_up({1, 2});
    REQUIRE(stage.run() == Clients{0, 1, 2});
    CHECK(stage.count("client 1  hears from server 0: turn") == 0);
    CHECK(stage.idle_before(1) <= 6 * round_trip);
}

TEST_CASE("a script flush costs each script one round trip, and nobody their place") {
    Stage stage;
    stage.line_up({3, 1, 2});
    for (Duration at = 50ms; at < 1100ms; at += 7ms)
        stage.world.at(at, [&] { stage.world.server(0).command({"SCRIPT", "FLUSH"}); });
    REQUIRE(stage.run() == Clients{0, 3, 1, 2});
    for (std::size_t turn = 1; turn < 4; ++turn) CHECK(stage.idle_before(turn) <= 4 * round_trip);
}

TEST_CASE("waiters return to their places after a restart that has lost the queue") {
    Stage stage;
    stage.line_up({3, 1, 2}, 4s);
    stage.world.at(1s, [&] {
        SimulatedServer& server = stage.world.server(0);
        const std::string token{server.command({"GET", "lock:k"}).text()};
        server.stop();
        server.start(false);
        // The lock survives, so that the story is about the queue alone.
        server.command({"SET", "lock:k", token, "PX", "60000"});
    });
    REQUIRE(stage.run() == Clients{0, 3, 1, 2});
    for (std::size_t turn = 1; turn < 4; ++turn) CHECK(stage.idle_before(turn) <= 4 * round_trip);
}

TEST_CASE("waiters keep their order on a new master that lacks the queue and the lock") {
    Stage stage;
    SimulatedServer& server = stage.world.server(0);
    server.command({"SET", "lock:k", "foreign"});
    for (std::size_t i = 1; i < 6; ++i) stage.visit(6 - i, static_cast<int>(i) * 100ms, 100ms, waits(50ms));
    stage.world.at(1s, [&] { server.stop(); });
    // After a restart, all of them would begin anew at the end of its grace.
    stage.world.at(6s, [&] { server.promote(kunci::testing::ModelRedis{}); });
    CHECK(stage.run() == Clients{5, 4, 3, 2, 1});
}

TEST_CASE("waiters keep their order when the server's clock jumps") {
    // A jump ahead expires the queue but not the lock. A jump back would give a newcomer the lowest ticket.
    const Duration jump = GENERATE(as<Duration>{}, 20s, -1h);
    Stage stage;
    stage.line_up({3, 1}, 2s, waits(50ms));
    stage.world.at(500ms, [&] { stage.world.server(0).shift_time(jump); });
    stage.visit(2, 501ms, 10ms, waits(50ms));
    // A jump ahead also shortens the holder's key, which no lock can help.
    REQUIRE(stage.run(jump > 0s ? "containment" : "") == Clients{0, 3, 1, 2});
    for (std::size_t turn = 1; turn < 4; ++turn) CHECK(stage.idle_before(turn) <= 4 * round_trip);
}

TEST_CASE("a holder that knows nothing of the queue delays the waiters no more than polling would") {
    const bool releases_by_script = GENERATE(false, true);
    for (Duration end = 1s; end < 1050ms; end += 7ms) {
        Stage stage;
        SimulatedServer& server = stage.world.server(0);
        server.command({"SCRIPT", "LOAD", kunci::detail::scripts::claim.text});
        server.command({"SET", "lock:k", "foreign"});
        stage.world.at(end, [&] {
            if (releases_by_script)
                server.command({"EVAL", kunci::detail::scripts::release.text, "1", "lock:k", "foreign"});
            if (!releases_by_script) server.command({"DEL", "lock:k"});
        });
        for (std::size_t i = 1; i < 4; ++i)
            stage.visit(4 - i, static_cast<int>(i) * 100ms, 10ms, waits(50ms));
        REQUIRE(stage.run() == Clients{3, 2, 1});
        CHECK(stage.turns[0].from > end);
        // The pause counts from the reply of the last poll, which takes half a round trip.
        CHECK(stage.turns[0].from <= end + 50ms + 2 * round_trip + round_trip / 2);
    }
}

TEST_CASE("clients without hand-off poll, and leave the queue alone") {
    Stage stage{1, {}, false};
    stage.line_up({1}, 1s, waits(50ms));
    REQUIRE(stage.run() == Clients{0, 1});
    CHECK(stage.idle_before(1) <= 50ms + 3 * round_trip);
    CHECK(stage.count("waiters:") + stage.count("PUBLISH") == 0);
}

TEST_CASE("a release does not hand over a lock that must stay taken") {
    Stage stage;
    LockOptions options = waits();
    options.hold_at_least = 2s;
    stage.visit(0, 0s, 1s, options);
    stage.visit(2, 100ms, 10ms, waits(500ms));
    stage.visit(1, 200ms, 10ms, waits(500ms));
    REQUIRE(stage.run() == Clients{0, 2, 1});
    CHECK(stage.turns[1].from >= stage.turns[0].from + 2s);
    CHECK(stage.turns[1].from <= stage.turns[0].from + 2s + 6 * round_trip);
}

TEST_CASE("max_hold counts from the grant, and the next waiter follows when the lock expires") {
    Stage stage;
    LockOptions options = waits(10s, 1s);
    options.max_hold = 2s;
    stage.visit(0, 0s, 5s);
    stage.visit(1, 100ms, 1min, options);
    stage.visit(2, 200ms, 10ms);
    REQUIRE(stage.run() == Clients{0, 1, 2});
    CHECK(stage.turns[2].from >= stage.turns[1].from + 2s - round_trip);
    CHECK(stage.turns[2].from <= stage.turns[1].from + 3s + 4 * round_trip);
}

TEST_CASE("the keys of the queue vanish when nobody waits") {
    Stage stage;
    LockOptions options = waits(50ms);
    Duration gone_by = 2100ms;
    SECTION("with the last release") {}
    SECTION("when the last waiter gives up") {
        std::stop_source stop;
        options.cancel = stop.get_token();
        stage.world.at(600ms, [stop]() mutable { stop.request_stop(); });
        gone_by = 600ms + 3 * round_trip;  // a poll may be in flight, and the script is not loaded yet
    }
    SECTION("three seconds after the last waiter has frozen behind a holder that tells nobody") {
        stage.world.at(600ms, [&] {
            stage.world.client(0).pause(10s);
            stage.world.client(1).pause(10s);
        });
        gone_by = 3600ms + round_trip;
    }
    stage.visit(0, 0s, 1s);
    stage.visit(1, 100ms, 1s, options);
    stage.world.at(500ms, [&] { CHECK(stage.companions() == 3); });
    stage.world.at(gone_by, [&] { CHECK(stage.companions() == 0); });
    stage.run();
}

TEST_CASE("the clients of a Redlock take turns") {
    Stage stage{3};
    stage.visit(4, 0s, 100ms);
    for (std::size_t i = 0; i < 4; ++i) stage.visit(i, static_cast<int>(i + 1) * 20ms, 100ms, waits(), 4);
    const Clients order = stage.run();
    REQUIRE(order.size() == 17);
    for (std::size_t turn = 0; turn < 16; ++turn) CHECK(order[turn + 1] == turn % 4);
}

TEST_CASE("a client of a Redlock queues again though the node of the queue is the last to answer") {
    Stage stage{3};
    stage.visit(4, 0s, 500ms);
    for (std::size_t i = 0; i < 3; ++i) {
        stage.world.delay(i, 0, 10ms);
        stage.visit(i, static_cast<int>(i + 1) * 100ms, 100ms, waits(), 3);
    }
    CHECK(stage.run() == Clients{4, 0, 1, 2, 0, 1, 2, 0, 1, 2});
}

TEST_CASE("the waiters of a Redlock move to the next node when that of the queue is down") {
    const Duration down_at = GENERATE(as<Duration>{}, 0s, 500ms);
    const bool is_silent = GENERATE(false, true);
    CAPTURE(down_at.count(), is_silent);
    Stage stage{3};
    stage.world.at(down_at, [&] {
        if (!is_silent) stage.world.server(0).stop();
        for (std::size_t i = 0; is_silent && i < 4; ++i) stage.world.cut(i, 0, 1min);
    });
    stage.line_up({3, 1, 2}, 4s, waits(500ms));
    REQUIRE(stage.run().size() == 4);
    CHECK(stage.count("hears from server 1: turn") == 3);
    for (std::size_t turn = 1; turn < 4; ++turn) CHECK(stage.idle_before(turn) <= 4 * round_trip);
}

TEST_CASE("a holder of a Redlock that lacks the node of the queue causes no storm of commands") {
    const auto commands = [](bool hand_off) {
        Stage stage{3, {}, hand_off};
        stage.world.cut(0, 0, 1min);
        stage.line_up({1, 2, 3, 4, 5}, 2s, waits(50ms));
        REQUIRE(stage.run().size() == 6);
        CHECK(stage.idle_before(1) <= 50ms + 4 * round_trip);
        return stage.count(" asks ", 1s, 2s);
    };
    // A round of plain polling has four commands. The queue adds one.
    CHECK(commands(true) <= commands(false) * 3 / 2);
}

TEST_CASE("the standby of a Redlock keeps its entry though one node answers late, or never") {
    const bool is_silent = GENERATE(false, true);
    Stage stage{3};
    stage.line_up({1}, 21s, waits(50ms, 5min));
    stage.world.at(1s, [&] { stage.world.delay(1, 2, is_silent ? 1h : 5ms); });
    REQUIRE(stage.run() == Clients{0, 1});
    const std::string leaves = "client 1  asks server 0: EVALSHA hand_over";
    CHECK(stage.count(leaves, 2s, 20s) <= (is_silent ? 16U : 0U));
    CHECK((stage.count(leaves, 0s, 2s) > 0) == is_silent);
}

TEST_CASE("a Redlock whose turns end by expiry leaves gaps") {
    Stage stage{3};
    LockOptions options = waits(50ms);
    options.hold_at_least = 200ms;
    for (std::size_t i = 0; i < 3; ++i) stage.visit(i, 0s, 10ms, options, 10);
    REQUIRE(stage.run().size() == 30);
    int gaps = 0;
    for (std::size_t turn = 1; turn < 30; ++turn)
        gaps += stage.turns[turn].from - stage.turns[turn - 1].from >= 200ms + gap ? 1 : 0;
    CHECK(gaps >= 5);
}

TEST_CASE("a leftover key on the node of the queue does not block a Redlock") {
    Stage stage{3};
    stage.world.server(0).command({"SET", "lock:k", "leftover", "PX", "60000"});
    stage.line_up({1, 2, 3}, 1s, waits(50ms));
    REQUIRE(stage.run().size() == 4);
    for (std::size_t turn = 1; turn < 4; ++turn) CHECK(stage.idle_before(turn) <= 250ms);
}

TEST_CASE("a leftover key on the node of the queue does not block a Redlock once another node is back") {
    Stage stage{3};
    stage.world.server(0).command({"SET", "lock:k", "leftover", "PX", "60000"});
    stage.world.server(2).command({"SET", "lock:k", "another", "PX", "14000"});
    stage.visit(0, 0s, 0s, waits(50ms));
    REQUIRE(stage.run() == Clients{0});
    CHECK(stage.turns[0].from <= 14s + 50ms + 8 * round_trip);
}

TEST_CASE("the second waiter notices the end of the TTL if the first has frozen with the holder") {
    Stage stage;
    stage.line_up({0, 1}, 1s, waits(10s, 2s));
    stage.world.at(500ms, [&] { stage.world.client(0).pause(1min); });
    REQUIRE(stage.run() == Clients{0, 1, 0});
    // The frozen waiter still gets its reservation of one second.
    CHECK(stage.turns[1].from <= 2s + 1s + 250ms);
}

TEST_CASE("the next thread of a process joins the queue as soon as the first has the lock") {
    Stage stage;
    stage.visit(0, 0s, 1s);
    stage.visit(1, 100ms, 1s);
    stage.visit(1, 200ms, 10ms);
    stage.visit(2, 1500ms, 10ms);
    CHECK(stage.run() == Clients{0, 1, 1, 2});
}

TEST_CASE("a client of a Redlock that has handed over does not take the lock back") {
    Stage stage{3};
    stage.visit(0, 0s, 100ms, waits(), 2);
    stage.visit(1, 20ms, 100ms);
    stage.visit(2, 40ms, 100ms);
    CHECK(stage.run() == Clients{0, 1, 2, 0});
}

TEST_CASE("the waiters of a Redlock get their turns beside a worker that tries again at once") {
    const Duration distance_of_queue = GENERATE(0ms, 2ms, 30ms, 80ms);
    Stage stage{3};
    for (std::size_t client = 0; client < 3; ++client) stage.world.delay(client, 0, distance_of_queue);
    for (std::size_t node = 1; node < 3; ++node) stage.world.delay(1, node, 1ms);  // it loses each race
    stage.visit(0, 0s, 600ms, {.ttl = 1min}, 20);
    stage.visit(1, 100ms, 100ms, waits(100ms));
    const Clients order = stage.run();
    CHECK(order.back() == 1);
    CHECK(order.size() <= 4);
}

TEST_CASE(
    "a worker that nobody waits for neither awaits a far server of its Redlock nor yields to an orphan "
    "there") {
    const bool has_orphan = GENERATE(false, true);
    Stage stage{3};
    stage.world.delay(0, 0, 30ms);
    if (has_orphan) stage.world.server(0).command({"SET", "lock:k", "orphan", "EX", "60"});
    stage.visit(0, 0s, 200ms, {.ttl = 1min}, 10);
    REQUIRE(stage.run().size() == 10);
    for (std::size_t turn = 1; turn < 10; ++turn) CHECK(stage.idle_before(turn) < 3 * round_trip);
}

}  // namespace kunci::testing::hand_off_stories_test
