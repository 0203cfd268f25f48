#pragma once

#include "stress/simulation/workload.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <ostream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::test {

/// One client of a Redlock takes a thousand locks a second, each with another key and a long ttl. The largest minority
/// of the servers is in trouble meanwhile, so the releases for those pile up. The rules:
/// - "backlog": the client owes a bounded number of releases. It takes twice as many locks.
/// - "progress": each lock is granted and released, and neither waits for a server in trouble.
/// - "leftover": soon after the trouble, no server has a key of those locks.
/// - "comeback": a new lock then gets to all servers.
class Backlog : Workload {
  public:
    Backlog(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{calm(std::move(world), seed), seed, trace}, dice_{seed}, trouble_{trouble_of(seed)} {}

    [[nodiscard]] testing::Schedule run() {
        using namespace std::chrono_literals;
        const std::size_t first = dice_.below(world().servers);
        for (std::size_t i = 0; i < world().servers / 2; ++i) {
            simulation_.at(dice_.between(100ms, 1s),
                           [this, server = (first + i) % world().servers] { cause_trouble(server); });
        }
        for (std::size_t i = 0; i < threads; ++i) client_.start([this] { take_short_locks(); });
        for (std::size_t i = 0; i < threads; ++i) client_.start([this] { take_long_locks(); });
        client_.start([this] { check_end(); });
        simulation_.look_for_ghosts();
        run_threads();
        return result();
    }

  private:
    enum class Trouble {
        stalled,       ///< It executes all commands at the end.
        cut_off,       ///< It gets none.
        down,          ///< It comes back with its keys.
        turning_away,  ///< It answers each command with an error which says that nothing was executed.
        failing,       ///< The same with an error that kunci does not know.
        overloaded,    ///< It answers a tenth of the commands or less, so it is never silent for long.
        far,           ///< It replies just within the timeout.
    };
    static constexpr std::size_t troubles = 7;

    static constexpr std::size_t threads = 4;
    static constexpr Duration time_per_lock = std::chrono::milliseconds{1};

    [[nodiscard]] static Trouble trouble_of(std::uint64_t seed) {
        return static_cast<Trouble>(seed % troubles);
    }

    /// The client's own limit for each of the `servers` in trouble, and the locks that it takes until it knows of that.
    [[nodiscard]] static std::size_t most_owed(Trouble trouble, std::size_t servers = 1) {
        return trouble <= Trouble::turning_away ? 1000 * servers + 1500 : 4000 * servers + 1000;
    }

    [[nodiscard]] static testing::World calm(testing::World world, std::uint64_t seed) {
        if (world.servers < 3) throw std::invalid_argument("--backlog needs three servers or more");
        world.clients = 1;
        world.lock = {.ttl = std::chrono::minutes{5}, .fencing = seed / troubles % 2 != 0};
        world.duration = 2 * static_cast<int>(most_owed(trouble_of(seed))) * time_per_lock;
        world.likelihoods = testing::Likelihoods::none();
        world.longest_latency = 5 * world.shortest_latency;
        return world;
    }

    /// It lasts until `World::duration`.
    void cause_trouble(std::size_t server) {
        using namespace std::chrono_literals;
        static constexpr std::array<std::string_view, 3> known_errors{
            "LOADING Redis is loading the dataset in memory",
            "MISCONF Errors writing to the AOF file: No space left on device",
            "OOM command not allowed when used memory > 'maxmemory'."};
        const Duration end = world().duration;
        const Duration span = end - simulation_.now();
        simulation_.delay(0, server, 2ms);  // so that no caller awaits its errors
        simulation_.at(end, [this, server] { simulation_.delay(0, server, 0s); });
        switch (trouble_) {
            case Trouble::stalled:
                return simulation_.stall(server, span);
            case Trouble::cut_off:
                return simulation_.cut(0, server, span);
            case Trouble::down:
                simulation_.server(server).stop();
                return simulation_.at(end, [this, server] { simulation_.server(server).start(true); });
            case Trouble::turning_away:
                return simulation_.fail_commands(server, span,
                                                 known_errors[dice_.below(known_errors.size())]);
            case Trouble::failing:
                return simulation_.fail_commands(server, span, "ERR the quota is used up");
            case Trouble::overloaded:
                simulation_.throttle(0, server, 5 * time_per_lock);
                return simulation_.at(end, [this, server] { simulation_.throttle(0, server, 0s); });
            case Trouble::far:
                return simulation_.delay(0, server, world().client.operation_timeout.value() * 9 / 10);
        }
    }

    /// By the clock, so that their number does not depend on the latency.
    void take_short_locks() {
        for (Duration next = simulation_.now(); simulation_.is_rough() && !simulation_.broken();) {
            hold(Duration::zero());
            check_backlog();
            next += static_cast<int>(threads) * time_per_lock;
            client_.sleep(std::max(next - simulation_.now(), Duration::zero()));
        }
    }

    /// These have their keys on a server when its trouble begins, and claim it later.
    void take_long_locks() {
        using namespace std::chrono_literals;
        while (simulation_.is_rough()) hold(dice_.between(100ms, 1500ms));
    }

    void hold(Duration span) {
        const Duration began_at = simulation_.now();
        std::error_code error;
        std::optional<LockGuard> guard = client_.locks().lock(std::to_string(locks_++), world().lock, error);
        ++(guard ? experience_.acquired : experience_.failed);
        if (!guard) return require(false, "progress", "an acquire has failed: " + error.message());
        if (span > Duration::zero()) {
            const auto watch = simulation_.watch(client_, *guard);
            client_.sleep(span);
        }
        require(guard->release(error), "progress", "a release has failed");
        const Duration took = simulation_.now() - began_at - span;
        require(took < world().client.operation_timeout.value() / 2, "progress",
                "a lock and its release have taken " + in_words(took));
    }

    void check_backlog() {
        const std::size_t owed = client_.most_owed_releases();
        if (owed <= most_owed(trouble_, world().servers / 2)) return;
        require(false, "backlog",
                "the client owes " + std::to_string(owed) + " releases after " + std::to_string(locks_) +
                    " locks");
    }

    void check_end() {
        using namespace std::chrono_literals;
        client_.sleep(world().duration + 5s);
        simulation_.trace().note([&](auto& out) {
            out << "client 0  has owed up to " << client_.most_owed_releases() << " releases";
        });
        const LockGuard guard = client_.locks().lock(name, world().lock);
        client_.sleep(100ms);
        for (std::size_t i = 0; i < world().servers; ++i) {
            const std::string server = "server " + std::to_string(i);
            const std::size_t left = keys_on(simulation_.server(i));
            require(left == 0, "leftover", server + " still has " + std::to_string(left) + " keys");
            require(simulation_.server(i).find(key) != nullptr, "comeback",
                    server + " does not get a new lock");
        }
    }

    [[nodiscard]] std::size_t keys_on(const testing::SimulatedServer& server) const {
        std::size_t count = 0;
        for (std::size_t i = 0; i < locks_; ++i) count += server.find("lock:" + std::to_string(i)) ? 1U : 0U;
        return count;
    }

    Dice dice_;
    Trouble trouble_;
    testing::SimulatedClient& client_ = simulation_.client(0);
    std::size_t locks_ = 0;
};

}  // namespace kunci::test
