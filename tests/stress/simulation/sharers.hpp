#pragma once

#include <kunci/engine/scripts/lock_scripts.hpp>

#include "stress/simulation/workload.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <ostream>
#include <string>
#include <system_error>
#include <utility>

namespace kunci::test {

/// Workers share a lock and never leave it free, and a guest asks for it in another way. The rules:
/// - "served": nobody waits for longer than 2 s, or than a dead holder explains. A writer of another library first
///   waits for a rare gap.
/// - "quiet": readers without any writer do not wait.
/// - "order": on one server, no worker that comes later passes a writer that has a place in the queue.
/// - "dead_holder": a member ends with its own ttl, though the others refresh theirs.
class Sharers : Workload {
  public:
    Sharers(testing::World world, std::uint64_t seed, std::ostream* trace)
        : Workload{calm(std::move(world)), seed, trace}, dice_{seed} {}

    [[nodiscard]] testing::Schedule run() {
        set_up();
        for (std::size_t i = 0; i < guest * world().threads; ++i)
            start(i % guest, dice_.between({}, longest_hold_));
        start(guest, dice_.between(warm_up, 2 * warm_up));
        run_threads();
        return result();
    }

  private:
    enum class Way {
        waits,             // for the ordinary lock
        cannot_subscribe,  // the same, and it polls for its turn
        no_hand_off,       // the same, with `hand_off = false`
        tries_once,        // every 50 ms
        waits_briefly,     // the same, each time for up to 40 ms
        set_nx,            // every 50 ms by plain commands, as another library
        dies,              // it shares the lock, and is killed
        count
    };

    static constexpr std::size_t guest = 4;  // the others are the workers
    static constexpr Duration warm_up = std::chrono::seconds{1};
    static constexpr Duration until_rare_gap = std::chrono::seconds{30};
    static constexpr Duration interval = std::chrono::milliseconds{50};
    static constexpr Duration time_to_join =
        std::chrono::milliseconds{20};  // to be refused, subscribe and queue
    static constexpr Duration short_ttl = std::chrono::milliseconds{600};  // each longer hold is refreshed

    [[nodiscard]] static testing::World calm(testing::World world) {
        world.clients = guest + 1;
        world.likelihoods = testing::Likelihoods::none();
        world.shortest_latency = world.longest_latency = std::chrono::milliseconds{1};
        world.clock_error = 0;
        return world;
    }

    /// A group empties for a gap only if no member stays for over 0.9 s, or 0.1 s with a limit.
    void set_up() {
        using namespace std::chrono_literals;
        if (world().servers == 1) {
            writer_.fencing = sharer_.fencing = dice_.toss();
            if (dice_.toss()) sharer_.limit = 2 + static_cast<std::int64_t>(dice_.below(2));
        } else if (way_ == Way::set_nx) {
            way_ = Way::tries_once;
        }
        longest_hold_ = dice_.between(20ms, sharer_.limit ? 90ms : 850ms);
        if (way_ == Way::set_nx) end_ += until_rare_gap;
        if (way_ == Way::dies) sharer_.ttl = short_ttl;
        if (way_ == Way::no_hand_off) simulation_.set_options(guest, {.hand_off = false});
        for (std::size_t i = 0; i < world().servers && way_ == Way::cannot_subscribe; ++i)
            simulation_.refuse_subscriptions(guest, i);
    }

    void start(std::size_t number, Duration at) {
        testing::SimulatedClient& client = simulation_.client(number);
        client.start([this, number, at, &client] {
            client.sleep(at);
            while (simulation_.now() < end_) {
                number == guest ? visit() : take_turn(number);
                client.sleep(number == guest ? dice_.between(2 * interval, warm_up)
                                             : dice_.between({}, longest_hold_ / 10));
            }
        });
    }

    void take_turn(std::size_t number) {
        const Duration asked = simulation_.now();
        const LockGuard guard = simulation_.client(number).locks().lock(name, sharer_);
        const auto watch = simulation_.watch(simulation_.client(number), guard, sharer_);
        // The threads of a client use one turn together.
        const bool is_in_order =
            world().servers > 1 || world().threads > 1 || !queued_at_ || asked < *queued_at_;
        require(is_in_order, "order", who(number) + " has passed a writer");
        note_served(number, asked);
        simulation_.client(number).sleep(dice_.between(longest_hold_ / 2, longest_hold_));
    }

    void visit() {
        const Duration asked = simulation_.now();
        if (way_ == Way::waits) queued_at_ = asked + time_to_join;
        for (Duration at = asked; !(way_ == Way::set_nx ? hold_by_hand(asked) : hold(asked)); at += interval)
            simulation_.client(guest).sleep(at + interval - simulation_.now());
    }

    [[nodiscard]] bool hold(Duration asked) {
        testing::SimulatedClient& client = simulation_.client(guest);
        LockOptions options = way_ == Way::dies ? sharer_ : writer_;
        if (way_ == Way::tries_once) options.wait_timeout = {};
        if (way_ == Way::waits_briefly) options.wait_timeout = dice_.between(interval / 5, interval * 4 / 5);
        std::error_code error;
        const auto guard = client.locks().try_lock(name, options, error);
        if (!guard) return false;
        const auto watch = simulation_.watch(client, *guard, options);
        queued_at_.reset();
        note_served(guest, asked);
        way_ == Way::dies ? die(std::string{guard->token().token()}) : client.sleep(interval);
        return true;
    }

    [[nodiscard]] bool hold_by_hand(Duration asked) {
        testing::SimulatedServer& server = simulation_.server(0);
        if (server.command({"SET", key, "foreign", "NX", "EX", "30"}).text() != "OK") return false;
        note_served(guest, asked);
        simulation_.client(guest).sleep(interval);
        server.command({"EVAL", kunci::detail::scripts::release.text, "1", key, "foreign"});
        return true;
    }

    void die(const std::string& token) {
        simulation_.at(simulation_.now() + short_ttl + time_to_join, [this, token] {
            for (std::size_t i = 0; i < world().servers; ++i) {
                require(!simulation_.server(i).keeps(key, token, simulation_.now()), "dead_holder",
                        who(guest) + " has outlived its ttl");
            }
        });
        simulation_.client(guest).pause(2 * short_ttl);
    }

    void note_served(std::size_t number, Duration asked) {
        ++experience_.acquired;
        require_expiries();
        Duration longest = std::chrono::seconds{2} + (way_ == Way::dies ? short_ttl : Duration::zero());
        if (way_ == Way::set_nx && number == guest && asked < until_rare_gap) longest += until_rare_gap;
        const Duration waited = simulation_.now() - asked;
        const std::string what = who(number) + " has waited for " + in_words(waited);
        require(waited <= longest, "served", what);
        require(way_ != Way::dies || sharer_.limit || waited <= time_to_join, "quiet", what);
    }

    [[nodiscard]] std::string who(std::size_t number) const {
        return "client " + std::to_string(number) + " in way " + std::to_string(static_cast<int>(way_)) +
               " with holds of " + in_words(longest_hold_);
    }

    Dice dice_;
    Way way_ = static_cast<Way>(dice_.below(static_cast<std::size_t>(Way::count)));
    LockOptions writer_{.wait_timeout = std::chrono::minutes{5}};
    LockOptions sharer_{.wait_timeout = std::chrono::minutes{5}, .shared = true};
    Duration end_ = std::chrono::seconds{8};
    Duration longest_hold_{0};
    std::optional<Duration> queued_at_;  // from then on, the guest has a place
};

}  // namespace kunci::test
