#pragma once

#include "support/locks_on_redis.hpp"
#include "support/queue_reaches.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <deque>
#include <stdexcept>
#include <stop_token>
#include <string>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

// What the tests of the hand-off share.

namespace kunci::test::hand_off {

using namespace std::chrono_literals;
using Names = std::vector<std::string>;

/// How long a test waits for what must come.
inline constexpr std::chrono::seconds in_the_end{10};

/// A waiter that only a message wakes in time, once it is first. Its next poll comes long after `in_the_end`.
inline const LockOptions sleepy{.ttl = 5min, .wait_timeout = 10min, .retry_interval = 1min};
/// A waiter with the default `retry_interval`.
inline const LockOptions polling{.ttl = 5min, .wait_timeout = 10min};

/// In a stall of this length, a waiter can miss its turn. A reservation lasts 1 s.
inline constexpr auto missed_turn = 500ms;
/// In a stall of this length, the poll of a waiter can become overdue. The next waiter of the same client then polls,
/// and may overtake it.
inline constexpr auto overdue_poll = 10ms;

[[nodiscard]] inline Names texts_of(const Reply& reply) {
    Names texts;
    for (const Reply& each : reply.elements()) texts.push_back(each.text());
    return texts;
}

/// The names of the waiters, the first in front. REQUIRES: the server has at most one queue.
[[nodiscard]] inline Names queue_on(const RedisServer& server) {
    const Names keys = texts_of(server.command({"KEYS", "waiters-order*"}));
    return keys.empty() ? Names{} : texts_of(server.command({"ZRANGE", keys.front(), "0", "-1"}));
}

[[nodiscard]] inline Names channels_on(const RedisServer& server) {
    return texts_of(server.command({"PUBSUB", "CHANNELS"}));
}
[[nodiscard]] inline bool channels_reach(const RedisServer& server, std::size_t count) {
    return poll_until([&] { return channels_on(server).size() == count; }, in_the_end);
}

[[nodiscard]] inline bool becomes_empty(const RedisServer& server) {
    return poll_until([&] { return server.command({"DBSIZE"}).integer() == 0; }, in_the_end);
}

/// The value of the lock "k".
[[nodiscard]] inline std::string owner_on(const RedisServer& server) {
    return server.cli({"GET", "lock:k"});
}

/// A thread that waits for a lock, and holds it until it is told to let go.
class Contender {
  public:
    /// `locks` must outlive the wait.
    explicit Contender(LockOperations& locks, LockOptions options = sleepy, std::string key = "k")
        : thread_{[this, &locks, given = std::move(options),
                   name = std::move(key)](const std::stop_token& stop) { run(locks, name, given, stop); }} {}

    [[nodiscard]] bool has_got_it() const { return turn_ != 0; }
    [[nodiscard]] bool gets_it() const {
        return poll_until([this] { return has_got_it(); }, in_the_end);
    }
    /// Grows with each grant in this process. REQUIRES: has_got_it().
    [[nodiscard]] int turn() const { return turn_; }
    /// REQUIRES: has_got_it().
    [[nodiscard]] FencingToken fencing_token() const { return fencing_token_; }

    /// Makes it release the lock, now or as soon as it has it.
    void let_go() {
        lets_go_ = true;
        lets_go_.notify_one();
    }
    /// Cancels the wait, or releases the lock. Returns when the thread has ended.
    void give_up() {
        thread_.request_stop();
        thread_.join();
    }
    /// Whether the wait ends without the lock, or a release ends the tenure.
    [[nodiscard]] bool ends() const {
        return poll_until([this] { return has_ended_.load(); }, in_the_end);
    }
    /// REQUIRES: ends().
    [[nodiscard]] bool has_released() const { return has_released_; }

  private:
    void run(LockOperations& locks, const std::string& key, LockOptions options,
             const std::stop_token& stop) {
        static std::atomic<int> grants{0};
        const std::stop_callback at_stop{stop, [this] { let_go(); }};
        options.cancel = stop;
        std::error_code error;
        if (auto token = locks.acquire(key, options, error)) {
            fencing_token_ = token->fencing_token();
            turn_ = ++grants;
            lets_go_.wait(false);
            has_released_ = locks.release(*token, error);
        }
        has_ended_ = true;
    }

    FencingToken fencing_token_;
    std::atomic<int> turn_{0};
    std::atomic<bool> lets_go_{false};
    std::atomic<bool> has_released_{false};
    std::atomic<bool> has_ended_{false};
    std::jthread thread_;  // last: it uses the others
};

/// Waiters for the lock "k", each with a client of its own. For the server they are so many processes.
template <typename Client = Locks>
class Queued {
  public:
    /// `server` has the queue.
    explicit Queued(const RedisServer& server) : server_{server} {}
    Queued(const RedisServer& server, int count, const LockOptions& options = sleepy) : server_{server} {
        for (int i = 0; i < count; ++i) add(client(server), options);
    }

    /// Returns when the waiter is in the queue.
    Contender& add(Client locks, const LockOptions& options = sleepy) {
        const Names before = queue_on(server_);
        Contender& added = contenders_.emplace_back(clients_.emplace_back(std::move(locks)), options);
        const auto is_new = [&](const std::string& name) { return std::ranges::count(before, name) == 0; };
        if (!poll_until([&] { return std::ranges::any_of(queue_on(server_), is_new); }, in_the_end)) {
            throw std::runtime_error("a waiter does not join the queue");
        }
        return added;
    }

    [[nodiscard]] Contender& operator[](std::size_t index) { return contenders_.at(index); }

    /// Whether each gets the lock and releases it.
    [[nodiscard]] bool are_served() {
        for (Contender& each : contenders_) each.let_go();
        return std::ranges::all_of(contenders_,
                                   [](const Contender& each) { return each.ends() && each.has_released(); });
    }
    /// The same, and in the order in which they were added.
    [[nodiscard]] ::testing::AssertionResult are_served_in_order() {
        if (!are_served()) return ::testing::AssertionFailure() << "a waiter was not served";
        if (std::ranges::is_sorted(contenders_, {}, &Contender::turn)) return ::testing::AssertionSuccess();
        return ::testing::AssertionFailure() << repeat_if_stalled(missed_turn) << "a waiter was overtaken";
    }

  private:
    const RedisServer& server_;
    std::deque<Client> clients_;
    std::deque<Contender> contenders_;
};

}  // namespace kunci::test::hand_off
