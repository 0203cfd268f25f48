#pragma once

#include <kunci/connection/reply.hpp>

#include "redis_server.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace kunci::test {

/// Returns the keys that match, without those of claims ahead. Whether contention leaves one depends on the speed of
/// the machine, and it expires within 50 ms.
[[nodiscard]] inline std::vector<std::string> lasting_keys(const RedisServer& server,
                                                           std::string_view pattern = "*") {
    const Reply all = server.command({"KEYS", pattern});
    std::vector<std::string> keys;
    for (const Reply& each : all.elements()) {
        if (!each.text().ends_with("}@kunci-claim")) keys.push_back(each.text());
    }
    return keys;
}

}  // namespace kunci::test
