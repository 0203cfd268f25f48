#pragma once

#include "support/monitor.hpp"
#include "support/redis_server.hpp"

#include <algorithm>
#include <cstddef>
#include <list>
#include <span>
#include <string>
#include <vector>

namespace kunci::benchmark {

/// How many commands clients send to these servers during `action()`. Calls inside scripts do not count.
std::size_t count_commands(std::span<const test::RedisServer> servers, const auto& action) {
    std::list<test::Monitor> monitors;
    for (const test::RedisServer& each : servers) monitors.emplace_back(each);
    action();
    // The end is marked on all servers first, because clients go on sending while a record is read.
    const std::vector<std::string> end{"ECHO", "end of the count"};
    for (const test::RedisServer& each : servers) each.command(end);
    std::size_t count = 0;
    for (test::Monitor& each : monitors) {
        const auto commands = each.stop();
        count += static_cast<std::size_t>(std::ranges::find(commands, end) - commands.begin());
    }
    return count;
}

}  // namespace kunci::benchmark
