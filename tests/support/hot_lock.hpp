#pragma once

#include <kunci/engine/scripts/queue_scripts.hpp>

#include "child_process.hpp"
#include "locks_on_redis.hpp"
#include "monitor.hpp"
#include "redis_server.hpp"
#include "slack.hpp"

#include <gtest/gtest.h>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <future>
#include <set>
#include <string>
#include <vector>

namespace kunci::test {

/// What the server has seen of some turns.
struct HotTurns {
    std::set<std::string> keys_of_claims;  ///< That the polls have named.
    std::size_t by_receipt = 0;            ///< The turns that needed no claim of their own.
};

/// Lets each of the `clients` take the lock a few times, all at once. They have the blocking calls, and `server` has
/// the lock. Two holders fail the test.
[[nodiscard]] HotTurns take_hot_turns(const RedisServer& server, auto& clients,
                                      const std::string& name = "k") {
    std::atomic<int> holders{0};
    const auto take_turns = [&](auto& locks) {
        std::vector<std::string> tokens;
        for (int i = 0; i < 6; ++i) {
            auto guard =
                locks.lock(name, {.ttl = std::chrono::minutes{5}, .wait_timeout = std::chrono::minutes{1}});
            EXPECT_EQ(++holders, 1);
            tokens.emplace_back(guard.token().token());
            EXPECT_EQ(server.cli({"GET", "lock:" + name}), tokens.back());
            let_pass(std::chrono::milliseconds{2});  // so that the others queue
            --holders;
            EXPECT_TRUE(guard.release());
        }
        return tokens;
    };
    Monitor monitor{server};
    std::vector<std::future<std::vector<std::string>>> threads;
    for (auto& each : clients)
        threads.push_back(std::async(std::launch::async, [&] { return take_turns(each); }));
    std::set<std::string> unclaimed;
    for (auto& each : threads) {
        for (const std::string& token : each.get()) unclaimed.insert(token);
    }

    HotTurns turns;
    for (const std::vector<std::string>& command : monitor.stop()) {
        if (command.size() > 1 && kunci::detail::scripts::hand_over.is_named_by(command[1])) continue;
        for (const std::string& word : command) {
            unclaimed.erase(word);
            if (word.ends_with("@kunci-claim")) turns.keys_of_claims.insert(word);
        }
    }
    turns.by_receipt = unclaimed.size();
    return turns;
}

/// Repeats that until a receipt has granted the lock. On a busy machine, some turns are too slow for one.
[[nodiscard]] HotTurns await_receipt(const RedisServer& server, auto& clients,
                                     const std::string& name = "k") {
    HotTurns turns;
    const auto has_one = [&] { return (turns = take_hot_turns(server, clients, name)).by_receipt != 0; };
    static_cast<void>(poll_until(has_one, std::chrono::seconds{20} + slack));
    return turns;
}

}  // namespace kunci::test
