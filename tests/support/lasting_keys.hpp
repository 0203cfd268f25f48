#pragma once

#include <kunci/connection/reply.hpp>

#include "redis_server.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::test {

/// Returns the keys that match, without those that a claim ahead leaves: its own, and the hash with the plan of gaps.
/// Whether contention leaves them depends on the speed of the machine, and they expire within 50 ms.
[[nodiscard]] inline std::vector<std::string> lasting_keys(const RedisServer& server,
                                                           std::string_view pattern = "*") {
    const Reply all = server.command({"KEYS", pattern});
    std::vector<std::string> keys;
    for (const Reply& each : all.elements()) {
        const std::string& key = each.text();
        const bool may_be_brief = key.ends_with("}@kunci-claim") || key.starts_with("waiters-alive:");
        const std::int64_t left = may_be_brief ? server.command({"PTTL", key}).integer() : -1;
        if (left == -1 || left > 50) keys.push_back(key);
    }
    return keys;
}

[[nodiscard]] inline std::int64_t keys_on(const RedisServer& server) {
    return std::ssize(lasting_keys(server));
}

}  // namespace kunci::test
