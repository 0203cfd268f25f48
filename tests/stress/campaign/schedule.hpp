#pragma once

#include <kunci/time.hpp>

#include "history.hpp"
#include "support/child_process.hpp"
#include "support/redis_server.hpp"

#include <poll.h>

#include <chrono>
#include <cstdint>
#include <random>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace kunci::campaign {

/// What the schedules for servers with replicas have in common.
class Schedule {
  public:
    Schedule(const Schedule&) = delete;
    Schedule& operator=(const Schedule&) = delete;
    virtual ~Schedule() = default;

  protected:
    explicit Schedule(std::uint64_t seed) : random_{seed} {}

    [[nodiscard]] std::mt19937_64& random() { return random_; }
    [[nodiscard]] static std::int64_t now() { return SteadyClock::now().time_since_epoch().count(); }
    void pass(std::uint64_t least_ms, std::uint64_t most_ms) {
        ::poll(nullptr, 0, static_cast<int>(least_ms + random_() % (most_ms - least_ms + 1)));
    }

    /// Call it when the fault is over.
    void note_fault(std::string name, std::int64_t from) {
        injected_.push_back({std::move(name), from, now()});
    }
    [[nodiscard]] const std::vector<Injected>& injected() const { return injected_; }

    template <typename Condition>
    static void await(const std::string& what, Condition condition) {
        if (!test::poll_until(condition, std::chrono::seconds{60}))
            throw std::runtime_error("not in time: " + what);
    }

    /// A server has no record of what it writes until the rewrite after a full sync is done.
    static void await_record(const test::RedisServer& server) {
        await("the servers keep their records", [&] {
            const std::string info = server.cli({"INFO", "persistence"});
            return info.find("aof_rewrite_in_progress:0") != std::string::npos &&
                   info.find("aof_rewrite_scheduled:0") != std::string::npos;
        });
    }

  private:
    std::mt19937_64 random_;
    std::vector<Injected> injected_;
};

}  // namespace kunci::campaign
