// Real sentinels replace a real master. Times count from the switch, when the first sentinel names the new
// master. How long the sentinels take until then is up to them, and the benchmark measures it.
#include "support/failover_load.hpp"
#include "support/process_facts.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <future>
#include <sstream>
#include <string>
#include <system_error>
#include <vector>

namespace kunci::test::failover {
namespace {

using namespace std::chrono_literals;

const Bound promptly = 300ms + slack;

/// The number of connections that are not those of a sentinel, a replica or this test.
std::size_t lock_clients_of(const RedisServer& server) {
    std::istringstream lines{server.cli({"CLIENT", "LIST"})};
    std::size_t count = 0;
    for (std::string line; std::getline(lines, line);) {
        const auto says = [&](const char* part) { return line.find(part) != std::string::npos; };
        count += says("name=sentinel-") || says("flags=S") || says("flags=M") || says("flags=U") ? 0U : 1U;
    }
    return count;
}

bool is_master(const RedisServer& server) {
    return server.cli({"ROLE"}).starts_with("master");
}

bool is_told_in(const Holding& holding, const Patience& time) {
    return poll_until([&] { return holding.is_told(); }, time);
}

void expect_followed(const IdleHolder& idle, const Switch& change) {
    ASSERT_TRUE(is_told_in(idle.missing, 10s + slack));
    EXPECT_LE(idle.missing.told_at() - change.at, promptly);
    EXPECT_TRUE(idle.kept.guard().held() && has(change.master, idle.kept.guard()));
}

void expect_followed(const Seen& seen) {
    EXPECT_EQ(seen.errors, 0U) << "lock() waits through a failover";
    EXPECT_EQ(seen.wrong, 0U);
    EXPECT_LE(seen.resumed, promptly);
    EXPECT_LE(seen.told, promptly);
    EXPECT_LE(seen.held_by_two, promptly);
}

class Failover : public ::testing::Test {
  protected:
    static constexpr auto step = 25ms;

    [[nodiscard]] int port_of(std::size_t sentinel) { return group_.sentinel(sentinel).port(); }

    Switch switch_by_hand() {
        group_.start_failover();
        return group_.await_switch(old_);
    }

    SentinelGroup group_;
    RedisServer& old_ = group_.server(0);
};

// redis/go-redis#3540, redis/redis#9049
TEST_F(Failover, of_a_killed_master_and_its_sentinel_keeps_the_locks_and_ignores_its_empty_restart) {
    const IdleHolder idle{group_, group_.url()};
    Load load{group_.url(), old_, step};
    group_.sentinel(0).kill();
    old_.kill();
    const Switch change = group_.await_switch(old_, {1, 2});
    expect_followed(idle, change);

    old_.restart();
    EXPECT_TRUE(is_master(old_));
    group_.await_master_after(old_, 1);
    group_.await_master_after(old_, 2);
    EXPECT_FALSE(client(group_.url()).try_lock("kept").was_free())
        << "a new client must not get it from the empty one";
    const Seen seen = load.finish(change);
    expect_followed(seen);
    EXPECT_TRUE(seen.lost > 0 || seen.held_by_two == Span{});  // the kill may have come before a replication
    const std::size_t sets = old_.executed("set");
    ASSERT_TRUE(is_master(old_)) << repeat_if_stalled(500ms);  // it becomes a replica after about 10 s
    EXPECT_EQ(sets, 0U);
}

TEST_F(Failover, of_a_hung_master_beside_a_hung_sentinel_keeps_the_locks_also_when_they_wake_up) {
    const IdleHolder idle{group_, group_.url()};
    Load load{group_.url(), old_, step};
    group_.sentinel(0).pause();
    old_.pause();
    const Instant wake_at = now() + 5s;
    const Switch change = group_.await_switch(old_, {1, 2});
    expect_followed(idle, change);
    group_.await_master_after(old_, 1);
    group_.await_master_after(old_, 2);
    EXPECT_TRUE(has(change.master, client(group_.url()).lock("new", {.wait_timeout = 2s})));

    let_pass(std::chrono::ceil<std::chrono::milliseconds>(wake_at - now()));
    old_.resume();
    group_.sentinel(0).resume();
    expect_followed(load.finish(change));
    EXPECT_TRUE(poll_until([&] { return lock_clients_of(old_) == 0; }, promptly));
}

// redis/redis#6062
TEST_F(Failover, by_hand_moves_all_clients_though_the_old_master_still_works) {
    group_.fail_over_only_by_hand();
    const IdleHolder idle{group_, group_.url()};
    auto locks = client(group_.url());
    const auto fenced = [&] {
        return locks.lock("fenced", {.wait_timeout = 1min, .fencing = true}).fencing_token();
    };
    const FencingToken before = fenced();
    group_.forget_on_replicas("*fenced*");
    Load load{group_.url(), old_, step};
    const Switch change = switch_by_hand();

    EXPECT_TRUE(poll_until([&] { return lock_clients_of(old_) == 0; }, promptly));
    EXPECT_TRUE(is_master(old_)) << repeat_if_stalled(5s);
    expect_followed(idle, change);
    const Seen seen = load.finish(change);
    expect_followed(seen);
    EXPECT_LE(seen.gap, promptly);
    EXPECT_GT(fenced(), before) << "though the new master lacks the counter";
}

TEST_F(Failover, by_hand_takes_the_waiters_along) {
    group_.fail_over_only_by_hand();
    constexpr auto short_ttl = 1500ms;
    Contest contest{group_.url(), step, short_ttl};
    auto locks = client(group_.url());
    auto guard = locks.lock("k", lasting);
    // They poll so seldom that only a message wakes them in time.
    const auto wait = [url = group_.url()] {
        return client(url).lock("k", {.wait_timeout = 30s, .retry_interval = 1min}).held() ? now() : never;
    };
    std::vector<std::future<Instant>> waiters;
    for (int i = 0; i < 2; ++i) waiters.push_back(std::async(std::launch::async, wait));
    const auto are_queued = [&] { return old_.cli({"ZCARD", "waiters-order:{lock:k}"}) == "2"; };
    ASSERT_TRUE(poll_until(are_queued, 10s + slack));
    Replicas::await_sync(old_, 2);
    switch_by_hand();

    EXPECT_TRUE(poll_until([&] { return lock_clients_of(old_) == 0; }, promptly)) << "nor a subscription";
    const Instant released_at = now();
    EXPECT_TRUE(guard.release());
    for (auto& each : waiters) EXPECT_LE(each.get() - released_at, promptly);
    // The new master may have a tenure whose release only the old one got. That key stays until it expires.
    EXPECT_LE(contest.finish(), short_ttl + 300ms + slack);
}

TEST_F(Failover, is_not_undone_by_a_sentinel_that_lags_behind) {
    group_.fail_over_only_by_hand();
    const Sentinel lagging{lagging_behind(SentinelGroup::name, old_)};
    Relay first{port_of(0)};
    Relay second{port_of(1)};
    for (Relay* each : {&first, &second})
        each->delay(Relay::Way::to_client, 20ms, 20ms);  // so it is the fastest
    const std::string url = SentinelGroup::url_of({lagging.port(), first.port(), second.port()});
    const IdleHolder idle{group_, url};
    Load load{url, old_, step};
    const Switch change = switch_by_hand();
    expect_followed(idle, change);

    group_.await_master_after(old_, 1);
    // In a stall, a new client may tire of waiting for the other sentinels.
    for (int i = 0; i < 5; ++i)
        ASSERT_TRUE(has(change.master, client(url).lock(std::to_string(i), lasting)))
            << repeat_if_stalled(25ms);
    let_pass(1200ms);  // each sentinel is asked once more
    expect_followed(load.finish(change));
    EXPECT_EQ(lock_clients_of(old_), 0U);
    EXPECT_EQ(lagging.master_port(SentinelGroup::name), old_.port());
    EXPECT_TRUE(is_master(old_)) << repeat_if_stalled(2s);
}

TEST_F(Failover, needs_no_sentinel_while_the_master_lives_and_is_followed_when_they_are_back) {
    group_.fail_over_only_by_hand();
    IdleHolder idle{group_, group_.url()};
    const auto guard = idle.locks.lock("refreshed", {.ttl = 3s});
    for (std::size_t i = 0; i < SentinelGroup::size; ++i) group_.sentinel(i).kill();
    const TimePoint before = guard.valid_until();
    EXPECT_TRUE(poll_until([&] { return guard.valid_until() > before + 1500ms; }, 3s + slack))
        << repeat_if_stalled(1s);
    EXPECT_TRUE(has(old_, idle.locks.lock("new")));
    EXPECT_TRUE(idle.missing.guard().held());

    for (std::size_t i = 0; i < SentinelGroup::size; ++i) group_.sentinel(i).restart();
    group_.await_ready();
    const Switch change = switch_by_hand();
    EXPECT_TRUE(is_told_in(idle.missing, 1s + 300ms + slack)) << "it reconnects to the sentinels each second";
    EXPECT_TRUE(idle.kept.guard().held() && has(change.master, idle.kept.guard()));
}

// redis/rueidis#1016, redis/lettuce#2007, redis/redis-py#460, redis/redis-py#435, redis/jedis#1194
TEST_F(Failover, whose_event_was_missed_is_found_by_asking) {
    group_.fail_over_only_by_hand();
    Relay relay{port_of(0)};
    group_.sentinel(0).command({"ACL", "SETUSER", "default", "-sentinel|sentinels"});
    const std::string url = SentinelGroup::url_of({relay.port()});
    const IdleHolder idle{group_, url};
    auto locks = client(url);
    warm_up(locks);
    relay.refuse();
    relay.cut();
    const Switch change = switch_by_hand();
    old_.command({"REPLICAOF", "127.0.0.1", std::to_string(change.master.port())});
    std::error_code error;
    EXPECT_FALSE(locks.lock("k", {}, error).was_free());
    EXPECT_EQ(error, Errc::read_only);
    EXPECT_FALSE(idle.missing.is_told());

    relay.accept();
    EXPECT_LE(time_of([&] { EXPECT_TRUE(has(change.master, locks.lock("k", lasting))); }), promptly);
    EXPECT_TRUE(is_told_in(idle.missing, 1s + 300ms + slack));
    EXPECT_TRUE(idle.kept.guard().held());
}

TEST_F(Failover, twice_in_a_row_is_followed_through_one_sentinel_and_by_a_forked_child) {
    IdleHolder idle{group_, SentinelGroup::url_of({port_of(0)})};
    old_.kill();
    const Switch first = group_.await_switch(old_, {0});
    expect_followed(idle, first);

    group_.fail_over_only_by_hand();
    RedisServer& last = group_.server(&first.master == &group_.server(1) ? 2 : 1);
    Replicas::await_sync(first.master, 1);
    const auto follows = [&] {
        const Holding missing{idle.locks.lock("second", lasting)};
        Replicas::await_sync(first.master, 1);
        SentinelGroup::forget(last, "lock:second");
        group_.start_failover();
        group_.await_master_after(first.master);
        return is_told_in(missing, 5s) && has(last, idle.locks.lock("third", lasting));
    };
    EXPECT_TRUE(children_can_have_threads ? holds_in_child(follows) : follows());
    EXPECT_TRUE(poll_until([&] { return lock_clients_of(first.master) == 0; }, promptly));
    EXPECT_TRUE(has(last, idle.locks.lock("parent", lasting)));
    EXPECT_TRUE(idle.kept.guard().held() && has(last, idle.kept.guard()));
}

}  // namespace
}  // namespace kunci::test::failover
