// Beside a queue that never empties, every kind of client gets the lock. The simulation checks how soon.
#include <kunci/distributed_mutex.hpp>

#include "hand_off_bench.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <mutex>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

namespace kunci::test::hand_off::unequal {

/// A connection with no more than the concept asks for.
struct CannotSubscribe {
    Outcome execute(const Command& command, Deadline deadline) { return inner.execute(command, deadline); }

    HiredisConnection inner;
};

class UnequalClients : public ::testing::Test {
  protected:
    /// Starts three clients that take turns at `name`. Each holds on until another one waits.
    void start_workers(const std::string& name = "k") {
        const std::string order = "waiters-order:{lock:" + name + "}";
        const auto has_waiter = [this, order] { return server_.command({"ZCARD", order}).integer() > 0; };
        for (int i = 0; i < 3; ++i) {
            start([name, has_waiter](Locks& locks, const LockOptions& options) {
                const LockGuard guard = locks.lock(name, options);
                let_pass(20ms);
                static_cast<void>(
                    poll_until([&] { return options.cancel.stop_requested() || has_waiter(); }, in_the_end));
            });
        }
        ASSERT_TRUE(poll_until(has_waiter, in_the_end));
    }

    /// Repeats `step` on a thread with a client of its own, until the test ends.
    void start(auto step) {
        threads_.emplace_back([this, step] {
            auto locks = client(server_);
            try {
                while (true) step(locks, LockOptions{.wait_timeout = 10min, .cancel = stop_.get_token()});
            } catch (const WaitCancelled&) {
                return;
            }
        });
    }

    void TearDown() override { stop_.request_stop(); }

    /// Whether `ask` succeeds, if it is called every 50 ms.
    [[nodiscard]] static bool is_served(const auto& ask) {
        for (const Deadline end = within(in_the_end); SteadyClock::now() < end; let_pass(50ms)) {
            if (ask()) return true;
        }
        return false;
    }

    [[nodiscard]] Locks client_without(const Names& rights) const {
        server_.command({"ACL", "SETUSER", "app", "on", ">secret", "+@all", "~*"});
        for (const std::string& rule : rights) server_.command({"ACL", "SETUSER", "app", rule});
        return client(scheme() + "app:secret@127.0.0.1:" + std::to_string(server_.port()));
    }

    /// `locks` takes a place when the lock goes to somebody else, and then is served between two that listen.
    void expect_place_in_order(LockOperations& locks) const {
        server_.command({"SET", "lock:k", "foreign"});
        Queued others{server_, 1, polling};
        Contender poller{locks, polling};
        int holders = 0;
        ASSERT_TRUE(is_served([&] {
            server_.command({"SET", "lock:k", std::to_string(++holders)});
            return queue_on(server_).size() == 2;
        }));
        others.add(client(server_), polling);
        poller.let_go();
        server_.command({"DEL", "lock:k"});
        ASSERT_TRUE(others.are_served_in_order());
        ASSERT_TRUE(poller.gets_it());
        EXPECT_TRUE(others[0].turn() < poller.turn() && poller.turn() < others[1].turn())
            << repeat_if_stalled(missed_turn);
    }

    [[nodiscard]] bool all_make_transfers() const {
        const auto has_made_some = [](const std::atomic<int>& each) { return each >= 2; };
        return poll_until([&] { return std::ranges::all_of(transfers_, has_made_some); }, 3 * in_the_end);
    }

    const RedisServer server_;
    std::array<std::atomic<int>, 6> transfers_{};

  private:
    std::stop_source stop_;
    std::vector<std::jthread> threads_;
};

TEST_F(UnequalClients, one_that_tries_once_gets_the_lock) {
    start_workers();
    auto locks = client(server_);
    EXPECT_TRUE(is_served([&] { return locks.try_lock("k").was_free(); }));
}

TEST_F(UnequalClients, one_that_tries_once_gets_the_lock_beside_the_threads_of_one_client) {
    auto busy = client(server_);
    std::atomic<int> turns{0};
    const auto take_turns = [&](const std::stop_token& stop) {
        std::error_code error;
        while (const auto guard = busy.lock("k", {.wait_timeout = 10min, .cancel = stop}, error)) {
            ++turns;
            let_pass(20ms);
        }
    };
    const std::array<std::jthread, 4> pool{std::jthread{take_turns}, std::jthread{take_turns},
                                           std::jthread{take_turns}, std::jthread{take_turns}};
    auto locks = client(server_);
    for (int i = 0; i < 3; ++i) {
        ASSERT_TRUE(poll_until([&, before = turns.load()] { return turns > before + 2; }, in_the_end));
        EXPECT_TRUE(is_served([&] { return locks.try_lock("k").was_free(); }));
    }
}

TEST_F(UnequalClients, another_library_gets_the_lock) {
    start_workers();
    EXPECT_TRUE(
        is_served([&] { return server_.cli({"SET", "lock:k", "foreign", "NX", "PX", "10"}) == "OK"; }));
}

TEST_F(UnequalClients, one_without_hand_off_gets_the_lock) {
    start_workers();
    auto locks = client(server_, {.operation_timeout = 10s, .hand_off = false});
    EXPECT_TRUE(locks.try_lock("k", {.wait_timeout = in_the_end}).was_free());
}

TEST_F(UnequalClients, one_without_the_keys_of_the_queue_gets_the_lock) {
    start_workers();
    EXPECT_TRUE(
        client_without({"resetkeys", "~lock:*"}).try_lock("k", {.wait_timeout = in_the_end}).was_free());
}

TEST_F(UnequalClients, one_that_cannot_subscribe_has_a_place) {
    DistributedLock locks{CannotSubscribe{HiredisConnection{server_.url()}}, unhurried};
    expect_place_in_order(locks);
}

TEST_F(UnequalClients, one_that_may_not_subscribe_has_a_place) {
    auto locks = client_without({"-subscribe", "-publish"});
    expect_place_in_order(locks);
}

TEST_F(UnequalClients, those_that_cannot_subscribe_form_no_queue_among_themselves) {
    DistributedLock locks{CannotSubscribe{HiredisConnection{server_.url()}}, unhurried};
    server_.command({"SET", "lock:k", "foreign"});
    const Contender poller{locks, polling};
    int holders = 0;
    ASSERT_TRUE(is_served([&] {
        server_.command({"SET", "lock:k", std::to_string(++holders)});
        return server_.executed("zrange") > 0;
    }));
    server_.command({"DEL", "lock:k"});
    EXPECT_TRUE(poller.gets_it());
    EXPECT_EQ(server_.executed("zadd"), 0U);
}

TEST_F(UnequalClients, one_that_waits_again_has_its_old_place) {
    auto holder = client(server_);
    const LockToken held = holder.acquire("k", sleepy);
    auto locks = client(server_);
    std::error_code error;
    while (server_.executed("zadd") == 0)
        ASSERT_FALSE(locks.try_lock("k", {.wait_timeout = 200ms}, error).was_free());
    ASSERT_TRUE(queue_reaches(server_, 0));
    Queued later{server_, 1};
    later[0].let_go();
    const Contender again{locks};
    ASSERT_TRUE(queue_reaches(server_, 2));
    EXPECT_TRUE(holder.release(held));
    ASSERT_TRUE(again.gets_it());
    EXPECT_FALSE(later[0].has_got_it()) << repeat_if_stalled(50ms);
}

TEST_F(UnequalClients, each_that_locks_two_mutexes_gets_both) {
    start_workers("a");
    start_workers("b");
    for (std::size_t i = 0; i < transfers_.size(); ++i) {
        start([this, i](Locks& locks, const LockOptions& options) {
            DistributedMutex from{locks, i % 2 == 0 ? "a" : "b", options};
            DistributedMutex to{locks, i % 2 == 0 ? "b" : "a", options};
            const std::scoped_lock both{from, to};
            ++transfers_.at(i);
        });
    }
    EXPECT_TRUE(all_make_transfers());
}

TEST_F(UnequalClients, one_that_locks_three_mutexes_in_descending_order_gets_all) {
    for (const char* name : {"a", "b", "c"}) start_workers(name);
    start([this](Locks& locks, const LockOptions& options) {
        DistributedMutex c{locks, "c", options};
        DistributedMutex b{locks, "b", options};
        DistributedMutex a{locks, "a", options};
        const std::scoped_lock all{c, b, a};
        ++transfers_.front();
    });
    EXPECT_TRUE(poll_until([&] { return transfers_.front() >= 2; }, 3 * in_the_end));
}

TEST_F(UnequalClients, new_one_that_can_wait_leaves_a_free_lock_to_the_queue) {
    for (const bool fencing : {false, true}) {
        server_.command({"SET", "lock:k", "foreign"});
        Queued waiters{server_, 1};
        server_.command({"DEL", "lock:k"});  // the waiter sleeps on, as in a gap
        waiters.add(client(server_), {.wait_timeout = 10min, .fencing = fencing});
        EXPECT_TRUE(waiters.are_served_in_order());
    }
}

TEST_F(UnequalClients, those_that_try_each_others_lock_all_get_both) {
    for (std::size_t i = 0; i < transfers_.size(); ++i) {
        start([this, i](Locks& locks, const LockOptions& options) {
            const LockGuard first = locks.lock(i % 2 == 0 ? "a" : "b", options);
            if (locks.try_lock(i % 2 == 0 ? "b" : "a").was_free()) ++transfers_.at(i);
        });
    }
    EXPECT_TRUE(all_make_transfers());
}

TEST_F(UnequalClients, one_that_takes_a_lock_and_tries_another_gets_both) {
    start_workers();
    auto locks = client(server_);
    EXPECT_TRUE(is_served([&] {
        const LockGuard first = locks.lock("first", polling);
        return locks.try_lock("k").was_free();
    }));
}

}  // namespace kunci::test::hand_off::unequal
