#pragma once

#include "child_process.hpp"
#include "outcomes.hpp"
#include "redis_server.hpp"

#include <chrono>
#include <cstddef>
#include <utility>

namespace kunci::test {

/// Waits until the queue has that length. Returns false if it does not get there.
/// REQUIRES: the server has at most one queue.
[[nodiscard]] inline bool queue_reaches(const RedisServer& server, std::size_t length,
                                        std::chrono::seconds within = patience) {
    const auto is_there = [&] {
        const Reply keys = server.command({"KEYS", "waiters-order*"});
        if (keys.elements().empty()) return length == 0;
        return std::cmp_equal(server.command({"ZCARD", keys.elements().front().text()}).integer(), length);
    };
    return poll_until(is_there, within);
}

}  // namespace kunci::test
