#pragma once

#include <kunci/hiredis.hpp>
#include <kunci/kunci.hpp>

#include "cycle_times.hpp"
#include "runs.hpp"
#include "server.hpp"
#include "support/redis_server.hpp"

#include <chrono>
#include <cstddef>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace kunci::benchmark {

/// The microseconds that the server spends in scripts, for one more holder of a group.
struct ServerTimes {
    Runs claim_and_release;
    Runs refresh;
};

/// Returns the server's own count of microseconds in EVALSHA, for each of `cycles` calls of `cycle`.
[[nodiscard]] double time_in_scripts(const test::RedisServer& server, int cycles, const auto& cycle) {
    cycle();  // loads the scripts
    server.command({"CONFIG", "RESETSTAT"});
    for (int i = 0; i < cycles; ++i) cycle();
    constexpr std::string_view label = "usec=";
    const std::string statistics = server.cli({"INFO", "commandstats"});
    const std::string line = statistics.substr(statistics.find("cmdstat_evalsha:"));
    return std::stod(line.substr(line.find(label) + label.size())) / cycles;
}

/// Returns the times for groups of these sizes. The groups take turns.
[[nodiscard]] inline std::vector<ServerTimes> server_times(LockOptions options,
                                                           const std::vector<std::size_t>& sizes,
                                                           const Scale& scale) {
    const test::RedisServer server;
    DistributedLock locks{HiredisConnection{server.url()}, patient};
    const auto expect = [](bool was_held) {
        if (!was_held) throw std::runtime_error("the lock was not ours");
    };
    options.ttl = std::chrono::hours{1};
    for (const std::size_t size : sizes) {
        for (std::size_t i = 0; i < size; ++i)
            static_cast<void>(locks.acquire(std::to_string(size), options));
    }
    std::vector<ServerTimes> all(sizes.size());
    for (int run = 0; run < scale.runs; ++run) {
        for (std::size_t i = 0; i < sizes.size(); ++i) {
            const std::string key = std::to_string(sizes[i]);
            all[i].claim_and_release.add(time_in_scripts(
                server, scale.cycles, [&] { expect(locks.release(locks.acquire(key, options))); }));
            LockToken token = locks.acquire(key, options);
            all[i].refresh.add(
                time_in_scripts(server, scale.cycles, [&] { expect(locks.refresh(token, options.ttl)); }));
            expect(locks.release(token));
        }
    }
    return all;
}

}  // namespace kunci::benchmark
