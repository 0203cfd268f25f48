#pragma once

#include <kunci/batch_mutex.hpp>
#include <kunci/distributed_mutex.hpp>
#include <kunci/lock_operations.hpp>
#include <kunci/recursive_mutex.hpp>
#include <kunci/testing/simulation.hpp>

#include "calls.hpp"
#include "conditions.hpp"
#include "measure.hpp"

#include <chrono>
#include <cstddef>
#include <functional>
#include <mutex>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <vector>

// Counts the round trips of each feature, before the work under the lock and after it.

namespace kunci::comparison {

using Work = std::function<void()>;

/// Another client holds this lock.
inline constexpr const char* busy_key = "busy";

struct Feature {
    std::string name;
    /// Calls `Work` where a user's work would be, if there is such a place.
    std::function<void(LockOperations&, const Work&)> use;
    bool is_on_event_loop = true;
    bool is_on_redlock = true;
};

[[nodiscard]] inline Feature guard_with(const std::string& name, const LockOptions& options) {
    const auto use = [options](LockOperations& locks, const Work& work) {
        const LockGuard guard = locks.lock("job", options);
        work();
    };
    return {.name = name, .use = use, .is_on_redlock = !options.limit};
}

/// The asynchronous clients have no mutexes.
template <typename Mutex>
[[nodiscard]] Feature mutex_named(const std::string& name) {
    const auto use = [](LockOperations& locks, const Work& work) {
        Mutex mutex{locks, "job"};
        const std::lock_guard guard{mutex};
        work();
    };
    return {.name = name, .use = use, .is_on_event_loop = false};
}

/// The simulated event loop takes several keys one by one, unlike the asynchronous clients.
[[nodiscard]] inline Feature lock_all_of(std::size_t count, bool waits) {
    std::vector<std::string> keys;
    while (keys.size() < count) keys.push_back("job" + std::to_string(keys.size()));
    const auto use = [keys, waits](LockOperations& locks, const Work& work) {
        const MultiLockGuard guard = locks.lock_all(keys, waits ? waiting() : LockOptions{});
        work();
    };
    const std::string name = "lock_all_" + std::to_string(count) + (waits ? "_with_wait" : "");
    return {.name = name, .use = use, .is_on_event_loop = false};
}

[[nodiscard]] inline std::vector<Feature> all_features() {
    const auto use_token = [](LockOperations& locks, const Work& work) {
        LockToken token = locks.acquire("job");
        work();
        if (!locks.release(token)) throw std::runtime_error("a token was lost");
    };
    const auto try_in_vain = [](LockOperations& locks, const Work&) {
        if (const auto guard = locks.try_lock(busy_key)) throw std::runtime_error("a busy lock was granted");
    };
    std::vector<Feature> features{
        guard_with("guard", {}),
        guard_with("guard_with_wait", waiting()),
        guard_with("fencing", {.fencing = true}),
        guard_with("reader", {.shared = true}),
        guard_with("permit", {.limit = 3}),
        {"token", use_token},
        {"with_lock", [](LockOperations& locks, const Work& work) { locks.with_lock("job", {}, work); }},
        {"holders", [](LockOperations& locks, const Work&) { static_cast<void>(locks.holders(busy_key)); }},
        {"refused_try", try_in_vain},
        mutex_named<DistributedMutex>("DistributedMutex"),
        mutex_named<RecursiveMutex>("RecursiveMutex"),
        mutex_named<BatchMutex>("BatchMutex")};
    for (const std::size_t count : {2U, 8U, 100U}) {
        for (const bool waits : {false, true}) features.push_back(lock_all_of(count, waits));
    }
    return features;
}

/// Returns such as "2+1". Each command gets the same lag, beside which the network's jitter is nothing, and computing
/// takes no simulated time. So the time tells how many requests have each waited for the reply to an earlier one.
[[nodiscard]] inline std::string count_round_trips(const Feature& feature, std::size_t servers, Mode mode) {
    using namespace std::chrono_literals;
    constexpr Duration lag = 10ms;
    constexpr Duration until_all_is_answered = 10 * lag;
    const Conditions conditions{.servers = servers, .round_trip = 20us, .hold_times = {}, .mode = mode};
    testing::World world = world_of(conditions, 2);
    world.time_of_day_error = 0s;  // or a Redlock needs a second round trip to agree on a fencing token
    testing::Simulation simulation{world};
    for (std::size_t server = 0; server < servers; ++server) simulation.delay(0, server, lag);

    testing::SimulatedClient& client = simulation.client(0);
    const auto trips_since = [&](Duration begun) {
        return std::to_string((simulation.now() - begun + lag / 2) / lag);
    };
    const auto use_once = [&] {
        Duration begun = simulation.now();
        std::optional<std::string> before_work;
        feature.use(client.locks(), [&] {
            before_work = trips_since(begun);
            client.sleep(until_all_is_answered);
            begun = simulation.now();
        });
        return (before_work ? *before_work + '+' : "") + trips_since(begun);
    };
    std::string count;
    client.start([&] {
        static_cast<void>(simulation.client(1).locks().acquire(busy_key));
        static_cast<void>(use_once());  // the servers learn the scripts
        client.sleep(until_all_is_answered);
        count = use_once();
    });
    simulation.run(1h);
    if (simulation.broken()) throw std::runtime_error(simulation.broken()->what);
    return count;
}

/// Prints lines such as "lock_all_8_with_wait/redlock/blocking 2+1".
inline void print_round_trips(std::ostream& out) {
    for (const Feature& feature : all_features()) {
        for (const bool is_redlock : {false, true}) {
            for (const bool is_loop : {false, true}) {
                if ((is_redlock && !feature.is_on_redlock) || (is_loop && !feature.is_on_event_loop))
                    continue;
                out << feature.name << (is_redlock ? "/redlock" : "/one_server")
                    << (is_loop ? "/event_loop " : "/blocking ")
                    << count_round_trips(feature, is_redlock ? 3 : 1, is_loop ? Mode::event_loop : Mode::calm)
                    << '\n';
            }
        }
    }
}

}  // namespace kunci::comparison
