#pragma once

#include <kunci/distributed_mutex.hpp>
#include <kunci/engine/scripts/lock_scripts.hpp>

#include "stress/simulation/workload.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <ostream>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace kunci::test {

/// Workers keep the queue of a lock from emptying, and one client asks in another way. The rules:
/// - "served": nobody waits for longer than its way explains. For most that is 2 s.
/// - "order": on one server, a client that has a position takes no gap, and is not overtaken again and again.
class Unequal : Workload {
  public:
    Unequal(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{calm(std::move(world)), seed, trace}, dice_{seed} {}

    [[nodiscard]] testing::Schedule run() {
        set_up_guest();
        for (std::size_t i = 0; i <= guest; ++i) {
            simulation_.client(i).start([this, i] {
                simulation_.client(i).sleep(i == guest ? warm_up : dice_.between({}, longest_hold_));
                while (simulation_.now() < end) take_turn(i);
            });
        }
        run_threads();
        return result();
    }

  private:
    enum class Way {
        set_nx,            // every 50 ms by plain commands, as another library
        polls,             // without hand-off, so its release sends no message
        barges,            // the same, and it asks again right after its release
        cannot_subscribe,  // it polls for its turn
        short_waits,       // in a loop
        brief_waits,       // of 5 ms, every 50 ms
        slow_link,         // a round trip takes longer than the usual reservation
        scoped_lock,       // over two keys, each with workers of its own
        count
    };

    static constexpr std::size_t guest = 4;  // the others are the workers
    static constexpr Duration warm_up = std::chrono::seconds{1};
    static constexpr Duration end = std::chrono::seconds{12};
    static constexpr Duration interval = std::chrono::milliseconds{50};
    static constexpr Duration slow_trip = std::chrono::milliseconds{1100};
    static constexpr std::array<std::string_view, 2> names{name, "other"};

    [[nodiscard]] static testing::World calm(testing::World world) {
        world.clients = guest + 1;
        world.likelihoods = testing::Likelihoods::none();
        world.shortest_latency = world.longest_latency = std::chrono::milliseconds{1};
        world.client.operation_timeout = std::chrono::seconds{10};
        world.clock_error = 0;
        return world;
    }

    void set_up_guest() {
        if ((way_ == Way::set_nx || way_ == Way::barges) && world().servers > 1) way_ = Way::polls;
        if (way_ == Way::polls || way_ == Way::barges) simulation_.set_options(guest, {.hand_off = false});
        for (std::size_t i = 0; i < world().servers; ++i) {
            if (way_ == Way::cannot_subscribe) simulation_.refuse_subscriptions(guest, i);
            if (way_ == Way::slow_link) simulation_.delay(guest, i, slow_trip);
        }
    }

    void take_turn(std::size_t number) {
        testing::SimulatedClient& client = simulation_.client(number);
        asked_.at(number) = {simulation_.now(), turns_};
        if (number != guest) {
            hold(number, options_, names.at(way_ == Way::scoped_lock ? number % 2 : 0));
            return client.sleep(dice_.between({}, longest_hold_ / 4));
        }
        for (Duration at = simulation_.now(); !visit(); at += interval) {
            if (way_ != Way::short_waits) client.sleep(at + interval - simulation_.now());
        }
        if (way_ != Way::barges) client.sleep(2 * interval);
    }

    /// Returns whether the guest was served.
    [[nodiscard]] bool visit() {
        if (way_ == Way::set_nx) return hold_by_hand();
        if (way_ == Way::scoped_lock) return hold_both();
        LockOptions options = options_;
        if (way_ == Way::short_waits) options.wait_timeout = longest_hold_ + 2 * interval;
        if (way_ == Way::brief_waits) options.wait_timeout = interval / 10;
        return hold(guest, options, name);
    }

    bool hold(std::size_t number, const LockOptions& options, std::string_view lock) {
        std::error_code error;
        const auto guard = simulation_.client(number).locks().try_lock(lock, options, error);
        if (!guard) return false;
        const auto watch = simulation_.watch(simulation_.client(number), *guard, options);
        work(number);
        return true;
    }

    [[nodiscard]] bool hold_by_hand() {
        testing::SimulatedServer& server = simulation_.server(0);
        if (server.command({"SET", key, "foreign", "NX", "EX", "30"}).text() != "OK") return false;
        work(guest);
        server.command({"EVAL", kunci::detail::scripts::release.text, "1", key, "foreign"});
        return true;
    }

    [[nodiscard]] bool hold_both() {
        const std::size_t first = dice_.below(2);
        DistributedMutex from{simulation_.client(guest).locks(), names.at(first), options_};
        DistributedMutex to{simulation_.client(guest).locks(), names.at(1 - first), options_};
        const std::scoped_lock both{from, to};
        work(guest);
        return true;
    }

    void work(std::size_t number) {
        ++experience_.acquired;
        require_expiries();
        const Asked asked = asked_.at(number);
        const std::string who =
            "client " + std::to_string(number) + " in way " + std::to_string(static_cast<int>(way_));
        require(simulation_.now() - asked.at <= longest_wait(number), "served",
                who + " has waited for " + in_words(simulation_.now() - asked.at));
        if (asked.at > warm_up && has_position(number)) {
            require(!is_in_gap(), "order", who + " has taken a gap");
            require(turns_ - asked.turns <= most_turns_ahead(number), "order",
                    who + " has waited for " + std::to_string(turns_ - asked.turns) + " turns");
        }
        if (number != guest) ++turns_;
        simulation_.client(number).sleep(dice_.between(longest_hold_ / 2, longest_hold_));
    }

    /// The slow client needs some round trips to subscribe, to join, to claim and to release. In a Redlock it needs
    /// one more for the fencing token. It may also win too few servers there, and must then give them back. A client's
    /// first such release takes five round trips, in which it finds out which commands the servers have.
    [[nodiscard]] Duration longest_wait(std::size_t number) const {
        const bool is_redlock = world().servers > 1;
        if (way_ == Way::slow_link && number == guest) return (is_redlock ? 12 : 9) * slow_trip;
        if (way_ == Way::slow_link) return (is_redlock ? 6 : 5) * slow_trip;
        return std::chrono::seconds{way_ == Way::barges ? 4 : 2};
    }

    [[nodiscard]] bool has_position(std::size_t number) const {
        if (world().servers > 1 || way_ == Way::scoped_lock) return false;
        return number != guest || way_ == Way::cannot_subscribe || way_ == Way::short_waits;
    }

    /// Of the workers. The guest may miss a turn between two waits.
    [[nodiscard]] static std::size_t most_turns_ahead(std::size_t number) {
        return number == guest ? 2 * guest : guest - 1;
    }

    struct Asked {
        Duration at{0};
        std::size_t turns = 0;
    };

    Dice dice_;
    Way way_ = static_cast<Way>(dice_.below(static_cast<std::size_t>(Way::count)));
    Duration longest_hold_ = dice_.between(std::chrono::milliseconds{20}, std::chrono::milliseconds{200});
    LockOptions options_{.wait_timeout = std::chrono::minutes{5}, .fencing = dice_.toss()};
    std::array<Asked, guest + 1> asked_{};
    std::size_t turns_ = 0;  // of the workers
};

}  // namespace kunci::test
