#pragma once

#include "support/child_process.hpp"
#include "support/outcomes.hpp"
#include "support/redis_server.hpp"

#include <cstdint>

namespace kunci::test {

/// Waits until the queue of the lock "k" has that length. Returns false if it does not get there.
[[nodiscard]] inline bool has_waiters(const RedisServer& server, std::int64_t count) {
    return poll_until(
        [&] {
            return server.command({"ZCARD", "waiters-order:{lock:k}"}).integer() == count;
        },
        patience);
}

}  // namespace kunci::test
