#pragma once

#include "redis_server.hpp"

#include <algorithm>
#include <cstdint>

namespace kunci::test {

/// Counts the keys that note whether a shared lock needs gaps. They outlive its last holder by up to 60 s.
[[nodiscard]] inline std::int64_t notes_of_groups(const RedisServer& server) {
    const Reply hashes = server.command({"KEYS", "waiters-alive:*"});
    return std::ranges::count_if(hashes.elements(), [&](const Reply& key) {
        return server.command({"HEXISTS", key.text(), "quiet"}).integer() == 1;
    });
}

}  // namespace kunci::test
