// How the engine of the asynchronous locks ends: by a shutdown, with its event loop, or with its client.
#include <kunci/engine/protocol/client/send_window.hpp>
#include <kunci/engine/protocol/release/last_wait.hpp>
#include <kunci/engine/protocol/release/release_queue.hpp>

#include "support/loop_bench.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <memory>
#include <set>
#include <stop_token>
#include <string>
#include <vector>

namespace kunci::test::wind_down {

namespace protocol = kunci::detail::protocol;
using namespace std::chrono_literals;

constexpr Duration timeout = 1s;
constexpr Duration last_round = protocol::times::shortest_last_round;

LoopBench::CallPointer start_shutdown(const LoopBench& bench) {
    auto call = std::make_shared<LoopBench::Call>();
    bench.engine->shut_down(call);
    return call;
}

/// Takes so many locks, and then lets the loop, the guards and the client end.
void end_with_locks(LoopBench& bench, std::size_t count) {
    std::vector<std::shared_ptr<kunci::detail::AsyncTenure>> tenures(count);
    for (std::size_t i = 0; i < count; ++i) tenures[i] = bench.lock(std::to_string(i), {.ttl = 1h});
    bench.engine->end_loop();
    for (const auto& each : tenures) bench.engine->abandon(each);
    bench.engine->close();
}

/// Returns how long the end waits for a server whose replies take `round_trip`.
Duration time_to_end(LoopBench& bench, Duration round_trip) {
    const TimePoint began = bench.clock.now();
    for (bench.turn(); bench.engine->awaits_releases(); bench.turn()) {
        bench.clock.advance(round_trip);
        bench.nodes.answer();
    }
    return bench.clock.now() - began;
}

TEST(WindDown, waits_longer_than_a_timeout_while_a_distant_server_replies) {
    LoopBench bench;
    const std::size_t count = protocol::SendWindow::in_a_hurry + 1;
    end_with_locks(bench, count);
    EXPECT_GT(time_to_end(bench, 400ms), timeout);  // the first releases meet NOSCRIPT
    for (std::size_t i = 0; i < count; ++i) ASSERT_FALSE(bench.has_key(std::to_string(i))) << i;
}

TEST(WindDown, has_a_limit_even_if_the_server_keeps_replying) {
    const TimePoint began{1h};
    protocol::LastWait wait{timeout};
    for (TimePoint now = began; now < began + 1min; now += 500ms) wait.go_on(now, now);
    EXPECT_EQ(wait.ends_at(), began + protocol::times::longest_last_wait);
}

TEST(WindDown, repeats_the_releases_while_the_server_refuses_connections_for_less_than_a_timeout) {
    LoopBench bench;
    end_with_locks(bench, 100);
    bench.nodes.is_refusing = true;
    bench.pass(900ms);
    EXPECT_TRUE(bench.engine->awaits_releases());
    bench.nodes.is_refusing = false;
    bench.pass(100ms);
    EXPECT_TRUE(bench.engine->is_idle());
    for (int i = 0; i < 100; ++i) ASSERT_FALSE(bench.has_key(std::to_string(i))) << i;
}

TEST(WindDown, a_shutdown_takes_over_a_release_that_fails_while_its_guard_lives) {
    LoopBench bench;
    const auto tenure = bench.lock("k");
    bench.nodes.is_refusing = true;
    const auto shutdown = start_shutdown(bench);
    const auto release = bench.start_release(tenure);
    bench.pass(timeout);
    EXPECT_TRUE(release->error && !shutdown->is_complete);
    bench.pass(last_round);
    EXPECT_TRUE(shutdown->is_complete && !shutdown->was_ours);
}

TEST(WindDown, waits_one_timeout_for_a_hung_majority_and_still_sends_every_release) {
    for (const std::size_t servers : {1U, 3U}) {
        LoopBench bench{servers};
        end_with_locks(bench, 1200);
        bench.nodes.hanging = {0, 1};
        bench.pass(timeout);
        std::set<std::string> asked;
        for (const auto& each : bench.nodes.in_flight) asked.emplace(each.command.routing_key());
        EXPECT_EQ(asked.size(), 1200U);
        EXPECT_TRUE(bench.engine->awaits_releases());
        bench.pass(last_round);
        EXPECT_FALSE(bench.engine->awaits_releases());
        EXPECT_TRUE(bench.engine->is_idle());
    }
}

TEST(WindDown, stops_waiting_for_a_hung_server_but_goes_on_releasing_while_the_client_lives) {
    LoopBench bench;
    const auto tenure = bench.lock("k");
    bench.nodes.hanging = {0};
    bench.engine->end_loop();
    bench.engine->abandon(tenure);
    bench.pass(timeout - 1ms);
    EXPECT_TRUE(bench.engine->awaits_releases());
    bench.pass(1ms);
    EXPECT_FALSE(bench.engine->awaits_releases());
    bench.nodes.hanging = {};
    bench.pass(2s);
    EXPECT_FALSE(bench.has_key("k"));
}

TEST(WindDown, refreshes_no_guard_that_outlives_the_loop_and_tells_only_its_holder) {
    LoopBench bench;
    const auto tenure = bench.lock("k", {.ttl = 3s});
    const std::stop_token lost = tenure->stop_token();
    bench.engine->end_loop();
    bench.pass(tenure->remaining() - 1ns);
    EXPECT_FALSE(lost.stop_requested() || bench.engine->awaits_releases());
    bench.pass(1ns);
    EXPECT_TRUE(lost.stop_requested());
    EXPECT_EQ(bench.observer.seen().size(), 1U);
}

TEST(WindDown, a_shutdown_tells_each_holder_and_leaves_the_lock_taken_until_it_lets_go) {
    LoopBench bench;
    const auto tenure = bench.lock("k");
    const std::stop_token told = tenure->stop_token();
    const auto waiter = bench.start_lock("k", {.wait_timeout = 1min});
    bench.settle();
    const auto shutdown = start_shutdown(bench);
    const auto late = bench.start_lock("late");
    bench.pass(20s);
    EXPECT_EQ(waiter->error, Errc::cancelled);
    EXPECT_EQ(late->error, Errc::cancelled);
    EXPECT_TRUE(told.stop_requested());
    EXPECT_EQ(tenure->remaining(), 0s);
    EXPECT_TRUE(bench.has_key("k"));
    EXPECT_FALSE(shutdown->is_complete);
    const auto release = bench.start_release(tenure);
    bench.settle();
    EXPECT_TRUE(release->was_ours && shutdown->was_ours && bench.engine->is_idle());
}

TEST(WindDown, a_shutdown_ends_with_the_lease_of_a_holder_that_never_lets_go) {
    LoopBench bench;
    const auto tenure = bench.lock("k", {.ttl = 3s});
    const auto shutdown = start_shutdown(bench);
    bench.pass(3s);
    EXPECT_TRUE(shutdown->is_complete && shutdown->was_ours);
    bench.pass(1ms);
    EXPECT_FALSE(bench.has_key("k"));
}

TEST(WindDown, a_shutdown_says_that_a_hung_server_has_kept_a_lock_but_not_that_a_minority_has) {
    for (const std::size_t servers : {1U, 3U}) {
        LoopBench bench{servers};
        const auto tenure = bench.lock("k");
        bench.nodes.hanging = {0};
        bench.engine->abandon(tenure);
        const auto shutdown = start_shutdown(bench);
        bench.pass(timeout + last_round);
        EXPECT_TRUE(shutdown->is_complete && !shutdown->error && bench.engine->is_idle());
        EXPECT_EQ(shutdown->was_ours, servers == 3);
    }
}

TEST(WindDown, a_cancelled_shutdown_ends_no_other) {
    LoopBench bench;
    const auto tenure = bench.lock("k");
    const auto first = start_shutdown(bench);
    const auto second = start_shutdown(bench);
    first->running->cancel();
    bench.settle();
    EXPECT_EQ(first->error, Errc::cancelled);
    EXPECT_FALSE(second->is_complete);
    bench.engine->abandon(tenure);
    bench.settle();
    EXPECT_TRUE(second->was_ours);
}

}  // namespace kunci::test::wind_down
