#pragma once

#include "by_hand.hpp"
#include "support/redis_server.hpp"

#include <stdexcept>
#include <string>
#include <string_view>

namespace kunci::benchmark {

/// What a server has spent since its start.
struct ServerCost {
    explicit ServerCost(const test::RedisServer& server) {
        const std::string info = server.command({"INFO"}).text();
        const auto field = [&](const std::string& name) {
            return std::stod(info.substr(info.find('\n' + name + ':') + name.size() + 2));
        };
        microseconds = 1e6 * (field("used_cpu_sys") + field("used_cpu_user"));
        commands = field("total_commands_processed");
    }

    double microseconds = 0;  ///< Of processor time, with the system calls.
    double commands = 0;      ///< With those in scripts.
};

/// The least that a semaphore can cost the server. It has no queue, no writers, and one limit for all.
class SemaphoreByHand {
  public:
    /// One other holder has a place from the start.
    explicit SemaphoreByHand(const std::string& url)
        : redis_{url}, digest_{redis_.ask("SCRIPT", "LOAD", enter)->str} {
        take("other");
    }

    void cycle() {
        constexpr std::string_view token = "0123456789abcdef0123456789abcdef";
        take(token);
        redis_.ask("ZREM", "by hand", token);
    }

  private:
    static constexpr std::string_view enter = R"lua(
local time = redis.call('time')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
redis.call('zremrangebyscore', KEYS[1], 0, now)
if redis.call('zcard', KEYS[1]) >= tonumber(ARGV[3]) then return 0 end
redis.call('zadd', KEYS[1], now + ARGV[2], ARGV[1])
redis.call('pexpire', KEYS[1], ARGV[2])
return 1
)lua";

    void take(std::string_view token) {
        if (redis_.ask("EVALSHA", digest_, "1", "by hand", token, "3600000", "3")->integer != 1)
            throw std::runtime_error("the semaphore is full");
    }

    ByHand redis_;
    std::string digest_;
};

}  // namespace kunci::benchmark
