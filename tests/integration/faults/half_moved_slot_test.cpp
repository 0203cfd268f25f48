// A slot stays open between two masters. A key is then at the source, at the target, or nowhere. Redis refuses
// a command with several keys unless one node has them all.
#include "support/cluster_load.hpp"
#include "support/kernel_sockets.hpp"
#include "support/outcomes.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <future>
#include <string>
#include <utility>
#include <vector>

namespace kunci::test::failover::half_moved {
namespace {

using namespace std::chrono_literals;

/// All names with "{t}" are in one slot.
class HalfMovedSlot : public ::testing::Test {
  protected:
    [[nodiscard]] static std::string counter_of(const std::string& name) { return "fence::lock:" + name; }

    void open() { cluster_.open_slot(slot_, target_); }
    void close() { cluster_.close_slot(slot_); }

    [[nodiscard]] bool exists(const std::string& name) const {
        return source_.has_key("lock:" + name) || target_.has_key("lock:" + name);
    }

    /// Returns when it is granted the lock.
    [[nodiscard]] std::future<Instant> start_waiter(const std::string& name) const {
        return std::async(std::launch::async, [name, url = cluster_.url()] {
            return client(url).lock(name, {.wait_timeout = 30s}).release() ? now() : never;
        });
    }

    void expect_refreshed_and_released(const LockToken& token) {
        EXPECT_TRUE(locks_.refresh(token, 20min));
        EXPECT_TRUE(locks_.release(token));
    }

    Cluster cluster_;
    const int slot_ = slot_of_key("t");
    const ClusterNode& source_ = cluster_.master_of_slot(slot_);
    const ClusterNode& target_ = cluster_.master_beside(source_);
    Locks locks_ = client(cluster_.url());
};

TEST_F(HalfMovedSlot, lets_plain_locks_be_taken_refreshed_and_released_wherever_their_keys_are) {
    std::vector<std::pair<std::string, LockToken>> held;
    for (const char* name : {"{t}source", "{t}target"})
        held.emplace_back(name, locks_.acquire(name, lasting));
    const LockGuard stays = locks_.lock("{t}stays", {.ttl = 3s});
    const LockGuard moves = locks_.lock("{t}moves", {.ttl = 3s});
    open();
    cluster_.move_key("lock:{t}target");
    cluster_.move_key("lock:{t}moves");
    held.emplace_back("{t}new", locks_.acquire("{t}new"));
    EXPECT_TRUE(target_.has_key("lock:{t}new"));

    Locks other = client(cluster_.url());
    for (const auto& [name, token] : held) {
        SCOPED_TRACE(name);
        EXPECT_FALSE(other.try_lock(name).was_free());
        expect_refreshed_and_released(token);
        EXPECT_FALSE(exists(name));
        EXPECT_TRUE(other.lock(name).release());
    }
    for (const LockGuard* each : {&stays, &moves}) {
        const TimePoint before = each->valid_until();
        EXPECT_TRUE(poll_until([&] { return each->valid_until() > before; }, 3s + slack))
            << repeat_if_stalled(1s);
    }
    EXPECT_EQ(cluster_.errors("MOVED"), 0U) << "ASK must not change the table";
}

TEST_F(HalfMovedSlot, serves_waiters_that_came_before_it_was_opened_and_after) {
    std::deque<std::pair<LockGuard, std::future<Instant>>> waits;
    const auto add = [&](const std::string& name) {
        LockGuard guard = locks_.lock(name, lasting);
        waits.emplace_back(std::move(guard), start_waiter(name));
    };
    for (const std::string name : {"{t}source", "{t}lock-moved", "{t}queue-moved"}) {
        add(name);
        ASSERT_TRUE(poll_until([&] { return source_.has_key("waiters-order::lock:" + name); }, 10s + slack));
    }
    open();
    cluster_.move_key("lock:{t}lock-moved");
    cluster_.move_key("waiters-order::lock:{t}queue-moved");
    const std::size_t refusals = cluster_.errors("TRYAGAIN");
    add("{t}new");
    poll_until([&] { return cluster_.errors("TRYAGAIN") > refusals; }, 1s);  // most likely it waits by then

    for (auto& [guard, granted_at] : waits) {
        SCOPED_TRACE(guard.token().key());
        const Instant released_at = now();
        EXPECT_TRUE(guard.release());
        EXPECT_LE(granted_at.get() - released_at, 1s + slack);
    }
}

// A second queue at the target would make MIGRATE fail with BUSYKEY.
TEST_F(HalfMovedSlot, gets_no_second_queue_when_only_the_lock_and_its_mark_have_moved) {
    const std::string queue = "waiters-order::lock:{t}split";
    LockGuard guard = locks_.lock("{t}split", lasting);
    Locks waiter = client(cluster_.url());
    auto wait = std::async(std::launch::async, [&] {
        return waiter.lock("{t}split", {.wait_timeout = 30s, .retry_interval = 1s}).release();
    });
    ASSERT_TRUE(poll_until([&] { return source_.has_key(queue); }, 10s + slack));
    open();
    const std::size_t refusals = cluster_.errors("TRYAGAIN");
    cluster_.move_key("lock:{t}split");
    cluster_.move_key("waiters::lock:{t}split");
    const auto has_polled = [&] { return cluster_.errors("TRYAGAIN") > refusals || target_.has_key(queue); };
    EXPECT_TRUE(poll_until(has_polled, 10s + slack));
    EXPECT_FALSE(target_.has_key(queue));
    EXPECT_TRUE(guard.release());
    EXPECT_TRUE(wait.get());
}

TEST_F(HalfMovedSlot, grants_fenced_locks_at_once_with_rising_tokens_wherever_the_counter_is) {
    constexpr std::uint64_t far_ahead = 8'000'000'000'000'000;  // of any clock, so only the counter can help
    for (const char* name : {"{t}source", "{t}target"})
        source_.require({"SET", counter_of(name), std::to_string(far_ahead)});
    const FencingToken before = locks_.lock("{t}deleted", {.fencing = true}).fencing_token();
    source_.require({"DEL", counter_of("{t}deleted")});
    open();
    cluster_.move_key(counter_of("{t}target"));

    const auto expect_rising = [&](const std::string& name, FencingToken last) {
        for (int i = 0; i < 3; ++i) {
            const LockGuard guard = locks_.lock(name, {.fencing = true});
            EXPECT_GT(guard.fencing_token(), std::exchange(last, guard.fencing_token())) << name;
            EXPECT_FALSE(client(cluster_.url()).try_lock(name, {.fencing = true}).was_free()) << name;
        }
        return last;
    };
    const FencingToken at_source = expect_rising("{t}source", FencingToken{far_ahead});
    const FencingToken at_target = expect_rising("{t}target", FencingToken{far_ahead});
    const FencingToken deleted = expect_rising("{t}deleted", before);
    try {
        FencedStore{HiredisConnection{cluster_.url()}, patience}.set("{t}value", "v", deleted);
        ADD_FAILURE() << "written";
    } catch (const Error& error) {
        EXPECT_EQ(error.code(), Errc::cluster_down) << error.what();
    }

    close();
    expect_rising("{t}source", at_source);
    expect_rising("{t}target", at_target);
    expect_rising("{t}deleted", deleted);
}

TEST_F(HalfMovedSlot, keeps_tokens_rising_for_contenders_while_it_moves_there_and_back) {
    constexpr std::uint64_t far_ahead = 8'000'000'000'000'000;
    source_.require({"SET", counter_of("{t}busy"), std::to_string(far_ahead)});
    Turns turns{cluster_.url(), "{t}busy", true, 2ms};
    for (const ClusterNode* to : {&target_, &source_}) {
        cluster_.open_slot(slot_, *to);
        turns.await_more();
        cluster_.move_key(counter_of("{t}busy"));
        turns.await_more();
        close();
        turns.await_more();
    }
    const Turns::Result result = turns.finish();
    EXPECT_EQ(result.wrong, std::vector<std::string>{});
    EXPECT_GT(result.last_token.value(), far_ahead);
}

// ASKING counts for the next command on its connection, whichever thread has sent that.
TEST_F(HalfMovedSlot, never_sees_asking_apart_from_its_command_though_threads_share_the_connection) {
    std::vector<std::string> names;
    for (int i = 0; i < 6; ++i) {
        names.push_back("{t}" + std::to_string(i));
        names.push_back(cluster_.name_on(target_, std::to_string(i) + ":"));
    }
    open();
    const auto cycle = [&](const std::string& name, bool fencing) {
        for (int i = 0; i < 50; ++i) EXPECT_TRUE(locks_.lock(name, {.fencing = fencing}).release());
    };
    std::vector<std::future<void>> crew;
    crew.reserve(names.size());
    for (const std::string& name : names)
        crew.push_back(std::async(std::launch::async, cycle, name, crew.size() % 3 == 0));
    for (auto& each : crew) each.get();
    EXPECT_GT(cluster_.errors("ASK"), 0U);
    EXPECT_EQ(cluster_.errors("MOVED"), 0U) << "the target's answer to a command without ASKING";
}

TEST_F(HalfMovedSlot, gets_no_command_that_was_withdrawn_before_its_redirect) {
    HiredisConnection connection{cluster_.url()};
    ASSERT_TRUE(run(connection, {"GET", "lock:{t}k"}).has_reply());
    open();
    ClusterNode& source = cluster_.master_of_slot(slot_);
    source.pause();
    HiredisConnection::Calls calls;
    const std::string value(4096, 'v');  // longer than what other nodes send to the source
    calls.submit(connection, make({"SET", "lock:{t}k", value}), within(patience), 0);
    const auto has_arrived = [&] {
        EXPECT_FALSE(calls.next(within(1ms)));  // sends it
        return most_unread_at(source.port()) > value.size();
    };
    ASSERT_TRUE(poll_until(has_arrived, patience));
    calls.withdraw(0);
    source.resume();
    const Outcome outcome = calls.next(within(patience)).value().outcome;
    EXPECT_TRUE(is_not_sent(outcome, Errc::not_sent_in_time)) << text(outcome);
    EXPECT_EQ(cluster_.errors("ASK"), 1U);
    EXPECT_FALSE(exists("{t}k"));
}

}  // namespace
}  // namespace kunci::test::failover::half_moved
